package lane

import (
	"sync"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/permits"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
	"fencepost/internal/monotime"
)

// The connections of quick_pool_size are extra connections: they take no permit of pool_size, but they take a permit of each other limit.
// Package permits reserves places for them under those limits, and says when they must be closed.

const (
	// quickConnRetryDelay is how long no extra connection is opened after a login has failed.
	quickConnRetryDelay = 5 * time.Second
	// quickConnHandoverLead is how much longer another loop's quick waiter must have waited than this loop's, to be handed an extra
	// connection that both want.
	quickConnHandoverLead = 5 * time.Millisecond
)

// quickConnBudget counts the extra connections (quick_pool_size) that a pool has to one host, on all event loops.
type quickConnBudget struct {
	mu   sync.Mutex // guards what follows; nothing else is locked while it is held
	used int
	// No extra connection is opened before retryAt. Until closeUntil, all existing extra connections must be closed.
	retryAt, closeUntil monotime.Time
}

func (b *quickConnBudget) acquire(now monotime.Time, limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used >= limit || now < b.retryAt {
		return false
	}
	b.used++
	return true
}

func (b *quickConnBudget) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used--
}

// noteFailedLogin delays new extra connections after a failed login, whether that was for an ordinary or an extra connection. needsRoom
// says that the server had no free slot for an ordinary connection, so the existing extra connections must close too.
func (b *quickConnBudget) noteFailedLogin(now monotime.Time, needsRoom bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retryAt = now.Add(quickConnRetryDelay)
	if needsRoom {
		b.closeUntil = b.retryAt
	}
}

func (b *quickConnBudget) mustCloseAll(now monotime.Time, limit int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used > limit || now < b.closeUntil
}

// IsQuickPoolConn reports whether a leased backend is one of the extra connections that quick_pool_size allows for clients with short
// transactions. It must be called on the lane's loop.
func IsQuickPoolConn(b *backend.Backend) bool {
	e := owner(b)
	return e != nil && e.slot.IsQuickConn()
}

// serveQuickConns gives idle extra connections (quick_pool_size) to waiting clients with short transactions, on this event loop or on
// another. If none is idle for such a client, it opens one or asks the other loops for one.
func (o *priorityScheduler) serveQuickConns() {
	hp, s := o.hp, o.hp.sibling
	for {
		idle, since := hp.machine.IdleQuickConn(), o.nextQuickEnqueuedAt()
		s.publishIdleQuickConn(idle != nil)
		if idle == nil && since != 0 {
			if hp.openQuickConn(since) {
				since = 0
			}
			s.requestQuickConn(since)
			return
		}
		s.requestQuickConn(0)
		hp.stopAwaitingQuickPermit()
		if idle == nil {
			return
		}
		e := idle.Owner.(*entry)
		if to := s.quickConnRecipient(e, since); to != nil && s.give(e, to) {
			continue
		}
		w := o.pickQuickWaiter(e)
		if w == nil {
			return
		}
		hp.step(pool.GrantExtra{Slot: idle, Waiter: w})
	}
}

// openQuickConn opens an extra connection (quick_pool_size) if the pool is full and the shared limits allow it, and reports whether it has.
// The parameter since is when the client that needs it began to wait.
func (hp *hostPool) openQuickConn(since monotime.Time) bool {
	l := hp.lane
	isFull := hp.machine.Count(pool.Dialling) == 0 && hp.isFull()
	mayOpen := isFull && !l.draining && !l.deps.Room.IsSlotReservedAgainst(hp.connReserveLogin())
	if !mayOpen {
		hp.stopAwaitingQuickPermit()
		return false
	}
	if !hp.acquireQuickPermit(since) {
		return false
	}
	if l.shares && !hp.sibling.mayDial() {
		hp.releaseQuickPermit()
		return false
	}
	hp.step(pool.OpenExtra{})
	return true
}

func (hp *hostPool) acquireQuickPermit(since monotime.Time) bool {
	l := hp.lane
	if !hp.quickPool().budget.acquire(l.now(), l.spec.Quick) {
		hp.stopAwaitingQuickPermit()
		return false
	}
	hp.awaitsExtra = !hp.seat.AcquireQuick(l.now().Sub(since) >= priority.SlowThreshold)
	if hp.awaitsExtra {
		hp.quickPool().budget.release()
		return false
	}
	hp.extraPermits++
	return true
}

func (hp *hostPool) stopAwaitingQuickPermit() {
	if hp.awaitsExtra {
		hp.awaitsExtra = false
		hp.seat.StopWaitingForQuick()
	}
}

func (hp *hostPool) releaseQuickPermit() {
	hp.extraPermits--
	hp.quickPool().budget.release()
	hp.seat.ReleaseQuick()
	hp.reportLogins()
}

// closeExcessQuickConns has extra connections (quick_pool_size) closed if other connections need their places under a limit, or if that
// setting has been lowered.
func (hp *hostPool) closeExcessQuickConns() {
	if hp.machine.QuickConnCount() == 0 {
		return
	}
	l := hp.lane
	mustAllYield := hp.quickPool().budget.mustCloseAll(l.now(), l.spec.Quick)
	var yielding []*pool.Slot
	hp.entries(func(e *entry) {
		if e.slot.IsQuickConn() && (mustAllYield || e.mustCloseQuickConn()) {
			yielding = append(yielding, e.slot)
		}
	})
	for _, s := range yielding {
		hp.step(pool.Retire{Slot: s, Why: pool.WhyYielded})
	}
}

func (e *entry) mustCloseQuickConn() bool {
	l, state := e.hp.lane, e.slot.State()
	var c permits.IdleConn
	if state == pool.Idle {
		c.IdleFor = l.now().Sub(e.slot.Since())
	}
	if state != pool.Dialling && state != pool.Closing {
		c.Age = l.loop.Now().Sub(e.b.OpenedAt())
	}
	return e.hp.seat.MustCloseQuickConn(c)
}

// publishIdleQuickConn lets the other event loops see whether this one has an idle extra connection (quick_pool_size). s may be nil.
func (s *sibling) publishIdleQuickConn(isIdle bool) {
	if s != nil {
		s.hasIdleExtra.Store(isIdle)
	}
}

// requestQuickConn asks the other event loops for an extra connection (quick_pool_size), and notifies those that have an idle one. The
// parameter since is when the client that needs it began to wait. A value of 0 withdraws the request. s may be nil.
func (s *sibling) requestQuickConn(since monotime.Time) {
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

// quickConnRecipient returns the pool on another event loop that should get the idle extra connection e (quick_pool_size), or nil. The
// parameter since is when a client on this loop began to wait for such a connection, or 0 if none waits. A connection that has just arrived
// serves that client before it moves again. s may be nil.
func (s *sibling) quickConnRecipient(e *entry, since monotime.Time) *sibling {
	if s == nil || e.arrived && since != 0 {
		return nil
	}
	for _, o := range *s.of.all.Load() {
		theirs := monotime.Time(o.quickSince.Load())
		isOlder := since == 0 || since.Sub(theirs) > quickConnHandoverLead
		if theirs != 0 && isOlder && o.incoming.Load() == 0 {
			return o
		}
	}
	return nil
}
