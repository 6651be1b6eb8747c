package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/reads"
	"fencepost/internal/wire"
)

// A client with reads = "lagging" goes on while there is no primary (standby/outage.go). The session marks such checkouts with OrStandby,
// and the lane redirects them if it has no primary.

func (f *Frontend) mayLag() bool { return f.Reading == reads.Lagging && f.readsMayUseStandbys() }

// acceptRedirection is called when the lane has granted a standby's connection in place of the primary's. If the request cannot run
// there, it has the checkout wait for the primary again, and reports false.
func (f *Frontend) acceptRedirection() bool {
	canRun, awaitsCatalog := f.planner().PlanRedirection(f.startup != nil)
	if canRun {
		return true
	}
	if awaitsCatalog {
		f.requestCatalogIfDue()
		f.attempt.OrStandby = true
	}
	f.giveBack(pool.Clean)
	f.waitForPrimary()
	return false
}

// waitForPrimary takes a redirected checkout back. A read has been counted before.
func (f *Frontend) waitForPrimary() {
	c := f.attempt
	c.Clearance = nil
	c.Target = f.Target
	f.lane.Send(f.Root, &c.Checkout)
}

// relayPreparing takes the client's bytes while a standby only prepares for it. Any other message needs a checkout of its own.
func (f *Frontend) relayPreparing(p []byte) {
	l := f.lease
	server := l.Server
	if server.Skipping() { // The server runs nothing up to the Sync, which ends the lease.
		f.Conn.Stash(f.relay(p))
		return
	}
	if n := standby.PreparingLen(f.Reader, p); n > 0 {
		unsent := f.relay(p[:n])
		if f.phase != phase.Ended {
			f.Conn.Stash(p[n-len(unsent):])
			f.stashPending = f.stashPending || len(unsent) == 0
		}
		return
	}
	f.Conn.Stash(p)
	switch {
	case len(p) < wire.HeaderSize:
	case server.Answered():
		f.syncBeforeRead()
	default:
		l.AwaitsAnswers = true
		l.Backend.Write(wire.AppendFlush(nil))
	}
}
