package lane

import (
	"sync"
	"sync/atomic"

	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/quick"
	"fencepost/internal/mono"
)

// This file carries out what package quick decides while a pool is congested. extras.go has the connections of quick_pool_size.

// Client is what the Receiver of a Checkout, and the holder of a backend, must implement to be told apart in a congested pool. The lane
// calls it on its loop.
type Client interface {
	// Kind describes the transaction that waits or runs.
	Kind() quick.Kind
	// WaitsWithBareBegin reports whether the checkout is for a BEGIN that can be answered without a server.
	WaitsWithBareBegin() bool
	// WaitsWithEmptyRequest reports whether the checkout may be answered with Echoed.
	WaitsWithEmptyRequest() bool
	// Transaction describes what the holder of a backend does now.
	Transaction() Transaction
}

// quickPool is what the lanes of all loops share for quick_pool_size, for one pool and one host.
type quickPool struct {
	congestion atomic.Pointer[congestion] // nil unless the pool is congested
	extras     extraBudget
}

// congestion lasts from a long wait until the pool has a connection to spare.
type congestion struct {
	mu    sync.Mutex // guards known; nothing else is locked while it is held
	known quick.Congestion
}

// overtaking is a host pool's part in a congestion. It is the pool machine's Order.
type overtaking struct {
	*congestion
	hp        *hostPool
	joined    mono.Time
	shortlist quick.Shortlist[listed]
}

// listed is a checkout on a shortlist. The turn tells it from a later checkout in the same memory.
type listed struct {
	co   *Checkout
	at   *hostPool
	turn uint64
}

// StillWaits implements quick.Waiter.
func (w listed) StillWaits() bool { return w.co.Queued() && w.co.at == w.at && w.co.Turn == w.turn }

func (hp *hostPool) quickPool() *quickPool { return &hp.whole.quick }

// tickCongestion notices the beginning of a congestion, and waiters whose standing has improved.
func (hp *hostPool) tickCongestion() {
	if hp.hasLongWait() && hp.quickPool().congestion.CompareAndSwap(nil, &congestion{}) {
		hp.sibling.nudgeAll()
	}
	hp.followCongestion()
	if o := hp.overtaking; o != nil {
		o.shortlist = quick.Shortlist[listed]{}
		for _, w := range hp.machine.Waiters() {
			o.consider(w.Owner.(*Checkout))
		}
	}
}

// hasLongWait does not count the time of a PAUSE, or that before the primary was known.
func (hp *hostPool) hasLongWait() bool {
	l := hp.lane
	since := max(hp.machine.OldestWait(), l.viewSince, l.resumed)
	return l.mayOvertake() && hp.machine.Waiting() > 0 && l.now().Sub(since) >= quick.Slow
}

func (l *Lane) mayOvertake() bool { return l.spec.Quick > 0 && !l.paused }

// followCongestion joins or leaves a congestion that any loop has begun or ended.
func (hp *hostPool) followCongestion() {
	current := hp.quickPool().congestion.Load()
	if hp.overtaking != nil && hp.overtaking.congestion != current {
		hp.leaveCongestion()
	}
	if hp.overtaking == nil && current != nil && hp.lane.key.Replication == nil {
		hp.joinCongestion(current)
	}
}

func (hp *hostPool) joinCongestion(c *congestion) {
	o := &overtaking{congestion: c, hp: hp, joined: hp.lane.now()}
	hp.overtaking = o
	hp.machine.Order = o
	hp.lane.stats.Congested++
	hp.entries(o.followHolder)
	hp.postponeBegins()
}

// postponeBegins sends back the clients that wait with nothing but a BEGIN. They would all look alike, and one of them that then waits for
// a lock would keep the trial for good.
func (hp *hostPool) postponeBegins() {
	l := hp.lane
	onlyBegins := func(w *pool.Waiter) bool {
		client, isClient := w.Owner.(*Checkout).Receiver.(Client)
		return isClient && client.WaitsWithBareBegin()
	}
	for _, w := range hp.machine.Withdraw(onlyBegins) {
		co := w.Owner.(*Checkout)
		l.waiters.answered(co)
		l.root.Send(co.From, &Postponed{Req: co.Req})
	}
}

func (hp *hostPool) leaveCongestion() {
	o := hp.overtaking
	if o == nil {
		return
	}
	hp.overtaking = nil
	hp.machine.Order = nil
	hp.lane.stats.Congested--
	hp.sibling.wantExtra(0)
	hp.forgoExtra()
	o.mu.Lock()
	defer o.mu.Unlock()
	hp.entries(func(e *entry) {
		o.known.Forget(e.run)
		e.run = nil
	})
}

// serveCongested runs after every message while the lane has a congested pool.
func (hp *hostPool) serveCongested() {
	o := hp.overtaking
	switch {
	case o == nil:
	case hp.lane.mayOvertake() && !hp.hasRoom():
		o.serveExtras()
	default:
		hp.quickPool().congestion.CompareAndSwap(o.congestion, nil)
		hp.leaveCongestion()
		hp.sibling.nudgeAll()
	}
}

