package permits

import (
	"slices"
)

// Quick connections are those of quick_pool_size. They come on top of the pool's size, and count under the shared limits only. A lane waits
// for one with a second LaneAccount, its quickWaiter, because its first account is waiting for an ordinary connection meanwhile.

// AcquireQuick takes a permit for a quick connection (one of quick_pool_size, on top of the pool's size), and reports whether there was
// one. If there was none, the lane may get OnPermitOffered until it calls StopWaitingForQuick. The parameter hasWaited says that the client
// has waited for priority.SlowThreshold. By then, a blocked transaction of the same kind would have been noticed.
func (s *LaneAccount) AcquireQuick(hasWaited bool) bool {
	s.ledger.lock()
	defer s.ledger.unlock()
	extra, a := s.quickWaiter, s.account
	if extra.isOffered {
		extra.isOffered = false
		return true
	}
	if whole := a.wholePoolLimit(); whole.quickConns > a.quickConns && whole.quickConns >= a.quickPoolSize {
		extra.dequeue() // The pool's other accounts have the rest of quick_pool_size.
		return false
	}
	extra.request.HasWaitedLong = hasWaited
	full := extra.fullLimit()
	// Other pools close a connection for this request only if the pool's own connections cannot be lent to its quick clients.
	standsStill := s.ledger.now.Sub(a.lastProgressAt) >= PoolStuckAfter
	switch {
	case full == nil:
		extra.takePermit()
	case hasWaited && standsStill && full.headroom() > 0:
		extra.waitAt(full)
	default:
		extra.dequeue()
	}
	return full == nil
}

// StopWaitingForQuick withdraws the request of a lane that needs no further quick connection. It passes on a permit that was offered.
func (s *LaneAccount) StopWaitingForQuick() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.quickWaiter.dequeue()
	s.quickWaiter.declineOffer()
}

// ReleaseQuick gives back the permit of a quick connection.
func (s *LaneAccount) ReleaseQuick() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.addQuickConns(-1)
	offerFreeSlots(s.account.sharedLimits()...)
}

func (a *poolAccount) addQuickConns(n int) {
	a.quickConns += n
	a.wholePoolLimit().quickConns += n
	for _, l := range a.sharedLimits() {
		l.used += n
		l.quickConns += n
	}
}

// hasRoomForQuick reports whether the limit has a slot for a quick connection (one of quick_pool_size). It gives away the last slot only if
// the pool has no quick connection yet or the client has waited long, because a quick connection that gets blocked cannot be closed for
// another pool.
func (l *limit) hasRoomForQuick(s *LaneAccount) bool {
	free := l.slotsFor(s) - l.used - l.reservedSlots
	isNeeded := s.account.quickConns == 0 || s.request.HasWaitedLong
	mayTakeLast := isNeeded && l.headroom() > 0
	return free > 1 || free == 1 && mayTakeLast
}

// MustCloseQuickConn reports whether a limit that the pool shares with others needs the slot of a quick connection (one of
// quick_pool_size). The lane must then close the connection as soon as no client holds it.
func (s *LaneAccount) MustCloseQuickConn(c IdleConn) bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return slices.ContainsFunc(s.account.sharedLimits(), func(l *limit) bool { return l.needsSlotOfQuickConn(s.account, c) })
}

func (l *limit) needsSlotOfQuickConn(of *poolAccount, c IdleConn) bool {
	switch {
	case l.size == NoLimit:
		return false
	case l.used > l.slotsWithRetained():
		return true
	case len(l.queue) == 0:
		return false
	case l.headroom() == 0, c.IdleFor >= UnusedAfter:
		return true
	}
	wantsHeadroom := func(s *LaneAccount) bool {
		isOwnExtra := s.isQuickWaiter && s.account == of
		return s.mayUseHeadroom() && !isOwnExtra
	}
	hasHadTurn := c.IdleFor >= BusyClientGap || c.Age >= shortestTimeSlice
	isWanted := l.quickConns > l.headroom() || slices.ContainsFunc(l.queue, wantsHeadroom)
	return hasHadTurn && isWanted
}
