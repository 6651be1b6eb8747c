package permits

import (
	"slices"
	"time"

	"fencepost/internal/mono"
)

// Lane is the owner of a Seat. Its methods are called on any goroutine, and must not block.
type Lane interface {
	// Offer says that a permit is set aside for the seat. The lane must call Acquire or Decline.
	Offer()
	// Ask says that others need connections. The lane must show its idle connections to Yield, and the others as they come to rest.
	Ask()
}

// Want says why a seat wants a permit.
type Want struct {
	// Demand is the lane's connections in use plus its waiting clients. It is 0 if no client needs this connection, as for
	// min_pool_size. The seat then takes only a free place, and does not wait.
	Demand int
	// NeedsLogin says that none of the pool's open connections would help.
	NeedsLogin bool
	// HasWaitedLong says that a client has waited for StuckAfter.
	HasWaitedLong bool
	// IsOverdue allows a place of the reserve.
	IsOverdue bool
}

// Seat is a lane's access to the account of its pool. Permits belong to the account, so one seat may release what another has acquired.
type Seat struct {
	ledger  *Ledger
	account *account
	lane    Lane
	extra   *Seat // waits for the lane's extra connections; it is not among the account's seats
	isExtra bool  // this is such a seat

	demand  int
	pace    time.Duration
	long    LongLeases // as last reported
	logins  int        // that are under way
	unused  int        // connections that have been idle for IdleAfter, as last reported
	leaving int        // connections that it closes because Yield said so
	isAsked bool       // it shows its connections to Yield

	want      Want
	waitsAt   *limit // nil unless it is in a queue
	index     int    // in that queue
	rank      rank
	since     mono.Time // when it got that rank
	isOffered bool
	kept      []*limit
	keptUntil mono.Time
}

// Join gives a lane a seat, and applies the settings.
func (g *Ledger) Join(p Pool, c Settings, lane Lane) *Seat {
	g.lock()
	defer g.unlock()
	a := g.server(p.Host).account(p, c.DBName)
	s := &Seat{ledger: g, account: a, lane: lane}
	s.extra = &Seat{ledger: g, account: a, lane: lane, isExtra: true}
	a.seats = append(a.seats, s)
	a.configure(c)
	return s
}

// Configure applies the settings of a reload.
func (s *Seat) Configure(c Settings) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.configure(c)
}

// Leave ends a seat whose permits have been released. A second call does nothing.
func (s *Seat) Leave() {
	s.ledger.lock()
	defer s.ledger.unlock()
	a := s.account
	if !slices.Contains(a.seats, s) {
		return
	}
	s.extra.dequeue()
	s.withdraw()
	s.extra.decline()
	s.decline()
	s.setDemand(0)
	s.setLogins(0)
	s.countLeaving(-s.leaving)
	a.seats = without(a.seats, s)
	if len(a.seats) == 0 {
		a.close()
	}
}

// Acquire takes a permit and reports whether there was one. Otherwise a seat with a demand waits for an Offer, until Forgo.
func (s *Seat) Acquire(want Want) bool {
	s.ledger.lock()
	defer s.ledger.unlock()
	if s.isOffered {
		s.isOffered = false
		return true
	}
	if want.Demand == 0 && s.waitsAt != nil {
		return false
	}
	s.want = want
	s.setDemand(max(s.demand, want.Demand))
	s.account.refreshHeadroom()
	full := s.fullLimit()
	switch {
	case full == nil:
		s.take()
		s.account.server.fleet.ask() // An overdue listener may have exceeded it.
	case want.Demand > 0:
		s.waitAt(full)
	}
	return full == nil
}

// Forgo is for a seat whose clients wait no longer. If a connection is being closed for its share already, it still gets the Offer.
func (s *Seat) Forgo() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.starvedSince = 0
	isOnItsWay := s.waitsAt != nil && s.rank == belowShare && s.waitsAt.leaving > 0
	if !isOnItsWay {
		s.withdraw()
	}
}

// IsOfferedItsShare reports whether a permit is on offer that the lane should use even if nobody waits at this moment. The pool that has
// given it up would otherwise log in again, only to lose the connection at the next short wait.
func (s *Seat) IsOfferedItsShare() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return s.isOffered && s.rank == belowShare
}

// Decline passes on a permit that was offered and not acquired.
func (s *Seat) Decline() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.decline()
}

func (s *Seat) decline() {
	if s.isOffered {
		s.isOffered = false
		s.count(-1)
		serve(s.account.limits...)
	}
}

// count adds n permits of the kind for which the seat waits.
func (s *Seat) count(n int) {
	if s.isExtra {
		s.account.countExtras(n)
		return
	}
	s.account.count(n)
}

// Release gives a permit back.
func (s *Seat) Release() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.noteMove(s.ledger.now)
	s.countLeaving(-min(s.leaving, 1)) // If it is that of another connection, one fewer is needed all the same.
	s.account.count(-1)
	serve(s.account.limits...)
}

// Usage is what a lane does with its connections.
type Usage struct {
	Demand  int
	Unused  int           // connections that have been idle for IdleAfter
	MovedAt mono.Time     // when an ordinary connection last came to rest
	Pace    time.Duration // how long its slower leases last, up to SlowestPace
	Long    LongLeases
}

// LongLeases are the ordinary connections that one client has had for StuckAfter.
type LongLeases struct {
	Count  int
	Newest mono.Time // when the latest of these leases began
}

// Report is called by a lane about once a second while it has connections, and more often while it waits.
func (s *Seat) Report(u Usage) {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.setDemand(u.Demand)
	s.long = u.Long
	s.unused, s.pace = u.Unused, u.Pace
	if u.MovedAt > s.account.movedAt {
		s.account.noteMove(u.MovedAt)
	}
	if s.ledger.now >= s.keptUntil {
		serve(s.dropKept()...)
	}
	for _, l := range s.account.limits {
		l.relax()
	}
	s.restoreHeadroom()
	enforce(s.account.limits...)
}

// ReportLogins tells the ledger how many of the lane's permits are for logins that are under way.
func (s *Seat) ReportLogins(n int) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.setLogins(n)
}

func (s *Seat) setLogins(n int) {
	if a := s.account; !a.pool.Listens {
		a.server.logins += n - s.logins
		s.logins = n
	}
}

// Limit names the shared limit at which the seat's pool waits, or is "" if there is none.
func (s *Seat) Limit() string {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	if full := s.fullLimit(); full != nil {
		return settings[full.scope]
	}
	return ""
}

// PoolUsed is the number of connections that count against the pool's size.
func (s *Seat) PoolUsed() int {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return s.account.own().used
}
