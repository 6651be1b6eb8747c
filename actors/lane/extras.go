package lane

import (
	"sync"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/permits"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/quick"
	"fencepost/internal/mono"
)

// The connections of quick_pool_size are extra: they take no permit of pool_size, but one of each other limit. Package permits keeps
// places for them under those limits, and says when they must give way.

const (
	// extraRetry is how long no extra connection is opened after a login has failed.
	extraRetry = 5 * time.Second
	// extraLead is by how much another loop's quick waiter must be older to get an extra connection that is wanted here too.
	extraLead = 5 * time.Millisecond
)

// extraBudget counts a pool's extra connections to one host, on all loops.
type extraBudget struct {
	mu   sync.Mutex // guards what follows; nothing else is locked while it is held
	used int
	// None is opened before retryAt. Those that there are close until yieldUntil.
	retryAt, yieldUntil mono.Time
}

func (b *extraBudget) acquire(now mono.Time, limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used >= limit || now < b.retryAt {
		return false
	}
	b.used++
	return true
}

func (b *extraBudget) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used--
}

// noteFailedLogin takes any login of the pool. needsRoom says that the server had no room for an ordinary connection.
func (b *extraBudget) noteFailedLogin(now mono.Time, needsRoom bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retryAt = now.Add(extraRetry)
	if needsRoom {
		b.yieldUntil = b.retryAt
	}
}

func (b *extraBudget) mustYield(now mono.Time, limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used > limit || now < b.yieldUntil
}

// IsExtra reports whether a leased backend is one of quick_pool_size. It must be called on the lane's loop.
func IsExtra(b *backend.Backend) bool {
	e := owner(b)
	return e != nil && e.slot.IsExtra()
}

// serveExtras gives idle extra connections to quick waiters, here or on another loop, and gets one if there is none.
func (o *overtaking) serveExtras() {
	hp, s := o.hp, o.hp.sibling
	for {
		idle, since := hp.machine.IdleExtra(), o.nextQuickSince()
		s.offerExtra(idle != nil)
		if idle == nil && since != 0 {
			if hp.openExtra(since) {
				since = 0
			}
			s.wantExtra(since)
			return
		}
		s.wantExtra(0)
		hp.forgoExtra()
		if idle == nil {
			return
		}
		e := idle.Owner.(*entry)
		if to := s.needsExtraMore(e, since); to != nil && s.give(e, to) {
			continue
		}
		w := o.overtake(e)
		if w == nil {
			return
		}
		hp.step(pool.GrantExtra{Slot: idle, Waiter: w})
	}
}

// openExtra opens one if the pool is full and the shared limits allow it, and reports whether it has. since is when the quick waiter came.
func (hp *hostPool) openExtra(since mono.Time) bool {
	l := hp.lane
	isFull := hp.machine.Count(pool.Dialling) == 0 && hp.isFull()
	mayOpen := isFull && !l.draining && !l.deps.Room.Reserved(hp.login())
	if !mayOpen {
		hp.forgoExtra()
		return false
	}
	if !hp.acquireExtra(since) {
		return false
	}
	if l.shares && !hp.sibling.mayDial() {
		hp.returnExtra()
		return false
	}
	hp.step(pool.OpenExtra{})
	return true
}

func (hp *hostPool) acquireExtra(since mono.Time) bool {
	l := hp.lane
	if !hp.quickPool().extras.acquire(l.now(), l.spec.Quick) {
		hp.forgoExtra()
		return false
	}
	hp.awaitsExtra = !hp.seat.AcquireExtra(l.now().Sub(since) >= quick.Slow)
	if hp.awaitsExtra {
		hp.quickPool().extras.release()
		return false
	}
	hp.extraPermits++
	return true
}

func (hp *hostPool) forgoExtra() {
	if hp.awaitsExtra {
		hp.awaitsExtra = false
		hp.seat.ForgoExtra()
	}
}

func (hp *hostPool) returnExtra() {
	hp.extraPermits--
	hp.quickPool().extras.release()
	hp.seat.ReleaseExtra()
	hp.reportLogins()
}

// yieldExtras has the extra connections closed if their places are needed, or quick_pool_size has been lowered.
func (hp *hostPool) yieldExtras() {
	if hp.machine.Extras() == 0 {
		return
	}
	l := hp.lane
	mustAllYield := hp.quickPool().extras.mustYield(l.now(), l.spec.Quick)
	var yielding []*pool.Slot
	hp.entries(func(e *entry) {
		if e.slot.IsExtra() && (mustAllYield || e.mustYieldExtra()) {
			yielding = append(yielding, e.slot)
		}
	})
	for _, s := range yielding {
		hp.step(pool.Retire{Slot: s, Why: pool.WhyYielded})
	}
}

func (e *entry) mustYieldExtra() bool {
	l, state := e.hp.lane, e.slot.State()
	var c permits.Connection
	if state == pool.Idle {
		c.Idle = l.now().Sub(e.slot.Since())
	}
	if state != pool.Dialling && state != pool.Closing {
		c.Age = l.loop.Now().Sub(e.b.OpenedAt())
	}
	return e.hp.seat.MustYieldExtra(c)
}

// offerExtra publishes whether an extra connection is idle here. s may be nil.
func (s *sibling) offerExtra(isIdle bool) {
	if s != nil {
		s.hasIdleExtra.Store(isIdle)
	}
}

// wantExtra publishes since when a quick waiter lacks a connection here, or 0, and asks those who have one. s may be nil.
func (s *sibling) wantExtra(since mono.Time) {
	if s == nil {
		return
	}
	s.quickSince.Store(int64(since))
	for _, o := range *s.of.all.Load() {
		if since != 0 && o.hasIdleExtra.Load() {
			s.nudge(o)
		}
	}
}

// needsExtraMore returns the sibling that should get an idle extra connection, or nil. since is that of the quick waiter here, or 0.
// A connection serves one client between two moves. s may be nil.
func (s *sibling) needsExtraMore(e *entry, since mono.Time) *sibling {
	if s == nil || e.arrived && since != 0 {
		return nil
	}
	for _, o := range *s.of.all.Load() {
		theirs := mono.Time(o.quickSince.Load())
		isOlder := since == 0 || since.Sub(theirs) > extraLead
		if theirs != 0 && isOlder && o.incoming.Load() == 0 {
			return o
		}
	}
	return nil
}
