package cluster

import (
	"slices"
	"time"
)

// Crash is a run of a member that has ended without a farewell, and that a run of the same name has followed.
type Crash struct {
	Member, Address string
	Restarted       time.Time
}

// restart is the arrival of a run's successor. How the run has ended shows only later, because the two can overlap.
type restart struct {
	earlier *member
	at      time.Time
}

// noteRestart is called before a new run of this name is added.
func (r *roster) noteRestart(now time.Time, name string) {
	for _, m := range r.byName {
		if m.Member == name && !m.hasSuccessor {
			m.hasSuccessor = true
			r.restarts = append(r.restarts, restart{m, now})
		}
	}
	r.restarts = slices.Delete(r.restarts, 0, max(0, len(r.restarts)-maxGone))
}

// crashes returns the oldest first. A run that was draining had been told to end, so it does not count.
func (r *roster) crashes() (all []Crash) {
	for _, s := range r.restarts {
		if m := s.earlier; m.state == Dead && !m.Draining {
			all = append(all, Crash{Member: m.Member, Address: m.node.addr.String(), Restarted: s.at})
		}
	}
	return all
}

// hasEndedUnnoticed reports whether a run that memberlist takes for alive has lost its address to a successor.
// After a takeover the earlier run still serves clients, but it is draining then.
func (r *roster) hasEndedUnnoticed(m *member) bool {
	return !m.farewell && !m.Draining && !r.isPresent(m)
}

// absenceCounts is for how long it is held against a member that it has fallen silent.
const absenceCounts = 2 * time.Minute

func (m *member) recentAbsences(now time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(m.absences), func(at time.Time) bool { return now.Sub(at) >= absenceCounts })
}
