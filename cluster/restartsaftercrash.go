package cluster

import (
	"slices"
	"time"
)

// MemberCrash is a run (process) of a member that ended without saying goodbye, and was followed by a new run with the same name.
type MemberCrash struct {
	Member, Address string
	Restarted       time.Time
}

// memberRestart records that a new process has joined under the member name of an earlier process, previousRun. Whether previousRun crashed
// is known only later, because the two processes can overlap.
type memberRestart struct {
	previousRun *member
	at          time.Time
}

// recordRestart notes a restart for each known process that has the given member name and no successor yet. Call it before the new process
// is added to the roster.
func (r *roster) recordRestart(now time.Time, name string) {
	for _, m := range r.byName {
		if m.Member == name && !m.hasSuccessor {
			m.hasSuccessor = true
			r.restarts = append(r.restarts, memberRestart{m, now})
		}
	}
	r.restarts = slices.Delete(r.restarts, 0, max(0, len(r.restarts)-maxGone))
}

// crashes returns the restarts of members whose previous process died, the oldest first. A process that was draining had been asked to
// stop, so it does not count.
func (r *roster) crashes() (all []MemberCrash) {
	for _, s := range r.restarts {
		if m := s.previousRun; m.state == Dead && !m.Draining {
			all = append(all, MemberCrash{Member: m.Member, Address: m.node.addr.String(), Restarted: s.at})
		}
	}
	return all
}

// wasSilentlyReplaced reports whether the process m, which memberlist considers alive, has lost its address to a newer process without
// announcing that it leaves. A draining process does not count, because after a takeover the earlier process drains while it still serves
// clients.
func (r *roster) wasSilentlyReplaced(m *member) bool {
	return !m.farewell && !m.Draining && !r.isPresent(m)
}

// recentAbsenceWindow is how long a member's falling silent counts as a recent absence.
const recentAbsenceWindow = 2 * time.Minute

func (m *member) recentAbsences(now time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(m.absences), func(at time.Time) bool { return now.Sub(at) >= recentAbsenceWindow })
}
