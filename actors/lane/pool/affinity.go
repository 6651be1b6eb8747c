package pool

import (
	"unique"

	"fencepost/internal/mono"
)

// Settings stand for those of a session. They are only compared.
type Settings [2]unique.Handle[string]

// MaxOvertaken is how many later waiters may be served before one. It also bounds how far down the queue a backend looks.
const MaxOvertaken = 16

// nextFor takes the waiter for a backend that has come back: the first whose settings it has, or else the first of all. To give a backend
// other settings costs its server more than a short query does.
func nextFor(m *Machine, now mono.Time, s *Slot) *Waiter {
	if m.Order != nil {
		if w := m.Order.Next(now, s); w != nil {
			m.waiters.remove(w)
			return w
		}
	}
	first := m.waiters.first
	if first.Settings == s.settings || m.cfg.Sessions {
		return m.waiters.pop()
	}
	for w, passed := first, 0; w != nil && passed <= MaxOvertaken; w, passed = w.next, passed+1 {
		if w.Settings == s.settings && s.settings != (Settings{}) {
			for ; first != w; first = first.next {
				first.overtaken++
			}
			m.waiters.remove(w)
			return w
		}
		if w.overtaken >= MaxOvertaken {
			break
		}
	}
	return m.waiters.pop()
}
