package trail

import (
	"slices"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// A server with WAL of another history gives itself away only while it is ahead of the primary, on a later timeline, or out of
// recovery. Later it looks like a standby that lags. So it is remembered until it has replayed the primary's WAL (decision 0059).

const (
	// maxForks bounds how many servers are remembered.
	maxForks = 64
	// unlistedFor is how long a fork is kept for a host that is not listed. After a start, names and managers take a while to list it.
	unlistedFor = time.Hour
	// lapsWithoutRestart is how often a standby that cannot have been rebuilt must reach the primary's last position. A healthy one
	// needs its lag for each lap. One that follows a slower server needs ever longer, and one that follows a faster server gets ahead.
	lapsWithoutRestart = 20
)

// ForkedHost is a host and what was seen of its fork.
type ForkedHost = known.Fork

// fork is a ForkedHost and its progress towards counting again.
type fork struct {
	ForkedHost
	since   time.Time // when it was first seen on its timeline; zero if an earlier process saw that
	seen    time.Time // when it was last seen; likewise
	listed  time.Time // when its host was last known to be listed
	primary role.Host // the first one that it was compared with
	goal    uint64    // the position that ends the present lap; 0 before the first
	laps    int
}

func (t *Trail) fork(h role.Host) *fork {
	for _, f := range t.forks {
		if f.Host == h {
			return f
		}
	}
	return nil
}

// Forks returns a copy of what is remembered, the oldest first.
func (t *Trail) Forks() (all []ForkedHost) {
	for _, f := range t.forks {
		all = append(all, f.ForkedHost)
	}
	return all
}

// ForkOf returns what is remembered of a host in a cluster, or the zero Fork.
func (t *Trail) ForkOf(h role.Host, systemID uint64) role.Fork {
	if f := t.fork(h); f != nil && f.SystemID == systemID {
		return f.Fork
	}
	return role.Fork{}
}

// SawFork records a fork that this member has seen at a time. The time is zero for a fork from the state file.
func (t *Trail) SawFork(seen ForkedHost, at time.Time) {
	if seen.Position == 0 {
		return
	}
	f := t.fork(seen.Host)
	if f == nil {
		f = &fork{since: at}
		t.forks = append(t.forks, f)
		t.forks = t.forks[max(0, len(t.forks)-maxForks):]
	} else if f.Timeline != seen.Timeline {
		f.since = at
	}
	f.ForkedHost = seen
	f.seen = at
	f.goal = 0
	f.laps = 0
}

// HeardOfFork records a fork that another member has reported at a time, unless this member knows better.
func (t *Trail) HeardOfFork(reported ForkedHost, at time.Time) {
	if t.fork(reported.Host) != nil || reported.Host == t.elected.Host {
		return
	}
	if s := t.standby(reported.Host); s != nil && s.rejoined {
		return // otherwise two members would hand the fork back and forth
	}
	if at.Before(t.replaced.Add(grace)) {
		return // the other member may have compared with the previous primary, and it repeats a report that still holds
	}
	t.SawFork(reported, at)
}

// RecallForks replaces the list of forks by the record's, to which another process may have added or from which it may have removed.
func (t *Trail) RecallForks(forks []ForkedHost) {
	t.forks = slices.DeleteFunc(t.forks, func(f *fork) bool {
		return !slices.ContainsFunc(forks, func(recalled ForkedHost) bool { return recalled.Host == f.Host })
	})
	for _, recalled := range forks {
		if f := t.fork(recalled.Host); f == nil || f.ForkedHost != recalled {
			t.SawFork(recalled, time.Time{})
		}
	}
}

// ForgetWriters takes the operator's word that no other server still writes on the primary's timeline. Their data stays forked.
func (t *Trail) ForgetWriters() {
	t.earlier.StillWrites = false
	for _, f := range t.forks {
		f.StillWrites = false
	}
}

func forkAt(o role.Observation) ForkedHost {
	return ForkedHost{Host: o.Host, SystemID: o.SystemID, Fork: role.Fork{Position: replayed(o), Timeline: o.Timeline, StartedMicros: o.Started.UnixMicro()}}
}

func (t *Trail) dropFork(h role.Host) {
	t.forks = slices.DeleteFunc(t.forks, func(f *fork) bool { return f.Host == h })
}

// inCluster reports whether an answer can be compared with the line.
func (l *line) inCluster(o role.Observation) bool {
	return l.last.Timeline != 0 && o.SystemID == l.last.SystemID
}

// checkWriter takes the answer of a server out of recovery. An old primary on an earlier timeline is not remembered, because
// PostgreSQL itself keeps it from following a later timeline that lacks its WAL.
func (t *Trail) checkWriter(o role.Observation) {
	switch {
	case t.line.wrote(o):
		t.dropFork(o.Host)
	case t.line.inCluster(o) && o.Timeline >= t.line.last.Timeline:
		seen := forkAt(o)
		seen.StillWrites = o.Timeline == t.line.last.Timeline
		if known := t.ForkOf(o.Host, o.SystemID); known.StartedMicros == seen.StartedMicros {
			seen.Position = known.Position // each change would be sent to the fleet at once
		}
		t.SawFork(seen, o.Answered)
	}
}

// checkStandby compares an answer of a standby with the primary's last one.
func (t *Trail) checkStandby(s *standby, o role.Observation) {
	if o.LSN == 0 || !t.line.inCluster(o) || o.Host == t.line.last.Host {
		return
	}
	primary := &t.line.last
	// A standby that replays a switch to a new WAL file jumps to the end of the old one, which the primary may still be flushing.
	// The primary's insert position is there already, so only that position proves a fork.
	isAhead := replayed(o) > max(primary.LSN, primary.Flushed)
	primaryAnsweredLater := !o.Answered.After(primary.Asked)
	f := t.fork(o.Host)
	switch {
	case f != nil && o.Answered.Before(f.seen):
	case o.Timeline > primary.Timeline, isAhead && primaryAnsweredLater:
		t.SawFork(forkAt(o), o.Answered)
	case f == nil:
	case !isAhead && f.hasRejoined(o, primary.Flushed):
		t.dropFork(o.Host)
		s.rejoined = true
	default:
		f.StillWrites = false
	}
}

// hasRejoined counts the progress of a standby that is not ahead, and reports whether it replays the primary's WAL. What it has
// only received proves nothing: the primary sends its WAL to any standby with the right timeline number.
func (f *fork) hasRejoined(o role.Observation, flushed uint64) bool {
	position := replayed(o)
	if position == f.Position {
		return false
	}
	mayBeRebuilt := o.Started.UnixMicro() != f.StartedMicros
	// Two histories meet at the end of a WAL file whenever both switch to the next file.
	if position == flushed && (mayBeRebuilt || flushed%pageSize != 0) {
		return true
	}
	if position < f.goal {
		return false
	}
	if f.goal != 0 {
		f.laps++
	}
	f.goal = max(flushed, position+1)
	return f.laps >= lapsWithoutRestart || mayBeRebuilt && f.laps > 0
}

// reviewForks runs when next takes the place of the primary old, which is zero for the first one. It drops the forks that may be
// next's own history: in an ordinary failover, a standby can follow the promoted server before that is elected.
func (t *Trail) reviewForks(old, next role.Observation) {
	t.forks = slices.DeleteFunc(t.forks, func(f *fork) bool { return f.Host == next.Host || f.SystemID != next.SystemID })
	if old.Host == "" {
		sharesTimeline := t.earlier.SystemID == next.SystemID && t.earlier.Timeline == next.Timeline
		isSameServer := t.earlier.Host == next.Host || t.earlier.StartedMicros == next.Started.UnixMicro()
		if sharesTimeline && !isSameServer {
			t.SawFork(t.earlier, time.Time{})
		}
		return
	}
	t.replaced = next.Answered
	var lastInRecovery time.Time
	if s := t.standby(next.Host); s != nil {
		lastInRecovery = s.last.Asked
	}
	for _, f := range t.forks {
		if f.primary == "" {
			f.primary = old.Host
		}
		f.goal = 0
	}
	t.forks = slices.DeleteFunc(t.forks, func(f *fork) bool { return f.primary != next.Host && !lastInRecovery.After(f.since) })
	wasWithdrawn := old.SystemID == next.SystemID && old.Timeline >= next.Timeline
	if wasWithdrawn && old.Host != next.Host && !old.SameServer(next) {
		t.SawFork(forkAt(old), old.Answered)
	}
}

// expireForks drops the forks of hosts that have not been listed for long.
func (t *Trail) expireForks(listed func(role.Host) bool) {
	now := t.line.last.Asked
	for _, f := range t.forks {
		if f.listed.IsZero() || listed(f.Host) {
			f.listed = now
		}
	}
	t.forks = slices.DeleteFunc(t.forks, func(f *fork) bool { return now.Sub(f.listed) > unlistedFor })
}
