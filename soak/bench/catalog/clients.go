package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

// statementLimit is when a client gives up.
const statementLimit = 10 * time.Second

// client logs in at its first statement, and again if it has lost its connection. It is for one goroutine at a time.
type client struct {
	pooler  *pooler
	session pgcluster.Session
}

// newClient returns a client that stays connected until the pooler stops.
func (p *pooler) newClient(database string) *client {
	url := fmt.Sprintf("postgres://%s@%s/%s?sslmode=disable", p.role, p.addr, database)
	c := &client{pooler: p, session: pgcluster.Session{URL: url}}
	p.clients = append(p.clients, c)
	return c
}

// exec uses a prepared statement if there are arguments, and otherwise the simple protocol.
func (c *client) exec(ctx context.Context, sql string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, statementLimit)
	defer cancel()
	conn, err := c.session.Conn(ctx)
	if err == nil {
		_, err = conn.Exec(ctx, sql, args...)
	}
	if err != nil {
		return fmt.Errorf("%s as %s: %w", sql, c.pooler.role, err)
	}
	return nil
}

// attempt is exec for a load that goes on after an error. The error counts against the pooler.
func (c *client) attempt(ctx context.Context, sql string) {
	if err := c.exec(ctx, sql); err != nil {
		c.pooler.failures.Add(err)
	}
}

// pinnedConnections counts the connections of the first database's pool that new clients cannot get. All other clients must be idle.
func (p *pooler) pinnedConnections(ctx context.Context) float64 {
	var refused atomic.Int64
	var running sync.WaitGroup
	for range poolSize {
		c := p.newClient(firstDatabase)
		running.Go(func() {
			if c.exec(ctx, "BEGIN; SELECT 1") != nil {
				refused.Add(1)
			}
		})
	}
	running.Wait()
	return float64(refused.Load())
}

// load owns goroutines that repeat statements. Its end does not interrupt a statement, so a client that is stuck is still noticed.
type load struct {
	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup
}

func newLoad(ctx context.Context) *load {
	life, end := context.WithCancel(ctx)
	return &load{life: life, end: end}
}

func (l *load) repeat(delay, period time.Duration, action func()) {
	l.running.Go(func() {
		if poll.For(l.life, delay) == nil {
			poll.Each(l.life, period, action)
		}
	})
}

// stop waits for the statements that are under way. It may be called again.
func (l *load) stop() {
	l.end()
	l.running.Wait()
}
