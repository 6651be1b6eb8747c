package permits

import (
	"time"

	"fencepost/internal/connreserve"
	"fencepost/internal/monotime"
)

// When a server refuses a login because of too many connections, and other pools could make room, the ledger learns a limit: the number of
// connections that this process has there. The pools share a learned limit like any other. The server may have free slots again at any
// time, so the limit grows by 1, 2, 4 and so on, until the next refusal or until it is forgotten.

const (
	learnedLimitGrowInterval = time.Second
	maxLearnedLimitGrowth    = 128
	// If maxFutileCloses connections have been closed and no login has succeeded, then other programs are taking the slots, or the server's
	// limit was lowered. The pools then keep their connections until a login succeeds, for learnedLimitSuspension at most.
	maxFutileCloses        = 3
	learnedLimitSuspension = time.Minute
)

type learnedLimit struct {
	changeAt         monotime.Time
	growth           int
	closedSinceLogin int // connections that were closed for other pools since a login last succeeded
}

// NoteTooManyConnections records that the server has refused a login at one of its connection limits. It must be called before the login's
// permit is released. It reports whether other pools may now be asked to close a connection to free a slot. The result is false if they
// have none to close, or if closing has not helped lately (maxFutileCloses).
func (s *LaneAccount) NoteTooManyConnections(at connreserve.ConnectionLimit) (isShared bool) {
	s.ledger.lock()
	defer s.ledger.unlock()
	a := s.account
	for _, l := range a.limits {
		if l.scope == scopeOf(at) && l.othersCanCloseFor(a) {
			isShared = l.learnFromRefusal()
		}
	}
	if isShared {
		s.addClosing(1) // The refused login's permit exceeds the new limit, and no connection must be closed for that.
	}
	return isShared
}

// othersCanCloseFor reports whether pools other than a have a connection under the limit that they might close.
func (l *limit) othersCanCloseFor(a *poolAccount) bool {
	pooled, waitingListeners := 0, 0
	for _, other := range l.accounts {
		switch {
		case other == a:
		case !other.pool.IsListener:
			pooled += other.poolLimit().used + other.quickConns + other.overflowConns
		case other.poolLimit().used == 0 && other.demand.present > 0:
			waitingListeners++
		}
	}
	if a.pool.IsListener {
		return pooled > waitingListeners+1 // Each listener's client holds a pooled connection until that listener is connected.
	}
	return pooled > 0
}

func scopeOf(at connreserve.ConnectionLimit) limitScope {
	switch {
	case at.Database != "":
		return learnedDatabaseScope
	case at.User != "":
		return learnedRoleScope
	}
	return learnedServerScope
}

func (l *limit) learnFromRefusal() (isShared bool) {
	now := l.server.ledger.now
	switch {
	case l.learned == nil:
		l.learned = &learnedLimit{}
	case l.isLearnedLimitSuspended():
		return false
	case l.learned.closedSinceLogin >= maxFutileCloses:
		l.learned.changeAt = now.Add(learnedLimitSuspension)
		l.setSize(NoLimit)
		enforceLimits(l)
		return false
	}
	l.learned.changeAt = now.Add(learnedLimitGrowInterval)
	l.learned.growth = 1
	l.size = l.used - 1
	return true
}

// isLearnedLimitSuspended reports whether the learned limit is suspended, because closing connections has not helped (see maxFutileCloses).
func (l *limit) isLearnedLimitSuspended() bool { return l.learned != nil && l.size == NoLimit }

func (a *poolAccount) noteClosedForOthers() {
	for _, l := range a.limits {
		if l.learned != nil {
			l.learned.closedSinceLogin++
		}
	}
}

// NoteLoginFailed records a failed login. It is called for every failure, unless NoteTooManyConnections has returned true for it.
func (s *LaneAccount) NoteLoginFailed() {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.starvedSince = 0
}

// NoteLoginSucceeded records a successful login and how long it took.
func (s *LaneAccount) NoteLoginSucceeded(took time.Duration) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.starvedSince = 0
	v := s.account.server
	v.quickestLogin = min(v.quickestLogin, took)
	for _, l := range s.account.limits {
		if l.isLearnedLimitSuspended() {
			l.learned = nil
		} else if l.learned != nil {
			l.learned.closedSinceLogin = 0
		}
	}
}

// growLearnedLimit raises or forgets a limit that was learned from a server's refusal, when that is due.
func (l *limit) growLearnedLimit() {
	now := l.server.ledger.now
	switch {
	case l.learned == nil || now < l.learned.changeAt:
	case l.isLearnedLimitSuspended() || l.learned.growth > maxLearnedLimitGrowth:
		l.learned = nil
		l.setSize(NoLimit)
	default:
		l.learned.changeAt = now.Add(learnedLimitGrowInterval)
		l.setSize(l.size + l.learned.growth)
		l.learned.growth *= 2
	}
}
