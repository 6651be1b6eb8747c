package lane

import (
	"slices"
	"time"

	"fencepost/actors/barrier"
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/recoveryconflict"
	"fencepost/actors/shard"
	"fencepost/internal/catalog"
	"fencepost/internal/reads"
)

// A routed read is a read that a standby is to serve instead of the primary. Its Checkout has a Clearance. The checkout waits in a
// standby's queue for a short time (expireRoutedReads). If it gets no suitable connection, the lane declines it, and the frontend asks for
// the primary.

const (
	// A standby's queue that has not moved for standbyQueueStuckAfter is avoided for standbyQueueAvoidTime. Even if the queue moves, a
	// routed read leaves it after maxStandbyQueueWait. expireRoutedReads has the exception.
	standbyQueueStuckAfter = 50 * time.Millisecond
	standbyQueueAvoidTime  = time.Second
	maxStandbyQueueWait    = time.Second
)

// routedReadState is a host pool's state for routed reads, which a standby serves instead of the primary.
type routedReadState struct {
	lastGrantAt   time.Time // when a routed read last got a connection
	avoidUntil    time.Time // until then, routed reads are accepted only if a connection is idle
	keepWarmUntil time.Time // until then, the pool tries to keep a connection open, because a read found its logins failing

	conflictWatch *recoveryconflict.ReplayBlockerWatch // watches the host's WAL replay; nil until the host is first considered for a routed read
	loginSpec     *barrier.RouteWaitAndLoginConfig     // how conflictWatch logs in; taken from the last routed read
}

// pickStandbyPool returns the host pool in which a routed read should wait. If no standby can take the read, pickStandbyPool declines the
// checkout and returns nil.
func pickStandbyPool(l *Lane, co *Checkout) (best *hostPool) {
	hosts, now := l.place.Standbys, l.loop.Now()
	co.Beside = 0
	co.declined.Moved = ""
	if l.paused || l.place.Late || len(hosts) == 0 || l.view.Static {
		declineRoutedRead(l, co, reads.NoStandby)
		return nil
	}
	first := firstTried(l, len(hosts))
	why := reads.NoStandby
	for i := range hosts {
		host := hosts[(first+i)%len(hosts)]
		hp := l.hostPool(host)
		co.Beside += hp.machine.Waiting() + hp.machine.Count(pool.Leased)
		if !co.Clearance.AllowsLag && co.Clearance.Find(host) == nil {
			continue
		}
		why = reads.NoStandbyConnection
		if acceptsRoutedReads(hp, now) && (best == nil || l.view.Balance == shard.LeastWaiting && hp.load() < best.load()) {
			best = hp
		}
	}
	if best == nil {
		declineRoutedRead(l, co, why)
	}
	return best
}

func acceptsRoutedReads(hp *hostPool, now time.Time) bool {
	if hp.diversions.conflictWatch == nil {
		hp.diversions.conflictWatch = hp.lane.deps.Conflicts.WatchFor(hp.lane.spec.Shard.Name, hp.host)
	}
	switch m := hp.machine; {
	case hp.diversions.conflictWatch.RejectsNewReads(now):
		return false
	case m.IdleRegularConnCount() > 0:
		return true
	case m.Failing():
		hp.diversions.keepWarmUntil = now.Add(2 * idleTick) // Retry the login in the background, so that no read has to wait for the result.
		hp.setWarm()
		return false
	}
	return !now.Before(hp.diversions.avoidUntil)
}

func declineRoutedRead(l *Lane, co *Checkout, why reads.ServedByPrimaryReason) {
	l.waiters.answered(co)
	co.declined.Req = co.Req
	co.declined.Why = why
	l.root.Send(co.From, &co.declined)
}

