package main

import (
	"context"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// Some loads would saturate two cores if this tree, the last release and PgBouncer all ran at once. So the two Fenceposts take turns.
// Each runs at the same time as a PgBouncer, with which it is compared. The servers log no statements.

// pair has two equal servers, one behind Fencepost and one behind PgBouncer.
type pair struct{ fencepost, pgbouncer side }

// start starts the poolers and their clients.
func (p *pair) start(ctx context.Context, l *beside.Lab, binary string, t traffic) {
	p.fencepost.startFencepost(ctx, l, binary, 1)
	p.pgbouncer.startPgBouncers(ctx, l, 1)
	p.fencepost.load = startRandomLoad(ctx, p.fencepost.addrs, t)
	p.pgbouncer.load = startRandomLoad(ctx, p.pgbouncer.addrs, t)
}

func (p *pair) stop() {
	defer p.pgbouncer.stop()
	p.fencepost.stop()
}

// compareCPU returns the figures for what both servers use while work runs, and how long that has taken. An aim of 0 is none.
func (p *pair) compareCPU(work func(), maxRatio, maxAddedPercent float64) ([]figure, time.Duration) {
	ourStart, theirStart := p.fencepost.read(), p.pgbouncer.read()
	work()
	ours, theirs := p.fencepost.costSince(ourStart), p.pgbouncer.costSince(theirStart)
	return []figure{
		{name: "% of a core behind PgBouncer", value: theirs.percentOfCore},
		{name: "% of a core behind Fencepost", value: ours.percentOfCore},
		{name: "% of a core added", value: ours.percentOfCore - theirs.percentOfCore, aim: maxAddedPercent},
		{name: "the server's CPU over PgBouncer's", value: ours.percentOfCore / theirs.percentOfCore, aim: maxRatio},
	}, time.Since(ourStart.at)
}

// manyDatabases is a scene in which one member spreads a load over 200 databases.
type manyDatabases struct {
	statementsASecond         int
	maxRatio, maxAddedPercent float64
}

// play gives both programs the same servers, because it takes long to create the databases.
func (s manyDatabases) play(ctx context.Context, l *beside.Lab, binaries arms[string]) []figure {
	const period = 20 * time.Second
	databases := databaseNames(200)
	ours := startDatabases(ctx, l, "none", databases)
	defer stopCluster(ours)
	theirs := startDatabases(ctx, l, "none", databases)
	defer stopCluster(theirs)
	measure := func(ctx context.Context, l *beside.Lab, binary string) []figure {
		p := pair{fencepost: side{server: ours}, pgbouncer: side{server: theirs}}
		defer p.stop()
		p.start(ctx, l, binary, spreadTraffic(databases, s.statementsASecond))
		try.To(poll.For(ctx, warmUp))
		all, _ := p.compareCPU(func() { try.To(poll.For(ctx, period)) }, s.maxRatio, s.maxAddedPercent)
		return all
	}
	return inTurn(measure)(ctx, l, binaries)
}
