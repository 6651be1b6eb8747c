package main

import (
	"context"
	"fmt"
	"time"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// runWorld starts the arms for a world, counts, does its rounds, and stops them.
func (l *lab) runWorld(ctx context.Context, rep *report, w world) (err error) {
	defer try.Catch(&err)
	if w.watched() {
		try.To(l.startWatched(ctx, w))
		defer l.watched.Stop() //nolint:errcheck // how they end is not measured
	}
	if w.saturates {
		l.saturator = try.Get(l.startSaturator(ctx))
		defer l.saturator.stop()
	}
	poolers := map[string]*pooler{}
	for _, arm := range l.opts.arms {
		// Monitors work all the time, so measureArm starts such an arm when it is its turn.
		if w.shards == 0 && l.opts.serves(arm, w) {
			poolers[arm] = try.Get(l.startWarm(ctx, arm, w, nil))
			defer poolers[arm].stop()
		}
	}
	if p := poolers[armFencepost]; p != nil {
		rep.Versions["fencepost uses io_uring"] = fmt.Sprint(product.LoopKind(p.proc.PID()) == "io_uring")
	}
	for _, n := range l.opts.counts() {
		if n.part().world == w {
			try.To(l.runCount(ctx, rep, poolers[n.Arm], n))
		}
	}
	for round := range l.opts.rounds {
		for ci, c := range l.opts.cells() {
			for pos, arm := range order(l.opts.arms, round, ci) {
				if c.part().world != w || !l.opts.measures(arm, c) {
					continue
				}
				s, err := l.measureArm(ctx, poolers[arm], arm, c)
				try.To(ctx.Err())
				s.cell, s.Arm, s.Round, s.Position = c, arm, round, pos
				if err != nil {
					s.Error = err.Error()
				}
				progress("round %d/%d  %-17s %-16s %s", round+1, l.opts.rounds, c, arm, s.outcome())
				rep.Samples = append(rep.Samples, s)
			}
		}
	}
	return nil
}

// measureArm is measure, in a process that is started for it if p is nil.
func (l *lab) measureArm(ctx context.Context, p *pooler, arm string, c cell) (s sample, err error) {
	defer try.Catch(&err)
	if p == nil {
		p = try.Get(l.start(ctx, arm, c.part().world, nil))
		defer p.stop()
		try.To(l.awaitMonitors(ctx, p.world))
	}
	if p.fencepost != nil && !c.part().isSparse {
		try.To(p.renewCatalog(ctx))
	}
	if hasCore(arm) {
		defer l.keepTo(&l.cores.all) //nolint:errcheck // what could be narrowed can be widened
		try.To(l.keepTo(&l.cores.others))
	}
	return l.measure(ctx, p, c)
}

// startWarm is start, and returns when the pools have their server connections.
func (l *lab) startWarm(ctx context.Context, arm string, w world, trips *tripCounter) (*pooler, error) {
	p, err := l.start(ctx, arm, w, trips)
	if err != nil {
		return nil, err
	}
	if err = fillPool(ctx, p.addr, l.opts.pool); err == nil {
		err = concurrently(w.pools, func(i int) error {
			c, err := dialTo(ctx, p.addr, poolName(i))
			if err != nil {
				return err
			}
			defer c.close()
			return c.query(account(i))
		})
	}
	if err != nil {
		p.stop()
		return nil, fmt.Errorf("warm up %s: %w", arm, err)
	}
	return p, nil
}

// runCount adds a count to the report; one that fails is a note there, not the end of the run.
func (l *lab) runCount(ctx context.Context, rep *report, p *pooler, n countResult) (err error) {
	defer try.Catch(&err)
	if n.Relayed {
		trips := try.Get(countTrips(l.cluster.Primary().Addr()))
		defer trips.Close()
		p = try.Get(l.startWarm(ctx, n.Arm, p.world, trips))
		defer p.stop()
	}
	r, err := l.count(ctx, p, n, time.Duration(l.opts.counters)*time.Second)
	try.To(ctx.Err())
	if err != nil {
		r = n
		r.Why = err.Error()
	}
	progress("%-17s %-16s %s syscalls/tx, %s allocations/tx, %s round trips/request", r.cell, r.Arm, count(r.Syscalls, 1), count(r.Allocations, 3), count(r.RoundTrips, 2))
	rep.Counts = append(rep.Counts, r)
	return nil
}

func (s sample) outcome() string {
	if s.Error != "" {
		return "failed: " + s.Error
	}
	text := fmt.Sprintf("%7.0f tps  p99 %7.2f ms", s.TPS, s.P99)
	if s.Arm != armDirect {
		text += fmt.Sprintf("  CPU %6.1f us/tx, the server's %6.1f", s.CPU, s.ServerCPU)
	}
	if s.Servers > 1 {
		text += fmt.Sprintf("  %d server processes, most to least served %.2f", s.Servers, s.Spread)
	}
	return text
}
