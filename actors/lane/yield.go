package lane

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/shard/health"
)

// A read that Fencepost has moved to a standby must not hold up that standby's replay, since commits and promotions wait for it. While a
// lane has such reads, it has their standbys watched, and ends those that are in the way (docs/dev/decisions/0076-reads-yield-to-replay.md).

const (
	// checkReadsEvery is how often a lane goes through these reads.
	checkReadsEvery = 50 * time.Millisecond
	// slowRead is the age from which a read is worth queries to its standby.
	slowRead = 25 * time.Millisecond
	// laggingGrace is how long a lagging read may run in any case. Its transaction cannot move to the primary, and a short one ends by itself.
	laggingGrace = 250 * time.Millisecond
)

// noteMovedRead is called before the connection is leased for a checkout with a Clearance.
func (e *entry) noteMovedRead(co *Checkout) {
	e.lease.freshFrom = co.Clearance.Primary
	e.hp.diversions.logins = co.Barrier
	e.hp.lane.checkReadsSoon()
}

func (l *Lane) checkReadsSoon() {
	if !l.readsTimer.Armed() {
		l.loop.SetTimer(&l.readsTimer, checkReadsEvery)
	}
}

// checkMovedReads also finds the reads whose clients have left.
func (l *Lane) checkMovedReads() {
	for _, hp := range l.hostPools {
		if hp != l.write { // A standby that has become the primary replays nothing.
			hp.connections((*entry).checkMovedRead)
		}
	}
}

func (e *entry) checkMovedRead() {
	if e.pid == nil {
		return
	}
	began, isMoved := e.b.StandsInSince()
	if !isMoved {
		return
	}
	l, d := e.hp.lane, &e.hp.diversions
	l.checkReadsSoon()
	if e.hasLostPrimary() {
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.PrimaryLost})
		return
	}
	login := e.b.Login()
	if d.watch == nil || d.logins == nil || login.Proof.NoTimelines { // Aurora has no positions of replay.
		return
	}
	age := l.loop.Now().Sub(began)
	if age >= slowRead {
		d.watch.Want(d.logins)
	}
	if e.lease.freshFrom == "" && age < laggingGrace {
		return
	}
	switch verdict := d.watch.Verdict(); {
	case verdict.IsStranded(login.PID, began):
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.Stranded})
	case verdict.BlocksReplay(login.PID, began):
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.BlocksReplay})
	}
}

// hasLostPrimary reports whether the connection serves a fresh read whose primary has failed or was replaced.
func (e *entry) hasLostPrimary() bool {
	view := e.hp.lane.view
	hasFailed := view.Elected == "" && !view.StoodStill && view.State != health.Healthy
	isReplaced := view.Elected != "" && view.Elected != e.lease.freshFrom
	return e.lease.freshFrom != "" && (hasFailed || isReplaced)
}
