package pool

import "fencepost/internal/monotime"

// Checkout is Step(Checkout{w}) without the allocation of the event: it runs once a transaction.
func (m *Machine) Checkout(now monotime.Time, w *Waiter) []Effect {
	m.effects = m.effects[:0]
	m.checkout(now, w)
	return m.effects
}

// Checkin is Step(Checkin{s, c}) without the allocation of the event: it runs once a transaction.
func (m *Machine) Checkin(now monotime.Time, s *Slot, c Condition) []Effect {
	m.effects = m.effects[:0]
	m.checkin(now, s, c)
	return m.effects
}

// Step feeds one event to the machine and returns what is to be done, in order. The slice is valid until the next Step.
func (m *Machine) Step(now monotime.Time, ev Event) []Effect {
	m.effects = m.effects[:0]
	switch e := ev.(type) {
	case Checkout:
		m.checkout(now, e.Waiter)
	case Warm:
		m.warm = e.N
		m.attempts.nextSpare = 0
		m.dial(now)
	case Rejoin:
		m.rejoin(now, e.Waiter)
	case Kick:
		m.attempts = attempts{setbacks: m.attempts.setbacks}
		m.dial(now)
	case Abort:
		m.abort(now)
	case Abandon:
		if e.Waiter.queued {
			m.waiters.remove(e.Waiter)
		}
	case Checkin:
		m.checkin(now, e.Slot, e.Condition)
	case Return:
		m.endLoan(now, e.Slot, e.Condition)
	case Opened:
		m.opened(now, e.Slot)
	case DialFailed:
		m.dialFailed(now, e.Slot, e.Answer)
	case Cleaned:
		m.cleaned(now, e.Slot)
	case Lost:
		m.lost(now, e.Slot)
	case Permits:
		m.permits += e.N
		m.dial(now)
	case Tick:
		m.tick(now)
	case Configure:
		m.configure(now, e.Config)
	case Pause:
		m.paused = true
		m.closeIdle(now, WhyPaused)
	case Resume:
		m.paused = false
		m.serve(now)
	case Reconnect:
		m.reconnect(now)
	case Drain:
		m.draining = true
		m.closeIdle(now, WhyDrained)
	case GiveUp:
		m.freePermit(now)
	case Retire:
		m.retire(now, e.Slot, max(e.Why, WhyRetired))
	case Left:
		left(m, e.Slot)
	case Arrived:
		arrived(m, now, e.Slot)
	case OpenExtra:
		m.openQuickConn(now)
	case GrantExtra:
		m.grantQuickConn(now, e.Slot, e.Waiter)
	case LoggedIn:
		m.attempts.refused = 0
	case Setback:
		m.attempts.setback(now, m.cfg.RetryMax)
	default:
		m.bug()
	}
	return m.effects
}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

// bug reports an event that cannot happen; nothing is granted on it.
func (m *Machine) bug() {
	m.emit(Effect{Kind: Bug})
}

func (m *Machine) checkout(now monotime.Time, w *Waiter) {
	if w.queued {
		m.bug()
		return
	}
	w.overtaken = 0
	if len(m.idle) == 0 || m.waiters.n > 0 || m.paused {
		m.waiters.push(w)
		m.serve(now)
		return
	}
	m.grant(now, m.popIdle(w), w)
	if !m.isSettled() {
		m.serve(now)
	}
}

// serve grants idle backends to waiters in order and opens what is missing.
func (m *Machine) serve(now monotime.Time) {
	for m.waiters.n > 0 && len(m.idle) > 0 && !m.paused {
		w := m.waiters.pop()
		m.grant(now, m.popIdle(w), w)
	}
	if !m.isSettled() {
		m.dial(now)
		m.turnAway(now)
	}
}

// isSettled reports whether nobody waits, and there is neither a backend to open nor a permit to return.
func (m *Machine) isSettled() bool {
	hasEnough := !m.lacksSpared && len(m.slots)-m.counts[Closing] >= max(m.warm, m.cfg.MinSize)
	return m.waiters.n == 0 && m.permits == len(m.slots) && hasEnough
}

func (m *Machine) popIdle(w *Waiter) *Slot {
	if m.cfg.RoundRobin {
		s := m.idle[0]
		m.idle = append(m.idle[:0], m.idle[1:]...)
		return s
	}
	i := m.idleIndexFor(w)
	s := m.idle[i]
	m.idle = append(m.idle[:i], m.idle[i+1:]...)
	return s
}

func (m *Machine) grant(now monotime.Time, s *Slot, w *Waiter) {
	m.noteKindOfWaiter(s, w)
	s.settings = w.Settings
	m.enter(s, Leased, now)
	m.emit(Effect{Kind: Grant, Slot: s, Waiter: w})
}

func (m *Machine) checkin(now monotime.Time, s *Slot, c Condition) {
	if !m.mine(s) || s.state == Closing {
		return
	}
	if s.state != Leased {
		m.bug()
		return
	}
	switch {
	case c == Broken:
		m.close(now, s, WhyBroken)
	case c == Dirty:
		m.enter(s, Cleaning, now)
		m.emit(Effect{Kind: Scrub, Slot: s})
	default:
		m.rest(now, s)
	}
	if c != Broken && m.attempts.setbacks > 0 { // it was of use: connects need not go one at a time any more
		m.attempts.setbacks = 0
		m.dial(now)
	}
}

