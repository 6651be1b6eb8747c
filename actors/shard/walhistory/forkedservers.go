package walhistory

import (
	"slices"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A forked server has WAL that is not part of the primary's history. That is visible only while the server is ahead of the primary, on a
// later timeline, or out of recovery. Later it looks like a standby that lags. So the fork is remembered until the server has replayed the
// primary's WAL (decision 0059).

const (
	// maxForks limits how many forked servers are remembered.
	maxForks = 64
	// unlistedForkTTL is how long a fork is kept for a host that is not in the host list. After a start, DNS and cluster managers take a
	// while to supply the hosts.
	unlistedForkTTL = time.Hour
	// catchUpsToRejoin is how many times a forked standby must catch up with an earlier position of the primary before it counts as
	// following again. One catch-up is enough after a restart, since the standby may have been rebuilt. A healthy standby takes as long as
	// its lag for each catch-up. A standby that follows a slower server takes ever longer, and a standby that follows a faster server gets
	// ahead of the primary.
	catchUpsToRejoin = 20
)

// ForkedHost is a host that has forked, which means that it has WAL outside the primary's history, with what was seen of that WAL.
type ForkedHost = shardstate.ForkedHost

// trackedFork is a ForkedHost, with its progress towards counting as the primary's standby again.
type trackedFork struct {
	ForkedHost
	firstSeenAt          time.Time // when it was first seen on its timeline; zero if an earlier process saw that
	lastSeenAt           time.Time // when it was last seen; zero if only an earlier process saw it
	lastListedAt         time.Time // when its host was last known to be listed
	firstComparedPrimary role.Host // the first primary that it was compared with
	catchUpTarget        uint64    // the position that completes the current catch-up; 0 before the first
	catchUps             int
}

func (t *History) findFork(h role.Host) *trackedFork {
	for _, f := range t.forks {
		if f.Host == h {
			return f
		}
	}
	return nil
}

// ForkedHosts returns a copy of the remembered hosts whose WAL has diverged from the primary's history, the oldest entry first.
func (t *History) ForkedHosts() (all []ForkedHost) {
	for _, f := range t.forks {
		all = append(all, f.ForkedHost)
	}
	return all
}

// ForkOf returns the record of a host's WAL that has diverged from the primary's history. It returns the zero value if none is remembered
// for that host in the cluster systemID.
func (t *History) ForkOf(h role.Host, systemID uint64) role.DivergedWALRecord {
	if f := t.findFork(h); f != nil && f.SystemID == systemID {
		return f.DivergedWALRecord
	}
	return role.DivergedWALRecord{}
}

// RecordObservedFork records a fork that was seen at the time at. The time is zero for a fork from the shard's record.
func (t *History) RecordObservedFork(seen ForkedHost, at time.Time) {
	if seen.LSN == 0 {
		return
	}
	f := t.findFork(seen.Host)
	if f == nil {
		f = &trackedFork{firstSeenAt: at}
		t.forks = append(t.forks, f)
		t.forks = t.forks[max(0, len(t.forks)-maxForks):]
	} else if f.Timeline != seen.Timeline {
		f.firstSeenAt = at
	}
	f.ForkedHost = seen
	f.lastSeenAt = at
	f.catchUpTarget = 0
	f.catchUps = 0
}

// RecordPeerFork records another fleet member's report, made at the time at, that a host's WAL has diverged from the primary's history. It
// ignores the report if that is already known, if the host is elected or follows the primary again, or if the primary has just changed.
func (t *History) RecordPeerFork(reported ForkedHost, at time.Time) {
	if t.findFork(reported.Host) != nil || reported.Host == t.elected.Host {
		return
	}
	if s := t.findStandby(reported.Host); s != nil && s.hasRejoined {
		return // otherwise two members would hand the fork back and forth
	}
	if at.Before(t.primaryChangedAt.Add(followGracePeriod)) {
		return // the other member may have compared with the previous primary, and it repeats a report that still holds
	}
	t.RecordObservedFork(reported, at)
}

// RestoreForks replaces the remembered forks with those of the shard's record, in which another process may have added or removed forks.
func (t *History) RestoreForks(forks []ForkedHost) {
	t.forks = slices.DeleteFunc(t.forks, func(f *trackedFork) bool {
		return !slices.ContainsFunc(forks, func(recalled ForkedHost) bool { return recalled.Host == f.Host })
	})
	for _, recalled := range forks {
		if f := t.findFork(recalled.Host); f == nil || f.ForkedHost != recalled {
			t.RecordObservedFork(recalled, time.Time{})
		}
	}
}

// ClearForkedWriterFlags clears MayStillWrite on every fork. It is called on a FORGET, by which the operator states that no other server
// still writes on the primary's timeline. The servers remain forked.
func (t *History) ClearForkedWriterFlags() {
	t.restoredAsFork.MayStillWrite = false
	for _, f := range t.forks {
		f.MayStillWrite = false
	}
}

func forkFromObservation(o role.Observation) ForkedHost {
	return ForkedHost{
		Host:              o.Host,
		SystemID:          o.SystemID,
		DivergedWALRecord: role.DivergedWALRecord{LSN: replayedLSN(o), Timeline: o.Timeline, StartedMicros: o.Started.UnixMicro()},
	}
}

func (t *History) dropFork(h role.Host) {
	t.forks = slices.DeleteFunc(t.forks, func(f *trackedFork) bool { return f.Host == h })
}

// isSameCluster reports whether an answer comes from this primary's cluster, so that their WAL positions can be compared.
func (l *primaryWAL) isSameCluster(o role.Observation) bool {
	return l.last.Timeline != 0 && o.SystemID == l.last.SystemID
}

// checkWriterForFork records a fork if o, the answer of a server out of recovery, shows a server other than the primary on the primary's
// timeline or a later one. An old primary on an earlier timeline is not remembered, because PostgreSQL itself keeps it from following a
// later timeline that lacks its WAL.
func (t *History) checkWriterForFork(o role.Observation) {
	switch {
	case t.primary.isSameWriter(o):
		t.dropFork(o.Host)
	case t.primary.isSameCluster(o) && o.Timeline >= t.primary.last.Timeline:
		seen := forkFromObservation(o)
		seen.MayStillWrite = o.Timeline == t.primary.last.Timeline
		if known := t.ForkOf(o.Host, o.SystemID); known.StartedMicros == seen.StartedMicros {
			seen.LSN = known.LSN // keep the first position, because each change would be sent to the fleet at once
		}
		t.RecordObservedFork(seen, o.Answered)
	}
}

// checkStandbyForFork compares a standby's answer with the primary's last answer, and records or drops the standby's fork.
func (t *History) checkStandbyForFork(s *standbyState, o role.Observation) {
	if o.LSN == 0 || !t.primary.isSameCluster(o) || o.Host == t.primary.last.Host {
		return
	}
	primary := &t.primary.last
	// A standby that replays a switch to a new WAL file jumps to the end of the old file, which the primary may still be flushing. The
	// primary's insert position is there already, so only a standby beyond the insert position has forked.
	isAhead := replayedLSN(o) > max(primary.LSN, primary.Flushed)
	primaryAnsweredLater := !o.Answered.After(primary.Asked)
	f := t.findFork(o.Host)
	switch {
	case f != nil && o.Answered.Before(f.lastSeenAt):
	case o.Timeline > primary.Timeline, isAhead && primaryAnsweredLater:
		t.RecordObservedFork(forkFromObservation(o), o.Answered)
	case f == nil:
	case !isAhead && f.hasRejoined(o, primary.Flushed):
		t.dropFork(o.Host)
		s.hasRejoined = true
	default:
		f.MayStillWrite = false
	}
}

// hasRejoined reports whether a standby whose WAL had diverged now replays the primary's WAL. The standby must not be ahead of the primary.
// As evidence, it counts how often the standby has caught up with an earlier position of the primary. WAL that the standby has only
// received proves nothing, because the primary sends its WAL to any standby with the right timeline number.
func (f *trackedFork) hasRejoined(o role.Observation, flushed uint64) bool {
	position := replayedLSN(o)
	if position == f.LSN {
		return false
	}
	mayBeRebuilt := o.Started.UnixMicro() != f.StartedMicros
	// Two histories meet at the end of a WAL file whenever both switch to the next file.
	if position == flushed && (mayBeRebuilt || flushed%walPageSize != 0) {
		return true
	}
	if position < f.catchUpTarget {
		return false
	}
	if f.catchUpTarget != 0 {
		f.catchUps++
	}
	f.catchUpTarget = max(flushed, position+1)
	return f.catchUps >= catchUpsToRejoin || mayBeRebuilt && f.catchUps > 0
}

// reviewForksForNewPrimary updates the forks, which are the hosts whose WAL has diverged from the primary's, when the primary changes from
// old to next. old is zero if there was no primary; for the first primary of a process, see RestorePrimaryProgress.
//
// It drops the forks that may be the new primary's own history. In an ordinary failover, a standby can follow the promoted server before
// that server is elected. It records old as forked if next is another server that is not on a later timeline.
func (t *History) reviewForksForNewPrimary(old, next role.Observation) {
	t.forks = slices.DeleteFunc(t.forks, func(f *trackedFork) bool { return f.Host == next.Host || f.SystemID != next.SystemID })
	if old.Host == "" {
		sharesTimeline := t.restoredAsFork.SystemID == next.SystemID && t.restoredAsFork.Timeline == next.Timeline
		isSameServer := t.restoredAsFork.Host == next.Host || t.restoredAsFork.StartedMicros == next.Started.UnixMicro()
		if sharesTimeline && !isSameServer {
			t.RecordObservedFork(t.restoredAsFork, time.Time{})
		}
		return
	}
	t.primaryChangedAt = next.Answered
	var lastInRecovery time.Time
	if s := t.findStandby(next.Host); s != nil {
		lastInRecovery = s.last.Asked
	}
	for _, f := range t.forks {
		if f.firstComparedPrimary == "" {
			f.firstComparedPrimary = old.Host
		}
		f.catchUpTarget = 0
	}
	t.forks = slices.DeleteFunc(t.forks, func(f *trackedFork) bool {
		return f.firstComparedPrimary != next.Host && !lastInRecovery.After(f.firstSeenAt)
	})
	wasWithdrawn := old.SystemID == next.SystemID && old.Timeline >= next.Timeline
	if wasWithdrawn && old.Host != next.Host && !old.SameServer(next) {
		t.RecordObservedFork(forkFromObservation(old), old.Answered)
	}
}

// expireForks drops the forks of hosts that have not been listed for unlistedForkTTL.
func (t *History) expireForks(listed func(role.Host) bool) {
	now := t.primary.last.Asked
	for _, f := range t.forks {
		if f.lastListedAt.IsZero() || listed(f.Host) {
			f.lastListedAt = now
		}
	}
	t.forks = slices.DeleteFunc(t.forks, func(f *trackedFork) bool { return now.Sub(f.lastListedAt) > unlistedForkTTL })
}
