package lane

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane/pool"
	"fencepost/internal/monotime"
)

// siblings are the host pools that one pool has for one host, one on each event loop. They hand idle connections to each other
// (handover.go). docs/dev/decisions/0030-loops-share-their-pool.md has the rules.
type siblings struct {
	all                  atomic.Pointer[[]*sibling] // replaced under Budgets.mu
	size, open, dialling atomic.Int64               // sums of sibling.counted; the first two include parcels
	setbacks             atomic.Int64               // see hostPool.setback
	logins               atomic.Int64               // that the server has accepted
}

// sibling is a host pool as the other loops see it. Each side stores its own figure before it loads the other's, so of a waiter here
// and an idle connection there at least one lane knows both.
type sibling struct {
	of   *siblings
	lane *actor.PID

	waiting   atomic.Int64
	since     atomic.Int64 // when the first waiter came
	incoming  atomic.Int64 // parcels that waiting does not account for yet
	nudged    atomic.Bool  // a nudge is on its way
	throttled atomic.Bool  // by connect_concurrency

	quickSince   atomic.Int64 // see requestQuickConn
	hasIdleExtra atomic.Bool

	mu    sync.Mutex // guards inbox and ended; nothing else is locked while it is held
	inbox []*parcel
	ended bool

	_    [64]byte // the fields below change with every transaction, and other loops rarely read them
	idle atomic.Bool
	busy atomic.Bool // clients hold its connections

	// On its own loop only.
	hp       *hostPool
	counted  struct{ size, open, dialling int }
	debt     time.Duration // see outwaited
	setbacks int64         // those that the machine knows of
	logins   int64         // likewise
}

// join adds a host pool. Budgets.mu is held.
func (g *siblings) join(s *sibling) {
	all := []*sibling{s}
	if old := g.all.Load(); old != nil {
		all = append(all, *old...)
	}
	s.of, s.setbacks = g, g.setbacks.Load()
	g.all.Store(&all)
}

// leave closes the parcels that were sent here, and takes the host pool out of the sums.
func (s *sibling) leave() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	for p := s.next(); p != nil; p = s.next() {
		s.discard(p)
	}
	s.count(0, 0, 0)
	budgets := s.hp.lane.deps.Budgets
	budgets.mu.Lock()
	defer budgets.mu.Unlock()
	s.of.all.Store(new(slices.DeleteFunc(slices.Clone(*s.of.all.Load()), func(o *sibling) bool { return o == s })))
}

// other reports whether another sibling satisfies is. s may be nil.
func (s *sibling) other(is func(*sibling) bool) bool {
	return s != nil && slices.ContainsFunc(*s.of.all.Load(), func(o *sibling) bool { return o != s && is(o) })
}

func (s *sibling) lacks() bool   { return s.waiting.Load() > s.incoming.Load() }
func (s *sibling) hasIdle() bool { return s.idle.Load() }
func (s *sibling) inUse() bool   { return s.busy.Load() }

func (s *sibling) nudge(o *sibling) {
	if !o.nudged.Swap(true) {
		s.hp.lane.root.Send(o.lane, nudge{})
	}
}

// nudgeAll has the other loops look at what they share. s may be nil.
func (s *sibling) nudgeAll() {
	if s == nil {
		return
	}
	for _, o := range *s.of.all.Load() {
		if o != s {
			s.nudge(o)
		}
	}
}

// look tells the machine of the other loops. It runs before every message.
func (s *sibling) look() {
	if n := s.of.setbacks.Load(); n != s.setbacks {
		s.setbacks = n
		s.hp.machine.Step(monotime.Now(), pool.Setback{}) // it has no effects
	}
	if n := s.of.logins.Load(); n != s.logins { // a lane that lives on hand-overs has no login of its own to end a refusal
		s.logins = n
		s.hp.machine.Step(monotime.Now(), pool.LoggedIn{}) // it has no effects
	}
	s.hp.machine.Elsewhere = pool.Elsewhere{Size: int(s.of.size.Load()) - s.counted.size, Open: int(s.of.open.Load()) - s.counted.open}
}

// share gives idle connections to the waiters of other loops, or asks for theirs. It runs after every message.
func (s *sibling) share() {
	for s.publish(); s.hasIdle(); s.publish() {
		to := s.longestWaiting((*sibling).lacks)
		if to == nil || !s.giveIdle(to) {
			return
		}
	}
	if s.lacks() {
		for _, o := range *s.of.all.Load() {
			if o.hasIdle() {
				s.nudge(o)
			}
		}
	}
}

func (s *sibling) publish() {
	m := s.hp.machine
	waiting := int64(m.Waiting())
	if m.Paused() {
		waiting = 0
	}
	if waiting > 0 {
		s.since.Store(int64(m.OldestWait()))
	}
	if s.waiting.Load() != waiting {
		s.waiting.Store(waiting)
	}
	s.idle.Store(m.IdleRegularConnCount() > 0)
	s.busy.Store(s.hp.busy() > 0)
	s.count(m.Size()-m.Count(pool.Closing), pool.Lasting(m), m.Count(pool.Dialling))
}

// count makes these the host pool's parts of the sums.
func (s *sibling) count(size, open, dialling int) {
	was := s.counted
	if s.counted.size, s.counted.open, s.counted.dialling = size, open, dialling; s.counted == was {
		return
	}
	s.of.size.Add(int64(size - was.size))
	s.of.open.Add(int64(open - was.open))
	s.of.dialling.Add(int64(dialling - was.dialling))
	for _, o := range *s.of.all.Load() {
		if dialling < was.dialling && o.throttled.Load() {
			s.nudge(o)
		}
	}
}

// mayDial takes one of the places of connect_concurrency. Without one the lane is nudged when a connect ends.
func (s *sibling) mayDial() bool {
	s.throttled.Store(true)
	for {
		n := s.of.dialling.Load()
		if n >= int64(max(s.hp.lane.spec.Limits.Concurrency, 1)) {
			return false
		}
		if s.of.dialling.CompareAndSwap(n, n+1) {
			s.throttled.Store(false)
			s.counted.dialling++
			return true
		}
	}
}

// longestWaiting is the other sibling with the oldest waiter, of those that satisfy is; nil if there is none.
func (s *sibling) longestWaiting(is func(*sibling) bool) (first *sibling) {
	for _, o := range *s.of.all.Load() {
		if o != s && is(o) && (first == nil || o.since.Load() < first.since.Load()) {
			first = o
		}
	}
	return first
}

// A lane may overtake the waiters of other loops by the length of one wait in all, within these bounds.
const (
	minDebt = time.Millisecond
	maxDebt = 50 * time.Millisecond
)

// outwaited returns the sibling that gets a connection in place of the local waiter co, or nil. In strict order every second connection
// of a busy pool would move. So each grant adds to a debt by how much longer another loop's first waiter has waited, or takes off how
// much shorter, and a connection moves when the debt is too high: chance cancels out, and a lasting difference does not.
func (s *sibling) outwaited(co *Checkout) *sibling {
	o := s.longestWaiting(func(o *sibling) bool { return o.waiting.Load() > 0 && o.incoming.Load() == 0 })
	if o == nil {
		return nil
	}
	lead := co.Enqueued.Sub(monotime.Time(o.since.Load()))
	s.debt = max(s.debt+lead, 0)
	if lead <= 0 || s.debt < min(max(s.hp.lane.now().Sub(co.Enqueued), minDebt), maxDebt) && o.inUse() {
		return nil
	}
	s.debt = 0
	return o
}