// hasRoom reports whether a new client would get a connection of pool_size. An empty queue is not enough: while slow transactions hold
// every connection, each quick client would have to wait for another congestion to begin.
func (hp *hostPool) hasRoom() bool {
	if hp.machine.Waiting() > 0 || hp.sibling.other((*sibling).lacks) {
		return false
	}
	return hp.machine.Free() > 0 || !hp.isFull()
}

// isFull reports whether the pool has all the ordinary connections that pool_size allows, or that a shared limit does.
func (hp *hostPool) isFull() bool {
	return hp.seat.PoolUsed() >= hp.lane.spec.Size || hp.seat.IsHeldBack()
}

// kindOf reads a waiter's request, once for each checkout.
func kindOf(co *Checkout) quick.Kind {
	if client, isClient := co.Receiver.(Client); isClient && !co.hasKind {
		co.kind = client.Kind()
		co.hasKind = true
	}
	return co.kind
}

// consider puts a checkout on the shortlist if it waits here, and may overtake.
func (o *overtaking) consider(co *Checkout) {
	if _, isClient := co.Receiver.(Client); !isClient || !co.Queued() || co.at != o.hp {
		return
	}
	candidate := quick.Candidate[listed]{Waiter: listed{co, o.hp, co.Turn}, Kind: kindOf(co), Enqueued: co.Enqueued}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.shortlist.Add(o.hp.lane.now(), &o.known, candidate)
}

// Next implements pool.Order.
func (o *overtaking) Next(now mono.Time, s *pool.Slot) *pool.Waiter {
	m, e := o.hp.machine, s.Owner.(*entry)
	if !quick.MayReorder(now, m.OldestWait(), o.hp.lane.spec.WaitLimit) {
		return nil
	}
	if now < e.lentUntil {
		if w := o.overtake(e); w != nil {
			return w
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.known.IsDoomed(now, m.OldestWait()) {
		return m.Newest()
	}
	return nil
}

// overtake chooses a quick waiter for a backend, or returns nil. Its run begins under the same lock, so two loops never both begin a trial.
func (o *overtaking) overtake(e *entry) *pool.Waiter {
	l := o.hp.lane
	o.mu.Lock()
	defer o.mu.Unlock()
	next, standing := o.shortlist.Next(l.now(), &o.known)
	if standing == quick.Ordinary {
		return nil
	}
	e.run = &quick.Run{Kind: next.Kind, Enqueued: next.Enqueued, Started: l.now(), Overtook: true, IsTrial: standing == quick.Untried}
	e.arrived = false
	o.known.Begin(e.run)
	l.stats.QuickGrants++
	return &next.Waiter.co.Waiter
}

// nextQuickSince is when the waiter came that overtake would choose, or 0 if there is none.
func (o *overtaking) nextQuickSince() mono.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	next, _ := o.shortlist.Next(o.hp.lane.now(), &o.known)
	return next.Enqueued
}

// servedInOrder notes the run of a checkout whose turn it was.
func (o *overtaking) servedInOrder(e *entry, co *Checkout) {
	o.begin(e, &quick.Run{Kind: kindOf(co), Enqueued: co.Enqueued, Started: o.hp.lane.now()})
}

func (o *overtaking) begin(e *entry, run *quick.Run) {
	e.run = run
	o.mu.Lock()
	defer o.mu.Unlock()
	o.known.Begin(run)
}

// endRun is called when a backend is at rest or gone. That may be long after its checkin, if its client has left a statement behind.
func (e *entry) endRun(isComplete bool) {
	if e.run == nil {
		return
	}
	o := e.hp.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	e.lentUntil = max(e.lentUntil, o.known.End(e.hp.lane.now(), e.run, isComplete))
	e.run = nil
}

// gaveUp notes that the holder of a backend has cancelled its request, or has left.
func (e *entry) gaveUp() {
	// A client that was served may cancel for reasons of its own. The pool is blamed only while its queue lasts, and once for each wait.
	cameFromLastingQueue := e.lease.waited >= quick.Slow && e.hp.machine.Waiting() > 0
	if l := e.hp.lane; cameFromLastingQueue && !l.spec.Session {
		l.giveUps.note(l.now())
	}
	e.lease.waited = 0
	if e.run == nil {
		return
	}
	o := e.hp.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	o.known.GaveUpRunning(e.hp.lane.now(), e.run)
}

// gaveUpWaiting notes that a client in the queue has cancelled its request, or has left.
func (hp *hostPool) gaveUpWaiting(co *Checkout) {
	l, o := hp.lane, hp.overtaking
	if l.now().Sub(co.Enqueued) >= quick.Slow {
		l.giveUps.note(l.now())
	}
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.known.GaveUpWaiting(l.now(), co.Enqueued)
}

// IsQuick reports whether a checkout waits in a congested pool, and counts as quick there. It must be called on the lane's loop.
func IsQuick(co *Checkout) bool {
	if !co.Queued() || !co.hasKind || co.at.overtaking == nil {
		return false
	}
	o := co.at.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.known.Judge(o.hp.lane.now(), co.kind) == quick.Quick
}

func (hp *hostPool) quickWaiters() (n int) {
	if hp.overtaking == nil {
		return 0
	}
	for _, w := range hp.machine.Waiters() {
		if IsQuick(w.Owner.(*Checkout)) {
			n++
		}
	}
	return n
}
