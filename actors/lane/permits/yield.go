package permits

import (
	"time"
)

const (
	// IdleAfter is how long a connection must be idle to count as unused.
	IdleAfter = time.Second
	// Pause is longer than the gap between two transactions of a busy client.
	Pause = 20 * time.Millisecond

	// A turn lasts as long as loginsPerTurn logins, within these bounds.
	loginsPerTurn = 20
	shortestTurn  = 250 * time.Millisecond
	longestTurn   = 2 * time.Second
	// At most one in placesPerLogin places should be changing hands at a time.
	placesPerLogin = 5

	// askEvery is how often a limit that lacks places looks for holders that have not been asked.
	askEvery = 50 * time.Millisecond
)

// Connection describes a connection that no client holds.
type Connection struct {
	Idle time.Duration // 0 if it comes to rest now
	Age  time.Duration
	// OldestWait is how long the first client in its queue has waited.
	OldestWait time.Duration
}

// turn goes by the server's quickest login. Logins slow each other down, so few turns end while many logins are under way.
// Nor does a turn end early for clients that have waited for it, because they would have to wait for another whole round.
func (l *limit) turn(c Connection) time.Duration {
	v := l.server
	if l.leaving+v.logins > l.size/placesPerLogin || c.OldestWait > c.Age {
		return longestTurn
	}
	return min(max(loginsPerTurn*v.quickestLogin, shortestTurn), longestTurn)
}

// Yield reports whether the lane must close a connection. While isAsked, it must go on showing each connection that comes to rest, and
// its idle ones after each Pause.
func (s *Seat) Yield(c Connection) (mustClose, isAsked bool) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.divideIfShort()
	for _, l := range s.account.limits {
		owed := s.account.owes(l)
		mustClose = mustClose || max(l.excess(), owed)+s.claimants(l, c) > l.leaving
		isAsked = isAsked || l.lack() > 0 || owed > l.leaving
	}
	if mustClose {
		s.countLeaving(1)
		s.account.noteClosed()
		s.unused = max(s.unused-1, 0)
	}
	s.isAsked = isAsked
	return mustClose, isAsked
}

// claimants is the number of seats that wait at a limit and may have the connection closed.
func (s *Seat) claimants(l *limit, c Connection) int {
	if len(l.queue) == 0 {
		return 0
	}
	a := s.account
	// A starved seat waits a moment before it takes what a pool still uses, because a connection that costs less may be found.
	waited := s.ledger.now.Sub(l.queue[0].since)
	var last rank
	switch {
	case l.scope == ofPool: // The lanes of a pool hand connections to each other, unless one needs a login.
		last = starved
	case c.Idle >= IdleAfter:
		last = wantsMore
	case a.held() > max(a.share, 1) && c.Age >= shortestTurn:
		last = belowShare
	case c.Idle >= Pause && waited >= Pause, c.Age >= l.turn(c) && waited >= 3*Pause:
		last = starved
	default:
		return 0
	}
	n := 0
	for _, seats := range l.waiting[:last+1] {
		n += seats
	}
	if s.waitsAt == l && s.rank <= last {
		n--
	}
	return n
}

func (s *Seat) countLeaving(n int) {
	s.leaving += n
	for _, l := range s.account.limits {
		l.leaving += n
		if l.lack() <= 0 {
			l.askAt = 0 // The holders stop showing their connections, so the next seat must ask at once.
		}
	}
}

// lack is the number of connections that must still be closed soon. Seats that only want more get unused connections at their holders' ticks.
func (l *limit) lack() int {
	return l.excess() + l.waiting[starved] + l.waiting[belowShare] - l.leaving
}

// ask has holders show their connections to Yield, if the limit lacks places. If there are enough unused connections, it asks only for those.
func (l *limit) ask() {
	lack, now := l.lack(), l.server.ledger.now
	if lack <= 0 || now < l.askAt {
		return
	}
	for s := range l.holders {
		if s.unused > 0 {
			lack -= s.unused
			s.unused = 0 // The report may be out of date, so the seat is not relied on twice.
			s.ask()
		}
		if lack <= 0 {
			return
		}
	}
	l.askAt = now.Add(askEvery)
	for s := range l.holders {
		if !s.isAsked {
			s.ask()
		}
	}
}

func (s *Seat) ask() {
	s.isAsked = true
	s.ledger.calls = append(s.ledger.calls, s.lane.Ask)
}

// holders iterates over the seats of the pools that have connections under the limit.
func (l *limit) holders(yield func(*Seat) bool) {
	for _, a := range l.accounts {
		if a.held()+a.extras == 0 {
			continue
		}
		for _, s := range a.seats {
			if !yield(s) {
				return
			}
		}
	}
}
