package main

import (
	"context"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// Names of the metrics that the harness reads from Fencepost.
const (
	metricGoroutines = "go_goroutines"
	metricActors     = "fencepost_actors"
)

// held is what a Fencepost process holds that its clients could leave behind. A count is -1 where the process does
// not tell it.
type held struct {
	Descriptors int `json:"descriptors"`
	Goroutines  int `json:"goroutines"`
	Actors      int `json:"actors"`
}

// leakResult compares before and after. Settled is false when they were still different after the wait.
type leakResult struct {
	Arm         string `json:"arm"`
	Connections int    `json:"connections"`
	Before      held   `json:"before"`
	After       held   `json:"after"`
	Settled     bool   `json:"settled"`
	Error       string `json:"error,omitempty"` // then the counts are void
}

// leakSettle is how long a process may take to let go of the last clients.
const leakSettle = 15 * time.Second

// checkLeak has n clients connect, run a query and leave a fresh Fencepost, every other one without saying goodbye,
// and compares what the process holds before and after. The pool is full before the first count and idle server
// connections stay open for minutes, so that they are the same on both sides.
func (l *lab) checkLeak(ctx context.Context, arm string, n int) (res leakResult, err error) {
	defer try.Catch(&err)
	res = leakResult{Arm: arm, Connections: n}
	p := try.Get(l.start(ctx, arm, world{}, nil))
	defer p.stop()
	try.To(fillPool(ctx, p.addr, l.opts.pool))
	try.To(poll.For(ctx, time.Second))
	res.Before = try.Get(p.holds(ctx))
	leave := []func(*client){(*client).drop, (*client).close}
	try.To(concurrently(n, func(i int) error { return visit(ctx, p.addr, "SELECT 1", leave[i%2]) }))
	for deadline := time.Now().Add(leakSettle); ; {
		res.After = try.Get(p.holds(ctx))
		res.Settled = res.After == res.Before
		if res.Settled || time.Now().After(deadline) {
			return res, nil
		}
		try.To(poll.For(ctx, 200*time.Millisecond))
	}
}

// holds reads the counts. The descriptors are counted while no request for metrics is open.
func (p *pooler) holds(ctx context.Context) (h held, err error) {
	defer try.Catch(&err)
	m := try.Get(p.fencepost.Metrics(ctx))
	count := func(name string) int {
		if m.Has(name) {
			return int(m.Sum(name))
		}
		return -1
	}
	h = held{Goroutines: count(metricGoroutines), Actors: count(metricActors)}
	try.To(poll.For(ctx, 50*time.Millisecond))
	h.Descriptors, err = product.Descriptors(p.proc.PID())
	return h, err
}
