package pool

import (
	"time"

	"fencepost/internal/monotime"
)

// wanted is how many backends should be opened now.
func (m *Machine) wanted(now monotime.Time) int {
	if m.paused || m.cfg.NoHost || !m.attempts.due(now) {
		return 0
	}
	n := 0
	if w := m.waiters.n - m.counts[Dialling] - len(m.idle) - m.dueBackFromLoan(now); w > 0 {
		n = w
	}
	keep := m.warm
	if !m.draining {
		keep = max(keep, m.cfg.MinSize-m.Elsewhere.Size)
	}
	if m.lacksSpared && !m.draining {
		keep = max(keep, len(m.slots)-m.counts[Closing]+1)
	}
	if k := keep - (len(m.slots) - m.counts[Closing]); k > n && now >= m.attempts.nextSpare {
		n = k
	}
	if room := m.cfg.Concurrency - m.counts[Dialling]; n > room {
		n = room
	}
	// One probe at a time while the server refuses, or nothing comes of what it accepts.
	if m.attempts.doubtful() && n > 1-m.counts[Dialling] {
		n = 1 - m.counts[Dialling]
	}
	return max(n, 0)
}

// dial opens backends as far as permits go, asks for the permits that are missing, and returns those it cannot use.
func (m *Machine) dial(now monotime.Time) {
	n := m.wanted(now)
	spare := m.permits - len(m.slots)
	for ; n > 0 && spare > 0; n, spare = n-1, spare-1 {
		m.openSlot(now)
	}
	for ; spare > 0; spare-- {
		m.permits--
		m.emit(Effect{Kind: ReturnPermit})
	}
	if n > 0 {
		m.emit(Effect{Kind: WantPermits, N: n})
	}
}

func (m *Machine) openSlot(now monotime.Time) *Slot {
	m.seq++
	s := &Slot{state: Dialling, since: now, index: len(m.slots), lifeShare: m.seq*61%201 - 100, isSpared: m.lacksSpared}
	m.lacksSpared = false
	m.slots = append(m.slots, s)
	m.counts[Dialling]++
	m.emit(Effect{Kind: Dial, Slot: s})
	return s
}

func (m *Machine) dialFailed(now monotime.Time, s *Slot, a Answer) {
	if !m.mine(s) {
		return
	}
	if s.state == Closing { // it was aborted: says nothing about the server
		m.forget(s)
		m.dial(now)
		return
	}
	if s.state != Dialling {
		m.bug()
		return
	}
	switch {
	case a == NotAsked:
		m.attempts.withheld(now, m.cfg.RetryMax, m.waiters.n > 0)
	case !s.isExtra: // No client may get an error for a connection that it did not need.
		m.attempts.failed(now, m.cfg.RetryMax, a)
	}
	m.forget(s)
	m.dial(now)
	m.turnAway(now)
}

// tick refuses waiters whose time is over, closes backends that were idle or alive too long, and retries connects.
func (m *Machine) tick(now monotime.Time) {
	m.lacksSpared = false // The pool gives up on a backend for which it has got no permit.
	for w := m.waiters.first; w != nil; {
		next := w.next
		if w.Deadline != 0 && now >= w.Deadline {
			m.waiters.remove(w)
			m.emit(Effect{Kind: Refuse, Waiter: w})
		}
		w = next
	}
	for i := 0; i < len(m.idle); {
		s := m.idle[i]
		switch {
		case m.tooOld(now, s):
			m.lastLife = now
			m.close(now, s, WhyLifetime)
		case m.cfg.IdleTimeout > 0 && len(m.slots)-m.counts[Closing] > max(m.cfg.MinSize-m.Elsewhere.Size, m.warm) &&
			now.Sub(s.since) >= jitter(m.cfg.IdleTimeout, s.lifeShare):
			m.close(now, s, WhyIdle)
		default:
			i++
		}
	}
	m.expireQuickConns(now)
	m.dial(now)
	m.turnAway(now)
}

// tooOld applies the lifetime.
func (m *Machine) tooOld(now monotime.Time, s *Slot) bool {
	isYoung := now.Sub(s.opened) < m.cfg.Lifetime>>1 // whatever its jitter
	return !isYoung && m.isDueForClose(now, s)
}

// isDueForClose keeps closes for age at least Lifetime/PoolSize apart, as PgBouncer does, so that backends opened in one burst do not
// all end in one.
func (m *Machine) isDueForClose(now monotime.Time, s *Slot) bool {
	if m.cfg.Lifetime <= 0 || now.Sub(s.opened) < jitter(m.cfg.Lifetime, s.lifeShare) {
		return false
	}
	return m.cfg.PoolSize <= 0 || now.Sub(m.lastLife) >= m.cfg.Lifetime/time.Duration(m.cfg.PoolSize)
}

// jitter spreads d by up to -10 %: limits are never exceeded by it.
func jitter(d time.Duration, share int64) time.Duration {
	return d - d/2000*time.Duration(share+100)
}

func (m *Machine) configure(now monotime.Time, cfg Config) {
	if cfg.Concurrency < 1 {
		cfg.Concurrency = 1
	}
	m.cfg = cfg
	m.serve(now)
}
