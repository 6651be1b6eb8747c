package pool

import "fencepost/internal/mono"

// An extra backend is one of quick_pool_size. The lane decides when it is opened and who gets it. While it is idle it is not among
// Machine.idle, so nobody gets it by waiting. In all else it lives and ends as other backends do.

// Order lets the lane serve another waiter before the oldest.
type Order interface {
	// Next returns the waiter for a backend that has come to rest, or nil for the usual one. It must not step the machine.
	Next(now mono.Time, s *Slot) *Waiter
}

// IsExtra reports whether the backend is one of quick_pool_size.
func (s *Slot) IsExtra() bool { return s.isExtra }

// Free is the number of idle backends that any waiter may have.
func (m *Machine) Free() int { return len(m.idle) }

// Extras is the number of extra backends, whatever their state.
func (m *Machine) Extras() int { return m.extras }

// IdleExtra returns an extra backend that is idle, or nil.
func (m *Machine) IdleExtra() *Slot {
	for i := len(m.slots) - 1; i >= 0 && m.extras > 0; i-- {
		if s := m.slots[i]; s.isExtra && s.state == Idle {
			return s
		}
	}
	return nil
}

// Newest is the last waiter of the queue, or nil.
func (m *Machine) Newest() *Waiter { return m.waiters.last }

func (m *Machine) openExtra(now mono.Time) {
	m.permits++
	m.extras++
	m.openSlot(now).isExtra = true
}

func (m *Machine) grantExtra(now mono.Time, s *Slot, w *Waiter) {
	isAvailable := m.mine(s) && s.isExtra && s.state == Idle
	if !isAvailable || !w.queued {
		m.bug()
		return
	}
	m.waiters.remove(w)
	m.grant(now, s, w)
}

// restExtra keeps an extra backend for the next quick client. It may have been counted on for another waiter while it was being opened.
func (m *Machine) restExtra(now mono.Time, s *Slot) {
	if m.draining {
		m.close(now, s, WhyDrained)
		return
	}
	m.enter(s, Idle, now)
	m.dial(now)
}

// expireExtras applies the lifetime and the idle timeout.
func (m *Machine) expireExtras(now mono.Time) {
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
