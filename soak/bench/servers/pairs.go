package main

import (
	"context"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/product"
)

// Some loads would saturate two cores if this tree, the last release and PgBouncer all ran at once. So the two Fenceposts take turns.
// Each runs at the same time as a PgBouncer, with which it is compared. The servers log no statements.

// pair has two equal servers, one behind Fencepost and one behind PgBouncer.
type pair struct {
	fencepost, pgbouncer side
	// settings are added to those that Fencepost's init writes.
	settings product.Section
}

// start starts the poolers and their clients.
func (p *pair) start(ctx context.Context, l *beside.Lab, binary string, t traffic) {
	p.fencepost.startFencepost(ctx, l, binary, 1, p.settings)
	p.pgbouncer.startPgBouncers(ctx, l, 1)
	p.fencepost.load = startRandomLoad(ctx, p.fencepost.addrs, t)
	p.pgbouncer.load = startRandomLoad(ctx, p.pgbouncer.addrs, t)
}

func (p *pair) stop() {
	defer p.pgbouncer.stop()
	p.fencepost.stop()
}

// compareCPU returns the figures for what both servers use while work runs, and how long that has taken. The last figure is the ratio.
// A maxRatio of 0 is none.
func (p *pair) compareCPU(work func(), maxRatio float64) ([]figure, time.Duration) {
	ourStart, theirStart := p.fencepost.read(), p.pgbouncer.read()
	work()
	ours, theirs := p.fencepost.costSince(ourStart), p.pgbouncer.costSince(theirStart)
	return []figure{
		{name: "% of a core behind PgBouncer", value: theirs.percentOfCore},
		{name: "% of a core behind Fencepost", value: ours.percentOfCore},
		{name: "% of a core added", value: ours.percentOfCore - theirs.percentOfCore},
		{name: "the server's CPU over PgBouncer's", value: ours.percentOfCore / theirs.percentOfCore, aim: maxRatio},
	}, time.Since(ourStart.at)
}
