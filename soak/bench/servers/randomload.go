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

const (
	statementsASecond  = 100
	writeEvery         = 7
	clientsPerDatabase = 3
)

// randomLoad is a set of clients that send single statements at random times.
type randomLoad struct {
	sent     atomic.Int64
	stopping chan struct{}
	clients  errgroup.Group
}

// startRandomLoad spreads the clients of each database over the poolers at addrs.
func startRandomLoad(ctx context.Context, addrs, databases []string) *randomLoad {
	l := &randomLoad{stopping: make(chan struct{})}
	meanPause := time.Second * time.Duration(clientsPerDatabase*len(databases)) / statementsASecond
	for _, database := range databases {
		for i := range clientsPerDatabase {
			conn := try.Get(pgconn.Connect(ctx, fmt.Sprintf("postgres://app:app@%s/%s?sslmode=disable", addrs[i%len(addrs)], database)))
			l.clients.Go(func() error { return l.drive(ctx, conn, meanPause) })
		}
	}
	return l
}

// drive keeps to its schedule, so that a slow server gets as many statements as a fast one.
func (l *randomLoad) drive(ctx context.Context, conn *pgconn.PgConn, meanPause time.Duration) error {
	defer conn.Close(ctx)
	due := time.Now()
	for {
		due = due.Add(time.Duration(rand.ExpFloat64() * float64(meanPause)))
		if !poll.At(due, l.stopping) {
			return nil
		}
		format := "SELECT n FROM t%d WHERE id = 1"
		if rand.IntN(writeEvery) == 0 {
			format = "UPDATE t%d SET n = n + 1 WHERE id = 1"
		}
		l.sent.Add(1)
		if err := conn.Exec(ctx, fmt.Sprintf(format, rand.IntN(tablesPerDatabase))).Close(); err != nil {
			return err
		}
	}
}

// stop ends the scene if a statement has failed.
func (l *randomLoad) stop() {
	close(l.stopping)
	try.To(l.clients.Wait())
}
