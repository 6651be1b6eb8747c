package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

const (
	// The smallest of the real pools have four connections. The slow clients leave one of them to the fast client, and overfill
	// Fencepost's pool.
	slowClients   = 3
	smallPoolSize = 2
	// slowSpacing lets each slow client reach its slow statement before the next one begins.
	slowSpacing = 250 * time.Millisecond

	fastRequests = 7
	// fastPause makes the pools ping. HikariCP pings a connection that has been idle for 0.5 s, and pgx one that has been for 1 s.
	fastPause = 1250 * time.Millisecond
)

// style is how an application sends its fast and its slow work.
type style struct {
	name       string
	fast, slow pools.Action
}

var styles = []style{
	{"statements", pools.Write, pools.Slow},
	{"transactions", pools.Transaction, pools.SlowTransaction},
}

// pooledLoad is one application on a real pool, and what it has seen.
type pooledLoad struct {
	library   library
	style     style
	scene     scene
	pool      pools.Pool
	fencepost *product.Fencepost
	requests  atomic.Int64

	took     []time.Duration     // the fast requests that were answered during the scene
	failures figures.List[error] // of fast and slow requests
	overtook int                 // how often Fencepost has served a client as a quick one
}

func (p *pooledLoad) serve(ctx context.Context, action pools.Action) error {
	err := p.pool.Serve(ctx, pools.Request{Action: action, Client: 1, N: int(p.requests.Add(1))})
	if err != nil {
		return fmt.Errorf("%s request of %s: %w", action, p.library, err)
	}
	return nil
}

// warmUp keeps the start of an interpreter out of the scene.
func (p *pooledLoad) warmUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	try.To(p.serve(ctx, p.style.fast))
}

// run returns when all requests have ended. They begin later by delay.
func (p *pooledLoad) run(ctx context.Context, delay time.Duration) {
	ends := time.Now().Add(p.scene.duration)
	var running sync.WaitGroup
	for i := range slowClients {
		running.Go(func() {
			if err := p.runSlowClient(ctx, blockedFrom+delay+time.Duration(i)*slowSpacing, ends); err != nil {
				p.failures.Add(err)
			}
		})
	}
	p.runFastClient(ctx, fastFrom+delay, ends)
	running.Wait()
}

func (p *pooledLoad) runSlowClient(ctx context.Context, from time.Duration, ends time.Time) (err error) {
	defer try.Catch(&err)
	try.To(poll.For(ctx, from))
	if p.scene.realPools.followsInsert {
		try.To(p.serve(ctx, p.style.fast))
	}
	for time.Now().Before(ends) {
		try.To(p.serve(ctx, p.style.slow))
	}
	return nil
}

// runFastClient sends one request at a time. Beside one that waits, the pool would open a new connection, which it does not ping.
func (p *pooledLoad) runFastClient(ctx context.Context, from time.Duration, ends time.Time) {
	due := time.Now().Add(from)
	for range fastRequests {
		if due.After(ends) || !poll.At(due, ctx.Done()) {
			return
		}
		began := time.Now()
		err := p.serve(ctx, p.style.fast)
		answered := time.Now()
		if err != nil {
			p.failures.Add(err)
		} else if answered.Before(ends) {
			p.took = append(p.took, answered.Sub(began))
		}
		due = answered.Add(fastPause)
	}
}
