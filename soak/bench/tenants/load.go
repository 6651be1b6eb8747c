package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
)

// connectLimit bounds the first use of all pools together.
const connectLimit = time.Minute

// client sends one transaction after the other. Its goroutine owns it while the load runs.
type client struct {
	conn  *pgconn.PgConn
	pool  int
	pause time.Duration

	served int // transactions that ended in the measured time
	// longest includes the warm-up, and the transaction that is still unanswered at the end.
	longest time.Duration
	err     error
}

// connectClients uses each pool once, in turn, and returns the clients of the busy ones. So the load begins while the limit is taken up by
// the connections of the last pools.
func connectClients(ctx context.Context, s scene, addr string) (clients []*client, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectLimit)
	defer cancel()
	for pool, user := range s.users() {
		url := fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", user, addr, database)
		if err := visit(ctx, url); err != nil {
			return nil, fmt.Errorf("first transaction of %s: %w", user, err)
		}
		if pool >= s.busy {
			continue
		}
		count, pause := s.loadOf(pool)
		for range count {
			conn, err := pgconn.Connect(ctx, url)
			if err != nil {
				return nil, err
			}
			clients = append(clients, &client{conn: conn, pool: pool, pause: pause})
		}
	}
	return clients, nil
}

func visit(ctx context.Context, url string) error {
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return conn.Exec(ctx, "SELECT 1").Close()
}

// startLoad starts the clients, whose transactions count from the given moment. The returned function waits for their end.
func startLoad(ctx context.Context, clients []*client, counts time.Time) (await func()) {
	ctx, cancel := context.WithDeadline(ctx, counts.Add(measured))
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() { c.run(ctx, counts) })
	}
	return func() {
		running.Wait()
		cancel()
	}
}

// run returns when ctx ends, or at the first error.
func (c *client) run(ctx context.Context, counts time.Time) {
	for poll.For(ctx, c.pause) == nil {
		began := time.Now()
		err := c.conn.Exec(ctx, statement).Close()
		c.longest = max(c.longest, time.Since(began))
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			c.err = err
			return
		case time.Now().After(counts):
			c.served++
		}
	}
}
