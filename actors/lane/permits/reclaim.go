package permits

import (
	"time"
)

const (
	// UnusedAfter is how long a connection must be idle to count as unused.
	UnusedAfter = time.Second
	// BusyClientGap is longer than the gap between two transactions of a busy client.
	BusyClientGap = 20 * time.Millisecond

	// Pools that compete for a slot take turns. A connection's turn, or time slice, lasts as long as loginsPerTimeSlice logins, within the
	// two bounds below.
	loginsPerTimeSlice = 20
	shortestTimeSlice  = 250 * time.Millisecond
	longestTimeSlice   = 2 * time.Second
	// At most one in slotsPerPendingLogin slots should be passing from one pool to another at a time.
	slotsPerPendingLogin = 5

	// reclaimInterval is how often a limit that lacks slots looks for lanes that it has not yet asked to close connections.
	reclaimInterval = 50 * time.Millisecond
)

// IdleConn describes a connection that no client holds.
type IdleConn struct {
	IdleFor time.Duration // 0 if the connection is just becoming idle
	Age     time.Duration
	// OldestWait is how long the first client in the queue of the connection's lane has waited.
	OldestWait time.Duration
}

// minTimeSlice returns a connection's time slice: the age from which it may be closed for a starved pool although it is busy. The slice is
// a multiple of the server's quickest login, within fixed bounds.
//
// It is longestTimeSlice in two cases. One is while many logins are under way, because they slow each other down. The other is if a client
// of the lane has waited since before the connection was opened. That client would otherwise have to wait until its pool's next turn.
func (l *limit) minTimeSlice(c IdleConn) time.Duration {
	v := l.server
	if l.closing+v.pendingLogins > l.size/slotsPerPendingLogin || c.OldestWait > c.Age {
		return longestTimeSlice
	}
	return min(max(loginsPerTimeSlice*v.quickestLogin, shortestTimeSlice), longestTimeSlice)
}

// MustCloseForOthers reports whether the lane must close the connection to free its permit. isAsked is true while a limit still needs more
// connections closed. During that time the lane must call the method again for each connection that becomes idle, and for its idle
// connections after each BusyClientGap.
func (s *LaneAccount) MustCloseForOthers(c IdleConn) (mustClose, isAsked bool) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.updateSharesIfShort()
	for _, l := range s.account.limits {
		owed := s.account.owedToHeadroom(l)
		mustClose = mustClose || max(l.excess(), owed)+s.countClaimants(l, c) > l.closing
		isAsked = isAsked || l.connsToReclaim() > 0 || owed > l.closing
	}
	if mustClose {
		s.addClosing(1)
		s.account.noteClosedForOthers()
		s.account.closedForOthersAt = s.ledger.now
		s.unusedConns = max(s.unusedConns-1, 0)
	}
	s.isReclaiming = isAsked
	return mustClose, isAsked
}

// countClaimants returns how many other lanes wait for a permit under the limit l and are entitled to have the connection c closed for
// them. That depends on their waitRank, which says how urgently they need a connection.
func (s *LaneAccount) countClaimants(l *limit, c IdleConn) int {
	if len(l.queue) == 0 {
		return 0
	}
	a := s.account
	// A lane waits a moment before it takes a connection that a pool still uses, because one that costs less to close may be found.
	waited := s.ledger.now.Sub(l.queue[0].rankedAt)
	var last waitRank
	switch {
	case l.scope == poolScope: // The lanes of a pool hand connections to each other, unless a lane needs a login.
		last = starved
	case c.IdleFor >= UnusedAfter:
		last = wantsMore
	case l.scope == wholePoolScope && a.canSpare(c) && waited >= BusyClientGap:
		last = delayed
	case a.keptConns() > max(a.fairShare, 1) && c.Age >= shortestTimeSlice:
		last = belowShare
	case c.IdleFor >= BusyClientGap && waited >= BusyClientGap, c.Age >= l.minTimeSlice(c) && waited >= 3*BusyClientGap:
		last = starved
	default:
		return 0
	}
	n := 0
	for _, seats := range l.waitersByRank[:last+1] {
		n += seats
	}
	if s.waitsAt == l && s.rank <= last {
		n--
	}
	return n
}

// canSpare reports whether the idle connection may be closed for a delayed client that has other login settings. If the pool had only one
// account, that client would have got the connection at once.
func (a *poolAccount) canSpare(c IdleConn) bool {
	if a.server.ledger.now < a.keepsIdleUntil {
		return c.IdleFor >= shortestTimeSlice
	}
	return c.IdleFor >= BusyClientGap
}

// noteWaitAtWholePool makes the account keep its idle connections longer for a while, if it lacks a connection that it has just given up.
// Otherwise a busy lane would take the connection of a lightly used one after each request, and both would log in for it.
func (a *poolAccount) noteWaitAtWholePool() {
	now := a.server.ledger.now
	if a.closedForOthersAt != 0 && now.Sub(a.closedForOthersAt) < UnusedAfter {
		a.keepsIdleUntil = now.Add(longestTimeSlice)
	}
}

func (s *LaneAccount) addClosing(n int) {
	s.closingConns += n
	for _, l := range s.account.limits {
		l.closing += n
		if l.connsToReclaim() <= 0 {
			l.nextReclaimAt = 0 // Lanes stop calling MustCloseForOthers, so the next waiter must ask them at once.
		}
	}
}

// connsToReclaim returns the number of connections that must still be closed soon, because the limit is exceeded or lanes wait for its
// slots. It leaves out the least urgent waiters (rank wantsMore). They get unused connections later, at the periodic ticks of the lanes
// that hold those connections.
func (l *limit) connsToReclaim() int {
	return l.excess() + l.waitersByRank[starved] + l.waitersByRank[belowShare] + l.waitersByRank[delayed] - l.closing
}

// requestReclaim asks lanes to pass their connections to MustCloseForOthers, if the limit lacks slots. If there are enough unused
// connections, it asks only the lanes that have them.
func (l *limit) requestReclaim() {
	lack, now := l.connsToReclaim(), l.server.ledger.now
	if lack <= 0 || now < l.nextReclaimAt {
		return
	}
	for s := range l.lanesWithConns {
		if s.unusedConns > 0 {
			lack -= s.unusedConns
			s.unusedConns = 0 // The lane's report may be out of date, so it is not relied on twice.
			s.requestReclaim()
		}
		if lack <= 0 {
			return
		}
	}
	l.nextReclaimAt = now.Add(reclaimInterval)
	for s := range l.lanesWithConns {
		if !s.isReclaiming {
			s.requestReclaim()
		}
	}
}

func (s *LaneAccount) requestReclaim() {
	s.isReclaiming = true
	s.ledger.pendingCallbacks = append(s.ledger.pendingCallbacks, s.lane.OnReclaimRequested)
}

// lanesWithConns iterates over the lane accounts of the pools that have connections under the limit.
func (l *limit) lanesWithConns(yield func(*LaneAccount) bool) {
	for _, a := range l.accounts {
		if a.keptConns()+a.quickConns == 0 {
			continue
		}
		for _, s := range a.lanes {
			if !yield(s) {
				return
			}
		}
	}
}
