package lane

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/shard/health"
)

// A read that Fencepost has routed to a standby must not hold up that standby's replay of WAL, because commits and promotions wait for the
// replay. While a lane has routed reads, it has their standbys watched, and aborts the reads that block the replay
// (docs/dev/decisions/0076-reads-yield-to-replay.md).

const (
	// routedReadCheckInterval is how often a lane checks its routed reads.
	routedReadCheckInterval = 50 * time.Millisecond
	// slowReadThreshold is the age of a read from which it is worth querying its standby for conflicts.
	slowReadThreshold = 25 * time.Millisecond
	// laggingReadGracePeriod is how long a read with reads = "lagging" may run without being aborted. Its transaction cannot move to the
	// primary, and a short transaction ends by itself.
	laggingReadGracePeriod = 250 * time.Millisecond
)

// trackRoutedRead starts the periodic checks of whether a routed read, which a standby serves in the primary's place, must be aborted. It
// is called before the connection is leased for such a read, whose checkout has a Clearance.
func (e *entry) trackRoutedRead(co *Checkout) {
	e.lease.freshFrom = co.Clearance.Primary
	e.hp.diversions.loginSpec = co.Barrier
	e.hp.lane.scheduleRoutedReadCheck()
}

func (l *Lane) scheduleRoutedReadCheck() {
	if !l.readsTimer.Armed() {
		l.loop.SetTimer(&l.readsTimer, routedReadCheckInterval)
	}
}

// checkRoutedReads aborts the reads routed to standbys that block WAL replay, wait for a lock that only the standby has, or are fresh reads
// that have lost their primary. It also covers reads whose clients have left.
func (l *Lane) checkRoutedReads() {
	for _, hp := range l.hostPools {
		if hp != l.write { // A standby that has become the primary replays nothing.
			hp.forEachConnection((*entry).abortRoutedReadIfNeeded)
		}
	}
}

func (e *entry) abortRoutedReadIfNeeded() {
	if e.pid == nil {
		return
	}
	began, isMoved := e.b.RoutedReadStart()
	if !isMoved {
		return
	}
	l, d := e.hp.lane, &e.hp.diversions
	l.scheduleRoutedReadCheck()
	if e.freshReadLostPrimary() {
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.PrimaryLost})
		return
	}
	login := e.b.Login()
	if d.conflictWatch == nil || d.loginSpec == nil || login.Proof.NoTimelines { // Aurora has no WAL replay positions.
		return
	}
	age := l.loop.Now().Sub(began)
	if age >= slowReadThreshold {
		d.conflictWatch.RequestSampling(d.loginSpec)
	}
	if e.lease.freshFrom == "" && age < laggingReadGracePeriod {
		return
	}
	switch verdict := d.conflictWatch.ReadsToAbort(); {
	case verdict.WaitsForStandbyOnlyLock(login.PID, began):
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.WaitsForStandbyOnlyLock})
	case verdict.BlocksWALReplay(login.PID, began):
		l.root.Send(e.pid, &backend.Yield{Began: began, Cause: backend.BlocksWALReplay})
	}
}

// freshReadLostPrimary reports whether the connection serves a fresh read (a read on a standby that must see every earlier commit), and the
// primary that had those commits has failed or was replaced.
func (e *entry) freshReadLostPrimary() bool {
	view := e.hp.lane.view
	hasFailed := view.Elected == "" && !view.StoodStill && view.State != health.Healthy
	isReplaced := view.Elected != "" && view.Elected != e.lease.freshFrom
	return e.lease.freshFrom != "" && (hasFailed || isReplaced)
}