// grantRoutedRead leases a standby's connection to a read that was routed there, or declines the read. The checkout's Clearance, which says
// which standbys may serve the read, must admit the connection, and the primary must be unchanged. The standby must also accept new reads,
// and the connection must not default to SERIALIZABLE.
//
// The connection may be older than the one on which the barrier has checked the standby, and lead to another server. It is then closed, and
// the read is queued again.
func grantRoutedRead(e *entry, co *Checkout) {
	hp, l := e.hp, e.hp.lane
	sh := l.spec.Shard
	doubted, _ := sh.InDoubt() // The doubt must be read before the view. See entry.weigh.
	v := sh.Current()
	admission := catchup.MayLackCommits
	if p := e.known(); p != nil && p.InRecovery && !e.b.Shadowed() && e.shard == sh && slices.Contains(v.Standbys, hp.host) {
		admission = co.Clearance.CheckConnection(hp.host, e.b.Login().Proof)
	}
	switch {
	case !co.Clearance.IsPrimaryUnchanged(v.Elected, v.Epoch, doubted):
		e.putBack(nil)
		declineRoutedRead(l, co, reads.NoPrimary)
	case hp.diversions.conflictWatch.RejectsNewReads(l.loop.Now()):
		e.putBack(nil)
		declineRoutedRead(l, co, reads.NoStandbyConnection)
	case l.key.hasLoginSettings() && v.Elected != "" && primaryServerEnv(l) == nil: // The standby cannot be compared with the primary yet.
		e.putBack(nil)
		declineRoutedRead(l, co, reads.NoStandbyConnection)
	case e.b.Login().Serializable:
		declineSerializable(e, co)
	case admission == catchup.HasAllCommits:
		hp.diversions.lastGrantAt = l.loop.Now()
		hp.diversions.avoidUntil = time.Time{}
		co.PrimarySurroundings = primaryServerEnv(l)
		e.trackRoutedRead(co)
		e.give(co)
	case admission == catchup.LeadsToOlderServer:
		e.close(co)
	default:
		if admission == catchup.LeadsToNewerServer {
			co.declined.Moved = hp.host
		}
		e.putBack(nil)
		declineRoutedRead(l, co, reads.NoWALPosition)
	}
}

func primaryServerEnv(l *Lane) *catalog.ServerEnv {
	if primary := l.params.primary.Load(); primary != nil {
		return &primary.Surroundings
	}
	return nil
}

// serializableDefaultTTL is how long the lane trusts that a connection's default isolation level is still SERIALIZABLE. Only a new login
// shows that the default was changed.
const serializableDefaultTTL = time.Second

// declineSerializable sends a routed read to the primary because the connection defaults to SERIALIZABLE, which a standby refuses. It
// closes a connection that is older than serializableDefaultTTL.
func declineSerializable(e *entry, co *Checkout) {
	l := e.hp.lane
	if l.loop.Now().Sub(e.b.OpenedAt()) < serializableDefaultTTL {
		e.putBack(nil)
	} else {
		e.close(nil)
	}
	declineRoutedRead(l, co, reads.Serializable)
}

// expireRoutedReads declines the reads that have waited too long in a standby's queue. While there is no primary, a read that allows lag
// keeps waiting, unless the logins to the standby fail.
//
// Once keepWarmUntil has come, expireRoutedReads also ends the pool's attempt to keep a connection open for such reads.
func expireRoutedReads(hp *hostPool) {
	l, d := hp.lane, &hp.diversions
	now := l.loop.Now()
	if !d.keepWarmUntil.IsZero() && !now.Before(d.keepWarmUntil) {
		d.keepWarmUntil = time.Time{}
		hp.setWarm()
	}
	if hp == l.write || hp.machine.Waiting() == 0 {
		return
	}
	isBestChance := l.view.LacksPrimary() && !hp.machine.Failing()
	stuck := now.Sub(d.lastGrantAt) >= standbyQueueStuckAfter
	for _, w := range hp.machine.Withdraw(func(w *pool.Waiter) bool {
		waited := l.now().Sub(w.Enqueued)
		clearance := w.Owner.(*Checkout).Clearance
		if clearance == nil || clearance.AllowsLag && isBestChance {
			return false
		}
		return waited >= maxStandbyQueueWait || stuck && waited >= standbyQueueStuckAfter
	}) {
		if stuck {
			d.avoidUntil = now.Add(standbyQueueAvoidTime)
		}
		declineRoutedRead(l, w.Owner.(*Checkout), reads.NoStandbyConnection)
	}
}
