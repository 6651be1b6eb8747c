package cluster

import (
	"slices"
	"time"
)

// This file tells a difference in settings that a rolling restart is removing from one that stays.

const (
	// replacementTakes is the time from the end of one member's shutdown to the beginning of the next one's. In between, its successor
	// starts and proves ready.
	replacementTakes = time.Minute
	// longestShutdown bounds how long one shutdown excuses a difference. Without a drain_timeout it may never end.
	longestShutdown = 10 * time.Minute
)

// noteRollout keeps a difference from settling while members that are older than it are being replaced. Younger ones do not count.
// Otherwise an autoscaler, or a new pod that is restarted in a loop, would hide a stuck rollout for ever.
func (f *fleet) noteRollout(now time.Time) {
	f.differences = slices.Clone(f.differences) // Descriptions share the earlier ones.
	for _, m := range f.roster.byName {
		until := m.lastSeenStopping(now).Add(replacementTakes)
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

// lastSeenStopping is the latest time at which the member's shutdown counts as under way. It is zero if there was none.
func (m *member) lastSeenStopping(now time.Time) time.Time {
	switch {
	case m.state == Left:
		return m.since
	case m.state == Alive && m.Draining && now.Sub(m.drainBegan) < longestShutdown:
		return now
	}
	return time.Time{}
}

// setMeta takes in what the member says of itself.
func (m *member) setMeta(now time.Time, said meta) {
	if said.Draining && !m.Draining {
		m.drainBegan = now
	}
	m.meta = said
}
