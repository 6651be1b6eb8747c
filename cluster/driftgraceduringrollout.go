package cluster

import (
	"slices"
	"time"
)

// This file distinguishes a difference in settings that a rolling restart is removing from a difference that persists.

const (
	// memberReplacementTime is the time that a rollout is allowed from the end of one member's shutdown to the beginning of the next
	// member's. In between, the first member's successor starts and becomes ready.
	memberReplacementTime = time.Minute
	// maxRolloutShutdownTime bounds how long one member's shutdown counts as part of a rollout. Without a drain_timeout, a shutdown may
	// never end.
	maxRolloutShutdownTime = 10 * time.Minute
)

// extendRolloutGrace extends the time for which each difference between the members' settings counts as part of a rolling restart
// (RollsUntil). It does so while members that arrived before the difference are being replaced. Members that arrived later do not count.
// Otherwise an autoscaler, or a new pod that is restarted in a loop, would hide a stuck rollout for ever.
func (f *fleet) extendRolloutGrace(now time.Time) {
	f.differences = slices.Clone(f.differences) // Descriptions that were handed out share the old slice.
	for _, m := range f.roster.byName {
		until := m.lastSeenStopping(now).Add(memberReplacementTime)
		if until.Before(now) {
			continue
		}
		for i := range f.differences {
			d := &f.differences[i]
			isOlder := !m.arrived.After(d.Since)
			if isOlder && until.After(d.RollsUntil) {
				d.RollsUntil = until
			}
		}
	}
}

// lastSeenStopping returns when the member left, or the current time if it is alive and has been draining for less than
// maxRolloutShutdownTime. In every other case, including a crash, it returns zero.
func (m *member) lastSeenStopping(now time.Time) time.Time {
	switch {
	case m.state == Left:
		return m.since
	case m.state == Alive && m.Draining && now.Sub(m.drainBegan) < maxRolloutShutdownTime:
		return now
	}
	return time.Time{}
}

// setMeta stores the metadata that the member has announced, and notes when it began to drain.
func (m *member) setMeta(now time.Time, announced meta) {
	if announced.Draining && !m.Draining {
		m.drainBegan = now
	}
	m.meta = announced
}
