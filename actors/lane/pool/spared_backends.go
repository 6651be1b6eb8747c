package pool

// Some clients need a backend on which no other client has created a certain custom setting, and have any other backend closed. To save
// those logins, the pool keeps the two kinds of clients apart as far as it can without a wait. A backend is spared if its last waiter had
// WantsSpared.

// idleIndexFor returns the index of the idle backend that a waiter gets: the one that it prefers or else the newest, if possible of its kind.
func (m *Machine) idleIndexFor(w *Waiter) int {
	newest := -1
	for i := len(m.idle) - 1; i >= 0; i-- {
		switch s := m.idle[i]; {
		case s.isSpared != w.WantsSpared:
		case w.Prefers == 0, s.ID == w.Prefers:
			return i
		case newest < 0:
			newest = i
		}
	}
	if newest < 0 {
		return len(m.idle) - 1
	}
	return newest
}

// noteKindOfWaiter is called when s is granted to w. If the two kinds of clients have to share a backend, the pool wants another one.
func (m *Machine) noteKindOfWaiter(s *Slot, w *Waiter) {
	wasUsed := s.settings != SettingsKey{}
	if wasUsed && s.isSpared != w.WantsSpared && len(m.slots) < m.cfg.PoolSize {
		m.lacksSpared = true
	}
	s.isSpared = w.WantsSpared
}