func (m *Machine) rejoin(now monotime.Time, w *Waiter) {
	if w.queued {
		m.bug()
		return
	}
	m.waiters.insert(w)
	m.serve(now)
}

func (m *Machine) abort(now monotime.Time) {
	for _, s := range m.slots {
		if s.state == Dialling {
			m.close(now, s, WhyRetired)
		}
	}
	m.dial(now)
}

// rest takes back a clean backend: to the next waiter, to the idle ones, or closed if it is due.
func (m *Machine) rest(now monotime.Time, s *Slot) {
	switch {
	case s.retire != 0:
		m.close(now, s, s.retire)
	case m.draining && m.waiters.n == 0:
		m.close(now, s, WhyDrained)
	case m.paused:
		m.close(now, s, WhyPaused)
	case m.tooOld(now, s):
		m.lastLife = now
		m.close(now, s, WhyLifetime)
		m.dial(now)
	case s.isExtra:
		m.idleQuickConn(now, s)
	case m.waiters.n > 0 && len(m.idle) == 0:
		m.grant(now, s, takeNextWaiter(m, now, s))
	default:
		m.enter(s, Idle, now)
		m.idle = append(m.idle, s)
		if !m.isSettled() {
			m.serve(now)
		}
	}
}

func (m *Machine) opened(now monotime.Time, s *Slot) {
	if !m.mine(s) || s.state == Closing {
		return
	}
	if s.state != Dialling {
		m.bug()
		return
	}
	m.attempts.succeeded()
	s.opened = now
	m.rest(now, s)
	if s.state != Idle { // else rest has looked at who waits
		m.dial(now)
	}
}

func (m *Machine) cleaned(now monotime.Time, s *Slot) {
	switch {
	case !m.mine(s) || s.state == Closing:
	case s.state != Cleaning:
		m.bug()
	default:
		m.rest(now, s)
	}
}

// close asks for a backend's end; the slot is kept, and counted, until Lost says that it is gone.
func (m *Machine) close(now monotime.Time, s *Slot, why Why) {
	if s.state == Idle {
		m.dropIdle(s)
	}
	m.enter(s, Closing, now)
	m.emit(Effect{Kind: Close, Slot: s, Why: why})
}

func (m *Machine) lost(now monotime.Time, s *Slot) {
	if !m.mine(s) {
		return
	}
	if s.state == Idle {
		m.dropIdle(s)
	}
	m.forget(s)
	m.dial(now)
}

func left(m *Machine, s *Slot) {
	if !m.mine(s) || s.state != Idle && s.state != Leased {
		m.bug()
		return
	}
	m.dropIdle(s)
	m.remove(s)
}

func arrived(m *Machine, now monotime.Time, s *Slot) {
	if m.mine(s) {
		m.bug()
		return
	}
	s.state, s.index = Leased, len(m.slots)
	m.slots = append(m.slots, s)
	m.counts[Leased]++
	m.permits++
	if s.isExtra {
		m.extras++
	}
	m.rest(now, s)
}

// forget removes the slot and gives its permit back.
func (m *Machine) forget(s *Slot) {
	m.remove(s)
	if s.isExtra {
		m.emit(Effect{Kind: ReturnExtra})
		return
	}
	m.emit(Effect{Kind: ReturnPermit})
}

func (m *Machine) remove(s *Slot) {
	if s.retire != 0 {
		m.retiring--
	}
	if s.isExtra {
		m.extras--
	}
	if s == m.loan.slot {
		m.loan = internalLoan{}
	}
	m.counts[s.state]--
	s.state = 0
	last := len(m.slots) - 1
	m.slots[s.index] = m.slots[last]
	m.slots[s.index].index = s.index
	m.slots[last] = nil
	m.slots = m.slots[:last]
	m.permits--
}

func (m *Machine) dropIdle(s *Slot) {
	for i, x := range m.idle {
		if x == s {
			m.idle = append(m.idle[:i], m.idle[i+1:]...)
			return
		}
	}
}

func (m *Machine) closeIdle(now monotime.Time, why Why) {
	for len(m.idle) > 0 {
		m.close(now, m.idle[0], why)
	}
	for s := m.IdleQuickConn(); s != nil; s = m.IdleQuickConn() {
		m.close(now, s, why)
	}
}

// reconnect retires every backend: idle ones are closed now, the others when they come to rest.
func (m *Machine) reconnect(now monotime.Time) {
	m.closeIdle(now, WhyRetired)
	for _, s := range m.slots {
		if s.state != Closing {
			markRetiring(m, s, WhyRetired)
		}
	}
	m.dial(now)
}

// retire is reconnect for one backend.
func (m *Machine) retire(now monotime.Time, s *Slot, why Why) {
	switch {
	case !m.mine(s) || s.state == Closing:
	case s.state == Idle:
		m.close(now, s, why)
		m.dial(now)
	default:
		markRetiring(m, s, why)
	}
}

func markRetiring(m *Machine, s *Slot, why Why) {
	if s.retire == 0 {
		m.retiring++
	}
	s.retire = why
}

// freePermit closes the backend idle longest.
func (m *Machine) freePermit(now monotime.Time) {
	if len(m.idle) > 0 && m.waiters.n == 0 {
		m.close(now, m.idle[0], WhyYielded)
	}
}
