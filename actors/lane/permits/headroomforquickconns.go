package permits

import "slices"

// A connection that waits for a lock cannot be closed to give another pool a turn. A shared limit therefore keeps some slots free of
// ordinary work in advance. These slots are its headroom. They are for the quick connections of quick_pool_size (quickconns.go), and for
// the first connection of any pool. Pools without quick_pool_size, such as those in session mode, may use the whole limit.

// slotsPerHeadroomSlot caps the headroom, the slots that a limit keeps free of ordinary work, at one in this many slots. That bounds what
// ordinary work loses under a small limit.
const slotsPerHeadroomSlot = 5

// poolStats describes the pools under a limit, as of the last time that the shares were computed.
type poolStats struct {
	maxQuickPoolSize      int // the highest quick_pool_size
	busyPools             int // pools that have a demand
	connsWithoutQuickPool int // connections of pools without quick_pool_size
}

func (l *limit) updatePoolStats() {
	l.poolStats = poolStats{}
	for _, a := range l.accounts {
		l.poolStats.maxQuickPoolSize = max(l.poolStats.maxQuickPoolSize, a.quickPoolSize)
		if a.fairShare > 0 {
			l.poolStats.busyPools++
		}
		if a.quickPoolSize == 0 {
			l.poolStats.connsWithoutQuickPool += a.keptConns()
		}
	}
}

// headroom returns the number of slots that the limit currently keeps free of ordinary work. A limit that was learned from a server's
// refusal keeps none, because other programs would take them.
func (l *limit) headroom() int { return l.headroomOf(l.effectiveSize()) }

// headroomOf returns how many slots the limit would keep free of ordinary work if it had the given number of slots.
func (l *limit) headroomOf(places int) int {
	isOurs := l.scope > wholePoolScope && l.scope <= fleetScope
	if l.poolStats.maxQuickPoolSize == 0 || l.size == NoLimit || !isOurs {
		return 0
	}
	poolsTakeTurns := l.poolStats.busyPools > places
	// A waiting pool without quick_pool_size, such as one in session mode, cancels the headroom. The exception is headroom that the member
	// retains above its fleet share, because such a pool could get no more than its first connection from it.
	isClaimed := !l.retainsHeadroom() && slices.ContainsFunc(l.queue, (*LaneAccount).hasNoQuickPool)
	if poolsTakeTurns || isClaimed {
		return 0
	}
	room := max(places-l.poolStats.connsWithoutQuickPool, 0)
	if l.scope == fleetScope && room > 1 {
		// For a member's share of the fleet's limit, the headroom is rounded up, so even one of two slots is kept. So small a share will
		// grow, unless connections that wait for a lock hold the rest of the limit.
		room += slotsPerHeadroomSlot - 1
	}
	return min(l.poolStats.maxQuickPoolSize, room/slotsPerHeadroomSlot)
}

// sizeFilledBy returns the largest size at which the limit would be full for ordinary work, given this many ordinary connections. The
// remaining slots are kept free as headroom, or used by the connections of quick_pool_size.
func (l *limit) sizeFilledBy(ordinary int) int {
	size := ordinary
	for size+1-max(l.headroomOf(size+1), l.quickConns) <= ordinary {
		size++
	}
	return size
}

func (s *LaneAccount) hasNoQuickPool() bool { return s.account.quickPoolSize == 0 }

// mayUseHeadroom reports whether the requested connection may take a slot that is kept free of ordinary work. It may if it is one of
// quick_pool_size, or the pool's first connection. A first connection that is opened ahead of demand does not qualify.
func (s *LaneAccount) mayUseHeadroom() bool {
	isFirst := s.account.poolLimit().used == 0 && s.request.Demand > 0
	return s.isQuickWaiter || isFirst
}

// slotsFor returns how many of the limit's slots are open to a lane account's request. The number depends on whether the request may use
// the headroom.
func (l *limit) slotsFor(s *LaneAccount) int {
	headroom := l.headroom()
	switch {
	case headroom > 0 && s.mayUseHeadroom():
		return l.slotsWithRetained()
	case s.hasNoQuickPool():
		return l.effectiveSize()
	}
	return l.effectiveSize() - max(headroom-l.quickConns, 0)
}

// headroomShortfall returns the number of headroom slots that are occupied by connections other than quick connections.
func (l *limit) headroomShortfall() int {
	headroom := l.headroom()
	if headroom == 0 {
		return 0
	}
	return max(l.used-l.quickConns+headroom-l.effectiveSize(), 0)
}

// owedToHeadroom returns the number of connections that must be closed to restore the limit's headroom. It returns 0 if this pool is not
// one that should close them.
func (a *poolAccount) owedToHeadroom(l *limit) int {
	if a.quickPoolSize == 0 || a.keptConns() <= max(a.fairShare, 1) {
		return 0
	}
	return l.headroomShortfall()
}

// restoreHeadroom asks the lane to close connections, if its pool must give up slots that a limit should keep free of ordinary work. The
// lane then passes its connections to MustCloseForOthers.
func (s *LaneAccount) restoreHeadroom() {
	a := s.account
	a.updateSharesIfShort()
	owesSome := slices.ContainsFunc(a.sharedLimits(), func(l *limit) bool { return a.owedToHeadroom(l) > l.closing })
	if owesSome && !s.isReclaiming {
		s.requestReclaim()
	}
}

// updateSharesIfShort updates the pools' shares and ranks if ordinary work occupies slots that a limit should keep free. The shares and
// ranks decide which pool gives up slots, and they may have been computed before the shortfall arose.
func (a *poolAccount) updateSharesIfShort() {
	if slices.ContainsFunc(a.sharedLimits(), func(l *limit) bool { return l.headroomShortfall() > 0 }) {
		a.server.updateShares()
	}
}

// refreshHeadroom updates the pools' shares if this pool has a quick_pool_size and a shared limit. The headroom, the slots kept free of
// ordinary work, depends on the shares. It must exist before the limit is full, and until then the shares might not be computed for any
// other reason.
func (a *poolAccount) refreshHeadroom() {
	isLimited := slices.ContainsFunc(a.sharedLimits(), func(l *limit) bool { return l.size != NoLimit })
	if a.quickPoolSize > 0 && isLimited {
		a.server.updateShares()
	}
}

// IsBlockedByHeadroom reports whether the pool cannot open a further ordinary connection under a limit that keeps headroom. Headroom is the
// slots that are kept free for quick_pool_size and for each pool's first connection.
func (s *LaneAccount) IsBlockedByHeadroom() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	isHeldBackBy := func(l *limit) bool { return l.headroom() > 0 && !l.hasRoomFor(s) }
	return s.account.poolLimit().used > 0 && slices.ContainsFunc(s.account.sharedLimits(), isHeldBackBy)
}

// retainHeadroom lets this member keep its headroom, the slots kept free of ordinary work, when its share of the fleet's limit has fallen
// below what its clients hold. The member gives up those slots last, because otherwise connections that wait for a lock would leave it
// none.
//
// It updates retainedSize, the size of the limit with the slots so kept. That size may stay above a share that has fallen, but it grows
// only with the share. The other members therefore know about those slots already.
func (v *serverLimits) retainHeadroom() {
	l := v.fleet
	needed := min(l.used-l.quickConns+l.headroom(), v.demand)
	l.retainedSize = max(min(l.retainedSize, needed), l.size)
}

func (l *limit) retainsHeadroom() bool { return l.scope == fleetScope && l.retainedSize > l.size }

func (l *limit) slotsWithRetained() int { return max(l.effectiveSize(), l.retainedSize) }
