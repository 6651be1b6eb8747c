package pool

import "fencepost/internal/monotime"

// A quick connection is a backend of quick_pool_size, which comes on top of the pool's size. The lane decides when it is opened and which
// waiter gets it. While it is idle it is not in Machine.idle, so no client gets it merely by waiting. In all other respects it is treated
// like any backend.

// WaiterPicker lets the lane serve another waiter before the oldest.
type WaiterPicker interface {
	// PickWaiter returns the waiter for a backend that has become free, or nil to leave the choice to the machine. It must not step the
	// machine.
	PickWaiter(now monotime.Time, s *Slot) *Waiter
}

// IsQuickConn reports whether the backend is a quick connection: one of the quick_pool_size extra connections for quick transactions.
func (s *Slot) IsQuickConn() bool { return s.isExtra }

// IdleRegularConnCount is the number of idle backends, not counting the extra connections of quick_pool_size, which only some waiters may have.
func (m *Machine) IdleRegularConnCount() int { return len(m.idle) }

// QuickConnCount is the number of quick connections, whatever their state.
func (m *Machine) QuickConnCount() int { return m.extras }

// IdleQuickConn returns a quick connection that is idle, or nil.
func (m *Machine) IdleQuickConn() *Slot {
	for i := len(m.slots) - 1; i >= 0 && m.extras > 0; i-- {
		if s := m.slots[i]; s.isExtra && s.state == Idle {
			return s
		}
	}
	return nil
}

// NewestWaiter is the last waiter of the queue, or nil.
func (m *Machine) NewestWaiter() *Waiter { return m.waiters.last }

func (m *Machine) openQuickConn(now monotime.Time) {
	m.permits++
	m.extras++
	m.openSlot(now).isExtra = true
}

func (m *Machine) grantQuickConn(now monotime.Time, s *Slot, w *Waiter) {
	isAvailable := m.mine(s) && s.isExtra && s.state == Idle
	if !isAvailable || !w.queued {
		m.bug()
		return
	}
	m.waiters.remove(w)
	m.grant(now, s, w)
}

// idleQuickConn keeps a connection of quick_pool_size idle for the next client with a quick transaction. It then opens further connections
// if necessary, because the machine may have counted on this one for another waiter while it was being opened.
func (m *Machine) idleQuickConn(now monotime.Time, s *Slot) {
	if m.draining {
		m.close(now, s, WhyDrained)
		return
	}
	m.enter(s, Idle, now)
	m.dial(now)
}

// expireQuickConns closes the idle quick connections that have reached their lifetime or idle timeout.
func (m *Machine) expireQuickConns(now monotime.Time) {
	for i := 0; i < len(m.slots) && m.extras > 0; i++ {
		switch s := m.slots[i]; {
		case !s.isExtra || s.state != Idle:
		case m.tooOld(now, s):
			m.close(now, s, WhyLifetime)
		case m.cfg.IdleTimeout > 0 && now.Sub(s.since) >= m.cfg.IdleTimeout:
			m.close(now, s, WhyIdle)
		}
	}
}
