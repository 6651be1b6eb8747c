package permits

import "slices"

// A connection that waits for a lock takes no turns. So a limit keeps some places free of ordinary work before that happens: its headroom.
// They are for the extra connections of quick_pool_size (extras.go), and for the first connection of any pool. Pools without that setting,
// such as those in session mode, may use the whole limit.

// placesPerHeadroom bounds what ordinary work loses under a small limit.
const placesPerHeadroom = 5

// tenancy describes the pools under a limit, as of the last division.
type tenancy struct {
	quick  int // the highest quick_pool_size
	busy   int // pools that have a demand
	exempt int // connections of pools without quick_pool_size
}

func (l *limit) countTenancy() {
	l.tenancy = tenancy{}
	for _, a := range l.accounts {
		l.tenancy.quick = max(l.tenancy.quick, a.quick)
		if a.share > 0 {
			l.tenancy.busy++
		}
		if a.quick == 0 {
			l.tenancy.exempt += a.held()
		}
	}
}

// headroom is the number of places that the limit keeps now. A limit that a server has shown keeps none, because other programs would take them.
func (l *limit) headroom() int { return l.headroomOf(l.places()) }

// headroomOf is what the limit would keep if it had so many places.
func (l *limit) headroomOf(places int) int {
	isOurs := l.scope != ofPool && l.scope <= ofFleet
	if l.tenancy.quick == 0 || l.size == NoLimit || !isOurs {
		return 0
	}
	poolsTakeTurns := l.tenancy.busy > places
	// Sessions get no more than their first connection from what a member retains above its share, so their wait does not end that.
	isClaimed := !l.retains() && slices.ContainsFunc(l.queue, (*Seat).isExempt)
	if poolsTakeTurns || isClaimed {
		return 0
	}
	room := max(places-l.tenancy.exempt, 0)
	if l.scope == ofFleet && room > 1 {
		// A member's share is rounded up, so even one of two places is kept. Such a share grows, unless a lock holds the rest of the limit.
		room += placesPerHeadroom - 1
	}
	return min(l.tenancy.quick, room/placesPerHeadroom)
}

// filledBy is the highest size of the limit at which so many ordinary connections leave no room for another.
func (l *limit) filledBy(ordinary int) int {
	size := ordinary
	for size+1-max(l.headroomOf(size+1), l.extras) <= ordinary {
		size++
	}
	return size
}

func (s *Seat) isExempt() bool { return s.account.quick == 0 }

// mayUseHeadroom does not hold for a connection that is opened ahead of demand.
func (s *Seat) mayUseHeadroom() bool {
	isFirst := s.account.own().used == 0 && s.want.Demand > 0
	return s.isExtra || isFirst
}

// placesFor is the number of permits up to which a seat may get one.
func (l *limit) placesFor(s *Seat) int {
	headroom := l.headroom()
	switch {
	case headroom > 0 && s.mayUseHeadroom():
		return l.placesWithRetained()
	case s.isExempt():
		return l.places()
	}
	return l.places() - max(headroom-l.extras, 0)
}

// shortfall is the number of places of the headroom that other connections than extra ones have.
func (l *limit) shortfall() int {
	headroom := l.headroom()
	if headroom == 0 {
		return 0
	}
	return max(l.used-l.extras+headroom-l.places(), 0)
}

// owes is the number of connections that must be closed to restore the headroom, or 0 if they are not to be this pool's.
func (a *account) owes(l *limit) int {
	if a.quick == 0 || a.held() <= max(a.share, 1) {
		return 0
	}
	return l.shortfall()
}

// restoreHeadroom has the lane show its connections to Yield, if its pool owes some.
func (s *Seat) restoreHeadroom() {
	a := s.account
	a.divideIfShort()
	owesSome := slices.ContainsFunc(a.shared(), func(l *limit) bool { return a.owes(l) > l.leaving })
	if owesSome && !s.isAsked {
		s.ask()
	}
}

// divideIfShort updates the shares and ranks that decide who makes up for a shortfall. They may be older than it.
func (a *account) divideIfShort() {
	if slices.ContainsFunc(a.shared(), func(l *limit) bool { return l.shortfall() > 0 }) {
		a.server.divide()
	}
}

// refreshHeadroom is needed because shares are otherwise divided only while somebody waits.
func (a *account) refreshHeadroom() {
	isLimited := slices.ContainsFunc(a.shared(), func(l *limit) bool { return l.size != NoLimit })
	if a.quick > 0 && isLimited {
		a.server.divide()
	}
}

// IsHeldBack reports whether a limit that keeps headroom lets the pool open no further ordinary connection.
func (s *Seat) IsHeldBack() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	isHeldBackBy := func(l *limit) bool { return l.headroom() > 0 && !l.hasRoomFor(s) }
	return s.account.own().used > 0 && slices.ContainsFunc(s.account.shared(), isHeldBackBy)
}

// retainHeadroom is for a member whose share of the fleet's limit has fallen below what its clients hold. The member gives up its headroom
// last, or a lock would leave it none. The number never rises above the share, so the other members have always been told of it.
func (v *server) retainHeadroom() {
	l := v.fleet
	needed := min(l.used-l.extras+l.headroom(), v.demand)
	l.retained = max(min(l.retained, needed), l.size)
}

func (l *limit) retains() bool { return l.scope == ofFleet && l.retained > l.size }

func (l *limit) placesWithRetained() int { return max(l.places(), l.retained) }
