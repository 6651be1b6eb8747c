package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
)

// This file declares missing members dead when the servers no longer show their liveness locks. membership.CrashDetector has the rules.

// These are the periods of the scans for liveness locks, the advisory locks that show that a member's process is running. lockScanPeriod
// applies while a member that uses such a lock is missing. The longer idleLockScanPeriod applies when the scans only check whether the lock
// of a member that is presumed dead comes back.
const (
	lockScanPeriod     = time.Second
	idleLockScanPeriod = 5 * time.Second
)

// announceLivenessLockState announces whether this member holds its liveness lock on all its servers. Only then may other members conclude
// from an absent lock that this member has crashed.
func (f *fleet) announceLivenessLockState() {
	holdsAllLocks := !f.cfg.HasUnmonitoredHosts
	for _, subs := range f.subscribers {
		holdsAllLocks = holdsAllLocks && !slices.ContainsFunc(subs, func(s *subscriber) bool { return s.lacksMark })
	}
	if holdsAllLocks != f.meta.IsMarked {
		f.meta.IsMarked = holdsAllLocks
		f.announceMetaIfChanged()
	}
}

func (f *fleet) setLivenessLockState(msg *SetMarking) {
	for _, s := range f.subscribers[msg.Shard] {
		s.lacksMark = msg.LacksMark
	}
	f.announceLivenessLockState()
}

// runsToCheckByLock returns the roster entries of the runs (processes) that use liveness locks, and are either missing or presumed dead.
func (f *fleet) runsToCheckByLock() (entries []membership.Entry) {
	f.store.withRoll(func(r *membership.Roster) { entries = r.Snapshot().Entries })
	return slices.DeleteFunc(entries, func(e membership.Entry) bool {
		return e.LockUse != membership.UsesLivenessLocks || f.isInContact(e.Boot)
	})
}

// requestLivenessLockScans asks the shards, if a scan is due, to scan their servers for liveness locks: the advisory locks that show that a
// member's process is running. It is called at each tick, and sends nothing unless a process that uses such locks is missing or presumed
// dead, or this member still waits for its fleet.
func (f *fleet) requestLivenessLockScans(ctx actor.Context, now time.Time) {
	var runs []membership.SilentMember
	period := idleLockScanPeriod
	for _, e := range f.runsToCheckByLock() {
		run := membership.SilentMember{Boot: e.Boot}
		if m := f.roster.byBoot[e.Boot]; m != nil {
			run.LastHeardAt = m.heard
		}
		runs = append(runs, run)
		if !e.HasLeft() {
			period = lockScanPeriod
		}
	}
	missing, unknown := f.missingMembers()
	f.search.SetSilentMembers(now, runs, 1+len(f.roster.reached()) > len(missing)+unknown)
	isDue := len(runs) > 0 && now.Sub(f.lookedAt) >= period
	if f.ready && !isDue {
		return
	}
	f.lookedAt = now
	for _, subs := range f.subscribers {
		for _, s := range subs {
			ctx.Send(s.to, &LookForMarks{})
		}
	}
}

// hasRecentLivenessLock reports whether the liveness lock of a missing process was seen recently, which shows that the process is still
// running. The time window tolerates a few failed scans for locks.
func (f *fleet) hasRecentLivenessLock(now time.Time, boot evidence.Boot) bool {
	return now.Sub(f.search.LockLastSeenAt(boot)) < 5*lockScanPeriod
}

// applyLivenessLockScan updates the roster of members from one server's list of liveness locks, the advisory locks that show which
// processes are running. A missing process whose lock has stayed absent is presumed dead. One that was presumed dead counts as merely
// missing again if its lock is back. Either change is sent to the other members. If a missing process still holds its lock, its roster
// entry is kept from expiring.
func (f *fleet) applyLivenessLockScan(now time.Time, scan membership.LockScan) {
	f.search.RecordScan(scan)
	if slices.ContainsFunc(scan.LockKeys, func(key int32) bool { return key != membership.LivenessLockKey(f.cfg.Boot) }) {
		f.otherLockSeenAt = now
	}
	shards := slices.Collect(maps.Keys(f.subscribers))
	isChanged := false
	for _, e := range f.runsToCheckByLock() {
		switch {
		case e.HasLeft() && f.search.LockLastSeenAt(e.Boot).After(e.UpdatedAt):
			f.store.withRoll(func(r *membership.Roster) { r.UndoPresumeDead(now, e.Boot) })
			f.cfg.Log.Info().Str("member", e.Name).Stringer("addr", e.Addr).Stringer("state", Dead).
				Str("reason", "it is connected to a server again").Msg("fleet: member gone")
			isChanged = true
		case !e.HasLeft() && f.search.IsPresumedDead(e, shards):
			f.store.withRoll(func(r *membership.Roster) { r.PresumeDeadAfterLockLoss(now, e.Boot) })
			f.cfg.Log.Info().Str("member", e.Name).Str("reason", "it has no connection to the servers").Msg("fleet: member dismissed")
			isChanged = true
		case !e.HasLeft() && f.hasRecentLivenessLock(now, e.Boot):
			f.store.withRoll(func(r *membership.Roster) { r.PostponeExpiry(now, e.Boot) })
		}
	}
	if isChanged {
		f.sendRosterAndOrders(f.store.annex(now), f.roster.others()...)
	}
}
