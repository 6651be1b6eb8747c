package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// traffic describes a randomLoad. statementsASecond is the sum over all databases.
type traffic struct {
	databases          []string
	clientsPerDatabase int
	statementsASecond  int
	nextStatement      func() string
}

// randomLoad is a set of clients that send single statements at random times.
type randomLoad struct {
	sent     atomic.Int64
	stopping chan struct{}
	clients  errgroup.Group
}

// startRandomLoad spreads the clients of each database over the poolers at addrs.
func startRandomLoad(ctx context.Context, addrs []string, t traffic) *randomLoad {
	l := &randomLoad{stopping: make(chan struct{})}
	meanPause := time.Second * time.Duration(t.clientsPerDatabase*len(t.databases)) / time.Duration(t.statementsASecond)
	for _, database := range t.databases {
		for i := range t.clientsPerDatabase {
			conn := logIn(ctx, addrs[i%len(addrs)], database)
			l.clients.Go(func() error { return l.drive(ctx, conn, meanPause, t.nextStatement) })
		}
	}
	return l
}

func logIn(ctx context.Context, addr, database string) *pgconn.PgConn {
	return try.Get(pgconn.Connect(ctx, fmt.Sprintf("postgres://app:app@%s/%s?sslmode=disable", addr, database)))
}

// drive keeps to its schedule, so that a slow server gets as many statements as a fast one.
func (l *randomLoad) drive(ctx context.Context, conn *pgconn.PgConn, meanPause time.Duration, nextStatement func() string) error {
	defer conn.Close(ctx)
	due := time.Now()
	for {
		due = due.Add(time.Duration(rand.ExpFloat64() * float64(meanPause)))
		if !poll.At(due, l.stopping) {
			return nil
		}
		l.sent.Add(1)
		if err := conn.Exec(ctx, nextStatement()).Close(); err != nil {
			return err
		}
	}
}

// stop ends the scene if a statement has failed.
func (l *randomLoad) stop() {
	close(l.stopping)
	try.To(l.clients.Wait())
}
