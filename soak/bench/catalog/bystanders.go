package main

import (
	"context"
	"sync"
	"time"

	"fencepost/soak/rig/figures"
)

// bystanderPeriod is also the most by which a stall can be longer than the wait that a bystander sees.
const bystanderPeriod = 20 * time.Millisecond

// waits are the longest response times of the bystanders.
type waits struct {
	fencepost, pgbouncer time.Duration
	// extra is the most by which Fencepost was slower in one pair of statements, and noise the most by which PgBouncer was.
	extra, noise time.Duration
}

// startBystanders sends a harmless read through both poolers at the same moment, again and again. A pause of the machine or of the
// server delays both, so the difference is the wait for Fencepost. The result must not be read before the load has stopped.
func (l *lab) startBystanders(ctx context.Context, running *load) *waits {
	ours, theirs := l.fencepost.newClient(firstDatabase), l.pgbouncer.newClient(firstDatabase)
	// The first pair runs alone, so that it does not compete with the logins of the load.
	ourFirst, theirFirst := readTogether(ctx, ours, theirs)
	l.report.add("bystander: login and first read beyond PgBouncer", milliseconds, figures.Milliseconds(ourFirst-theirFirst), maxWaitMS)
	longest := new(waits)
	running.repeat(0, bystanderPeriod, func() {
		ourWait, theirWait := readTogether(ctx, ours, theirs)
		longest.fencepost = max(longest.fencepost, ourWait)
		longest.pgbouncer = max(longest.pgbouncer, theirWait)
		longest.extra = max(longest.extra, ourWait-theirWait)
		longest.noise = max(longest.noise, theirWait-ourWait)
		if figures.Milliseconds((ourWait - theirWait).Abs()) > maxWaitMS/2 {
			l.progress("a bystander waited %s through Fencepost and %s through PgBouncer", ourWait, theirWait)
		}
	})
	return longest
}

func readTogether(ctx context.Context, ours, theirs *client) (ourWait, theirWait time.Duration) {
	began := time.Now()
	read := func(c *client) time.Duration {
		c.attempt(ctx, plainRead)
		return time.Since(began)
	}
	var pair sync.WaitGroup
	pair.Go(func() { ourWait = read(ours) })
	pair.Go(func() { theirWait = read(theirs) })
	pair.Wait()
	return ourWait, theirWait
}

func (l *lab) reportWaits(longest *waits) {
	ms := figures.Milliseconds
	l.report.compare("bystander: slowest statement", milliseconds, ms(longest.fencepost), ms(longest.pgbouncer), noAim)
	l.report.compare("bystander: longest wait beyond the other pooler", milliseconds, ms(longest.extra), ms(longest.noise), maxWaitMS)
}
