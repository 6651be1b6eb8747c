package permits

import (
	"time"

	"fencepost/internal/mono"
	"fencepost/internal/room"
)

// A server that refuses a login for lack of room has shown a limit: the connections that we have there. The pools share it like any other.
// Room may come back at any time, so the limit grows by 1, 2, 4 and so on, until the next refusal or until it is forgotten.

const (
	growEvery = time.Second
	maxGrowth = 128
	// After closedInVain connections have been closed and no login has succeeded, other programs are taking the places, or the limit was
	// lowered. The pools then keep what they have until a login succeeds, for giveUpFor at most.
	closedInVain = 3
	giveUpFor    = time.Minute
)

type shown struct {
	changeAt mono.Time
	growth   int
	closed   int // connections that were closed for others since a login last succeeded
}

// Refused takes a login that the server has refused at one of its limits, before its permit is released. It reports whether other pools
// have connections that may make way.
func (s *Seat) Refused(at room.Limit) (isShared bool) {
	s.ledger.lock()
	defer s.ledger.unlock()
	a := s.account
	for _, l := range a.limits {
		if l.scope == scopeOf(at) && l.canMakeWayFor(a) {
			isShared = l.show()
		}
	}
	if isShared {
		s.countLeaving(1) // No connection must be closed for the excess of the refused login.
	}
	return isShared
}

// canMakeWayFor reports whether other pools have a connection under the limit that they might close.
func (l *limit) canMakeWayFor(a *account) bool {
	pooled, waitingListeners := 0, 0
	for _, other := range l.accounts {
		switch {
		case other == a:
		case !other.pool.Listens:
			pooled += other.own().used + other.extras + other.beyond
		case other.own().used == 0 && other.demand.present > 0:
			waitingListeners++
		}
	}
	if a.pool.Listens {
		return pooled > waitingListeners+1 // The client of each holds a connection until its listener is connected.
	}
	return pooled > 0
}

func scopeOf(at room.Limit) scope {
	switch {
	case at.Database != "":
		return shownForDatabase
	case at.User != "":
		return shownForRole
	}
	return shownForServer
}

func (l *limit) show() (isShared bool) {
	now := l.server.ledger.now
	switch {
	case l.shown == nil:
		l.shown = &shown{}
	case l.hasGivenUp():
		return false
	case l.shown.closed >= closedInVain:
		l.shown.changeAt = now.Add(giveUpFor)
		l.setSize(NoLimit)
		enforce(l)
		return false
	}
	l.shown.changeAt, l.shown.growth = now.Add(growEvery), 1
	l.size = l.used - 1
	return true
}

func (l *limit) hasGivenUp() bool { return l.shown != nil && l.size == NoLimit }

func (a *account) noteClosed() {
	for _, l := range a.limits {
		if l.shown != nil {
			l.shown.closed++
		}
	}
}

// LoginFailed takes any failed login but one for which Refused has returned true.
func (s *Seat) LoginFailed() {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.starvedSince = 0
}

// LoggedIn takes a login that has succeeded.
func (s *Seat) LoggedIn(took time.Duration) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.starvedSince = 0
	v := s.account.server
	v.quickestLogin = min(v.quickestLogin, took)
	for _, l := range s.account.limits {
		if l.hasGivenUp() {
			l.shown = nil
		} else if l.shown != nil {
			l.shown.closed = 0
		}
	}
}

// relax lets a shown limit grow, or forgets it, when that is due.
func (l *limit) relax() {
	now := l.server.ledger.now
	switch {
	case l.shown == nil || now < l.shown.changeAt:
	case l.hasGivenUp() || l.shown.growth > maxGrowth:
		l.shown = nil
		l.setSize(NoLimit)
	default:
		l.shown.changeAt = now.Add(growEvery)
		l.setSize(l.size + l.shown.growth)
		l.shown.growth *= 2
	}
}
