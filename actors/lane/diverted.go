package lane

import (
	"slices"
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/conflicts"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
)

// A checkout with a Clearance is a read that a standby is to serve in the primary's place. It waits in a standby's queue while that moves. In
// every other case it is declined, and its frontend asks for the primary.

const (
	// A queue that has not moved for stuckAfter is left alone for stuckFor. No read stays in one for longer than maxDiverted.
	stuckAfter  = 50 * time.Millisecond
	stuckFor    = time.Second
	maxDiverted = time.Second
)

// diversions are what a host pool remembers of such checkouts.
type diversions struct {
	gave   time.Time // when one last got a connection
	stuck  time.Time // until when it gets none unless a connection is idle
	wanted time.Time // until when a connection is kept open, because its logins failed for one

	watch  *conflicts.Watch // of the host's replay; nil before the first such checkout
	logins *barrier.Spec    // for the watch, from the last one
}

// divert is the host pool in which a checkout with a Clearance waits; nil if it was declined.
func divert(l *Lane, co *Checkout) (best *hostPool) {
	hosts, now := l.place.Standbys, l.loop.Now()
	co.Beside, co.declined.Moved = 0, ""
	if l.paused || l.place.Late || len(hosts) == 0 || l.view.Static {
		decline(l, co, reads.NoStandby)
		return nil
	}
	first := firstTried(l, len(hosts))
	why := reads.NoStandby
	for i := range hosts {
		host := hosts[(first+i)%len(hosts)]
		hp := l.hostPool(host)
		co.Beside += hp.machine.Waiting() + hp.machine.Count(pool.Leased)
		if !co.Clearance.Unproved && co.Clearance.At(host) == nil {
			continue
		}
		if why = reads.NoConnection; takesReads(hp, now) && (best == nil || l.view.Balance == shard.LeastWaiting && hp.load() < best.load()) {
			best = hp
		}
	}
	if best == nil {
		decline(l, co, why)
	}
	return best
}

func takesReads(hp *hostPool, now time.Time) bool {
	if hp.diversions.watch == nil {
		hp.diversions.watch = hp.lane.deps.Conflicts.Of(hp.lane.spec.Shard.Name, hp.host)
	}
	switch m := hp.machine; {
	case hp.diversions.watch.IsClosed(now):
		return false
	case m.Free() > 0:
		return true
	case m.Failing():
		hp.diversions.wanted = now.Add(2 * idleTick) // no read waits to find out whether they work again
		hp.setWarm()
		return false
	}
	return !now.Before(hp.diversions.stuck)
}

func decline(l *Lane, co *Checkout, why reads.Reason) {
	l.waiters.answered(co)
	co.declined.Req, co.declined.Why = co.Req, why
	l.root.Send(co.From, &co.declined)
}

// offerDiverted leases a connection that the Clearance admits.
func offerDiverted(e *entry, co *Checkout) {
	hp, l := e.hp, e.hp.lane
	sh := l.spec.Shard
	doubted, _ := sh.InDoubt() // before the view: see weigh
	v := sh.Current()
	admission := catchup.Unknown
	if p := e.known(); p != nil && p.InRecovery && !e.b.Shadowed() && e.shard == sh && slices.Contains(v.Standbys, hp.host) {
		admission = co.Clearance.Admits(hp.host, e.b.Login().Proof)
	}
	switch {
	case !co.Clearance.Holds(v.Elected, v.Epoch, doubted):
		e.putBack(nil)
		decline(l, co, reads.NoPrimary)
	case hp.diversions.watch.IsClosed(l.loop.Now()):
		e.putBack(nil)
		decline(l, co, reads.NoConnection)
	case e.b.Login().Serializable:
		declineSerializable(e, co)
	case admission == catchup.Admitted:
		hp.diversions.gave, hp.diversions.stuck = l.loop.Now(), time.Time{}
		co.PrimarySurroundings = primarySurroundings(l)
		e.noteMovedRead(co)
		e.give(co)
	case admission == catchup.Outlived:
		e.close(co)
	default:
		if admission == catchup.Moved {
			co.declined.Moved = hp.host
		}
		e.putBack(nil)
		decline(l, co, reads.NoPosition)
	}
}

func primarySurroundings(l *Lane) *catalog.Surroundings {
	if primary := l.params.primary.Load(); primary != nil {
		return &primary.Surroundings
	}
	return nil
}

// serializableFor is how long the default isolation level of a login is believed. Only a new login shows that it was changed.
const serializableFor = time.Second

// declineSerializable sends a read to the primary, because the standby would refuse it at the default isolation level of its connection.
func declineSerializable(e *entry, co *Checkout) {
	l := e.hp.lane
	if l.loop.Now().Sub(e.b.OpenedAt()) < serializableFor {
		e.putBack(nil)
	} else {
		e.close(nil)
	}
	decline(l, co, reads.Serializable)
}

// tickDiverted declines the checkouts that have waited for too long.
func tickDiverted(hp *hostPool) {
	l, d := hp.lane, &hp.diversions
	now := l.loop.Now()
	if !d.wanted.IsZero() && !now.Before(d.wanted) {
		d.wanted = time.Time{}
		hp.setWarm()
	}
	if hp == l.write || hp.machine.Waiting() == 0 {
		return
	}
	isBestChance := l.view.LacksPrimary() && !hp.machine.Failing()
	stuck := now.Sub(d.gave) >= stuckAfter
	for _, w := range hp.machine.Withdraw(func(w *pool.Waiter) bool {
		waited := l.now().Sub(w.Enqueued)
		clearance := w.Owner.(*Checkout).Clearance
		if clearance == nil || clearance.Unproved && isBestChance {
			return false
		}
		return waited >= maxDiverted || stuck && waited >= stuckAfter
	}) {
		if stuck {
			d.stuck = now.Add(stuckFor)
		}
		decline(l, w.Owner.(*Checkout), reads.NoConnection)
	}
}
