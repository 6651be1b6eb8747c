package pool

import (
	"unique"

	"fencepost/internal/monotime"
)

// SettingsKey identifies the settings of a session. Keys are only compared for equality.
type SettingsKey [2]unique.Handle[string]

// MaxTimesOvertaken is how many later waiters may be served before a given waiter because of their settings. It also bounds how far down
// the queue takeNextWaiter searches.
const MaxTimesOvertaken = 16

// takeNextWaiter dequeues the waiter for a backend that has become free. Machine.Order may pick one. Otherwise it is the first waiter whose
// settings the backend already has, within the bounds of MaxTimesOvertaken, or else the first of all. Changing a backend's settings costs
// the server more than a short query does. In session mode, the settings are ignored.
func takeNextWaiter(m *Machine, now monotime.Time, s *Slot) *Waiter {
	if m.Order != nil {
		if w := m.Order.PickWaiter(now, s); w != nil {
			m.waiters.remove(w)
			return w
		}
	}
	first := m.waiters.first
	if s.suits(first) || m.cfg.Sessions {
		return m.waiters.pop()
	}
	for w, passed := first, 0; w != nil && passed <= MaxTimesOvertaken; w, passed = w.next, passed+1 {
		if s.suits(w) && s.settings != (SettingsKey{}) {
			for ; first != w; first = first.next {
				first.overtaken++
			}
			m.waiters.remove(w)
			return w
		}
		if w.overtaken >= MaxTimesOvertaken {
			break
		}
	}
	return m.waiters.pop()
}

func (s *Slot) suits(w *Waiter) bool { return w.Settings == s.settings && w.WantsSpared == s.isSpared }
