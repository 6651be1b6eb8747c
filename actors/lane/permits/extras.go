package permits

import (
	"slices"
)

// The connections of quick_pool_size are extra: they count under the shared limits only. A lane waits for one on a second seat, because its
// first seat waits for an ordinary connection meanwhile.

// AcquireExtra takes a permit for an extra connection, and reports whether there was one. Otherwise the lane may get an Offer, until
// ForgoExtra. hasWaited says that the client has waited so long that no transaction of its kind can be blocked unnoticed.
func (s *Seat) AcquireExtra(hasWaited bool) bool {
	s.ledger.lock()
	defer s.ledger.unlock()
	extra, a := s.extra, s.account
	if extra.isOffered {
		extra.isOffered = false
		return true
	}
	extra.want.HasWaitedLong = hasWaited
	full := extra.fullLimit()
	// Other pools make way only if the pool's own connections cannot be lent to its quick clients.
	standsStill := s.ledger.now.Sub(a.movedAt) >= StuckAfter
	switch {
	case full == nil:
		extra.take()
	case hasWaited && standsStill && full.headroom() > 0:
		extra.waitAt(full)
	default:
		extra.dequeue()
	}
	return full == nil
}

// ForgoExtra is for a lane that needs no further extra connection. It passes on a permit that was offered.
func (s *Seat) ForgoExtra() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.extra.dequeue()
	s.extra.decline()
}

// ReleaseExtra gives the permit of an extra connection back.
func (s *Seat) ReleaseExtra() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.countExtras(-1)
	serve(s.account.shared()...)
}

func (a *account) countExtras(n int) {
	a.extras += n
	for _, l := range a.shared() {
		l.used += n
		l.extras += n
	}
}

// hasRoomForExtra is careful with the last place, because an extra connection that is blocked cannot give way to another pool.
func (l *limit) hasRoomForExtra(s *Seat) bool {
	free := l.placesFor(s) - l.used - l.kept
	isNeeded := s.account.extras == 0 || s.want.HasWaitedLong
	mayTakeLast := isNeeded && l.headroom() > 0
	return free > 1 || free == 1 && mayTakeLast
}

// MustYieldExtra reports whether the lane must close an extra connection, as soon as no client holds it.
func (s *Seat) MustYieldExtra(c Connection) bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return slices.ContainsFunc(s.account.shared(), func(l *limit) bool { return l.needsPlaceOfExtra(s.account, c) })
}

func (l *limit) needsPlaceOfExtra(of *account, c Connection) bool {
	switch {
	case l.size == NoLimit:
		return false
	case l.used > l.placesWithRetained():
		return true
	case len(l.queue) == 0:
		return false
	case l.headroom() == 0, c.Idle >= IdleAfter:
		return true
	}
	wantsHeadroom := func(s *Seat) bool {
		isOwnExtra := s.isExtra && s.account == of
		return s.mayUseHeadroom() && !isOwnExtra
	}
	hasHadTurn := c.Idle >= Pause || c.Age >= shortestTurn
	isWanted := l.extras > l.headroom() || slices.ContainsFunc(l.queue, wantsHeadroom)
	return hasHadTurn && isWanted
}
