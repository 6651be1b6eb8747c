package lane

import (
	"sync"
	"sync/atomic"

	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
	"fencepost/internal/monotime"
)

// This file carries out the decisions of package priority while a pool is congested. quickconns.go manages the connections of
// quick_pool_size.

// ClassifiableClient lets a congested pool classify a client's transactions. The Receiver of a Checkout, and the holder of a backend, must
// implement it to be classified. The lane calls its methods on the lane's event loop.
type ClassifiableClient interface {
	// TransactionKind describes the transaction that waits or runs.
	TransactionKind() priority.TransactionKind
	// WaitsWithBareBegin reports whether the checkout is for a BEGIN that can be answered without a server.
	WaitsWithBareBegin() bool
	// WaitsWithEmptyRequest reports whether the checkout is for an empty request (a ping), which may be answered with Echoed.
	WaitsWithEmptyRequest() bool
	// CurrentTransaction describes what the holder of a backend does now.
	CurrentTransaction() HolderTransaction
}

// sharedQuickPool is the state for quick_pool_size that the lanes of all event loops share, for one pool and one host.
type sharedQuickPool struct {
	congestion atomic.Pointer[sharedCongestion] // nil unless the pool is congested
	budget     quickConnBudget
}

// sharedCongestion is one period of congestion, which all event loops share. It begins when a client has waited long. It ends when the pool
// has a connection to spare, is paused, or no longer has a quick_pool_size.
type sharedCongestion struct {
	mu    sync.Mutex // guards state; nothing else is locked while it is held
	state priority.Congestion
}

// priorityScheduler chooses which waiters of one host pool overtake during a congestion. It is installed as the pool machine's Order.
type priorityScheduler struct {
	*sharedCongestion
	hp        *hostPool
	joinedAt  monotime.Time
	shortlist priority.CandidateList[queuedCheckout]
}

// queuedCheckout refers to a waiting checkout, in the list of waiters that may overtake or among the queued pings. The field turn
// distinguishes it from a later checkout that reuses the same memory.
type queuedCheckout struct {
	co   *Checkout
	hp   *hostPool
	turn uint64
}

// StillWaits implements priority.Waiter.
func (w queuedCheckout) StillWaits() bool {
	return w.co.Queued() && w.co.at == w.hp && w.co.Turn == w.turn
}

func (hp *hostPool) quickPool() *sharedQuickPool { return &hp.whole.quick }

// tickCongestion detects the beginning of a congestion. During a congestion it rebuilds the shortlist, to find waiters whose priority class
// has improved.
func (hp *hostPool) tickCongestion() {
	if hp.hasLongWait() && hp.quickPool().congestion.CompareAndSwap(nil, &sharedCongestion{}) {
		hp.sibling.nudgeAll()
	}
	hp.syncCongestion()
	if o := hp.overtaking; o != nil {
		o.shortlist = priority.CandidateList[queuedCheckout]{}
		for _, w := range hp.machine.Waiters() {
			o.addCandidate(w.Owner.(*Checkout))
		}
	}
}

// hasLongWait reports whether the oldest waiter has waited for priority.SlowThreshold, in a pool that allows overtaking. Time during a
// PAUSE, or before the primary was known, does not count.
func (hp *hostPool) hasLongWait() bool {
	l := hp.lane
	since := max(hp.machine.OldestWait(), l.viewSince, l.resumed)
	return l.allowsOvertaking() && hp.machine.Waiting() > 0 && l.now().Sub(since) >= priority.SlowThreshold
}

func (l *Lane) allowsOvertaking() bool { return l.spec.Quick > 0 && !l.paused }

// syncCongestion joins or leaves a congestion that any loop has begun or ended.
func (hp *hostPool) syncCongestion() {
	current := hp.quickPool().congestion.Load()
	if hp.overtaking != nil && hp.overtaking.sharedCongestion != current {
		hp.leaveCongestion()
	}
	if hp.overtaking == nil && current != nil && hp.lane.key.Replication == nil {
		hp.joinCongestion(current)
	}
}

func (hp *hostPool) joinCongestion(c *sharedCongestion) {
	o := &priorityScheduler{sharedCongestion: c, hp: hp, joinedAt: hp.lane.now()}
	hp.overtaking = o
	hp.machine.Order = o
	hp.lane.stats.Congested++
	hp.entries(o.trackHolderTransaction)
	hp.postponeBareBegins()
}

// postponeBareBegins tells the clients that wait with nothing but a BEGIN to ask again with their first statement (Postponed). Otherwise
// they would all have the same transaction kind, and one of them would run as that kind's trial, which measures whether the kind is quick.
// If that transaction then waited for a lock, the trial would never end.
func (hp *hostPool) postponeBareBegins() {
	l := hp.lane
	onlyBegins := func(w *pool.Waiter) bool {
		client, isClient := w.Owner.(*Checkout).Receiver.(ClassifiableClient)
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
	hp.sibling.requestQuickConn(0)
	hp.stopAwaitingQuickPermit()
	o.mu.Lock()
	defer o.mu.Unlock()
	hp.entries(func(e *entry) {
		o.state.ForgetRun(e.run)
		e.run = nil
	})
}

// serveCongested serves the quick waiters, or ends the congestion if the pool has a spare connection or no longer allows overtaking. It
// runs after every message while the lane has a congested pool.
func (hp *hostPool) serveCongested() {
	o := hp.overtaking
	switch {
	case o == nil:
	case hp.lane.allowsOvertaking() && !hp.hasSpareConnection():
		o.serveQuickConns()
	default:
		hp.quickPool().congestion.CompareAndSwap(o.sharedCongestion, nil)
		hp.leaveCongestion()
		hp.sibling.nudgeAll()
	}
}

// hasSpareConnection reports whether a new client would get one of the pool_size ordinary connections without waiting. An empty queue is
// not enough to end a congestion: while slow transactions hold every connection, each quick client would have to wait for another
// congestion to begin.
func (hp *hostPool) hasSpareConnection() bool {
	if hp.machine.Waiting() > 0 || hp.sibling.other((*sibling).lacks) {
		return false
	}
	return hp.machine.IdleRegularConnCount() > 0 || !hp.isFull()
}

// isFull reports whether the pool has all the ordinary connections that pool_size or a shared limit allows.
func (hp *hostPool) isFull() bool {
	return hp.seat.PoolUsed() >= hp.lane.spec.Size || hp.seat.IsBlockedByHeadroom()
}

// transactionKindOf returns the kind of a waiter's transaction. It reads the waiter's request only once for each checkout.
func transactionKindOf(co *Checkout) priority.TransactionKind {
	if client, isClient := co.Receiver.(ClassifiableClient); isClient && !co.hasKind {
		co.kind = client.TransactionKind()
		co.hasKind = true
	}
	return co.kind
}

// addCandidate puts a checkout on the shortlist if it waits in this host pool and may overtake.
func (o *priorityScheduler) addCandidate(co *Checkout) {
	if _, isClient := co.Receiver.(ClassifiableClient); !isClient || !co.Queued() || co.at != o.hp {
		return
	}
	candidate := priority.Candidate[queuedCheckout]{Waiter: queuedCheckout{co, o.hp, co.Turn}, Kind: transactionKindOf(co), Enqueued: co.Enqueued}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.shortlist.Add(o.hp.lane.now(), &o.state, candidate)
}

// PickWaiter implements pool.WaiterPicker.
func (o *priorityScheduler) PickWaiter(now monotime.Time, s *pool.Slot) *pool.Waiter {
	m, e := o.hp.machine, s.Owner.(*entry)
	if !priority.MayReorder(now, m.OldestWait(), o.hp.lane.spec.WaitLimit) {
		return nil
	}
	if now < e.lentUntil {
		if w := o.pickQuickWaiter(e); w != nil {
			return w
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state.IsLikelyToGiveUp(now, m.OldestWait()) {
		return m.NewestWaiter()
	}
	return nil
}

// pickQuickWaiter chooses a waiter that may overtake the queue to get the backend e, or returns nil. Under the same lock it records that
// the waiter's transaction has begun (a priority.TransactionRun). Two event loops therefore never both begin a trial, the transaction that
// measures whether an untried transaction kind is quick.
func (o *priorityScheduler) pickQuickWaiter(e *entry) *pool.Waiter {
	l := o.hp.lane
	o.mu.Lock()
	defer o.mu.Unlock()
	next, class := o.shortlist.Next(l.now(), &o.state)
	if class == priority.Ordinary {
		return nil
	}
	e.run = &priority.TransactionRun{Kind: next.Kind, Enqueued: next.Enqueued, Started: l.now(), Overtook: true, IsTrial: class == priority.Untried}
	e.arrived = false
	o.state.BeginRun(e.run)
	l.stats.QuickGrants++
	return &next.Waiter.co.Waiter
}

// nextQuickEnqueuedAt returns when the waiter that pickQuickWaiter would choose was enqueued, or 0 if there is no such waiter.
func (o *priorityScheduler) nextQuickEnqueuedAt() monotime.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	next, _ := o.shortlist.Next(o.hp.lane.now(), &o.state)
	return next.Enqueued
}

// beginOrdinaryRun begins the record of a transaction's use of the backend e (a priority.TransactionRun), for a checkout that gets e
// without overtaking.
func (o *priorityScheduler) beginOrdinaryRun(e *entry, co *Checkout) {
	o.beginRun(e, &priority.TransactionRun{Kind: transactionKindOf(co), Enqueued: co.Enqueued, Started: o.hp.lane.now()})
}

func (o *priorityScheduler) beginRun(e *entry, run *priority.TransactionRun) {
	e.run = run
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.BeginRun(run)
}

// endPriorityRun ends the record of a transaction's use of the backend (a priority.TransactionRun), if there is one. It is called when the
// transaction is over, or the backend has left the pool. That may be long after the checkin, if the client has left while a statement was
// running.
func (e *entry) endPriorityRun(isComplete bool) {
	if e.run == nil {
		return
	}
	o := e.hp.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	e.lentUntil = max(e.lentUntil, o.state.EndRun(e.hp.lane.now(), e.run, isComplete))
	e.run = nil
}

// noteHolderGaveUp notes that the holder of a backend has cancelled its request, or has left.
func (e *entry) noteHolderGaveUp() {
	// A client that was served may cancel for reasons of its own. So this counts against the pool only if the client had waited long and
	// others still wait, and only once for each wait.
	cameFromLastingQueue := e.lease.waited >= priority.SlowThreshold && e.hp.machine.Waiting() > 0
	if l := e.hp.lane; cameFromLastingQueue && !l.spec.Session {
		l.giveUps.record(l.now())
	}
	e.lease.waited = 0
	if e.run == nil {
		return
	}
	o := e.hp.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.NoteGaveUpRunning(e.hp.lane.now(), e.run)
}

// noteWaiterGaveUp notes that a client in the queue has cancelled its request, or has left.
func (hp *hostPool) noteWaiterGaveUp(co *Checkout) {
	l, o := hp.lane, hp.overtaking
	if l.now().Sub(co.Enqueued) >= priority.SlowThreshold {
		l.giveUps.record(l.now())
	}
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.NoteGaveUpWaiting(l.now(), co.Enqueued)
}

// IsQuickWaiter reports whether a checkout waits in a congested pool, and counts as quick there. It must be called on the lane's loop.
func IsQuickWaiter(co *Checkout) bool {
	if !co.Queued() || !co.hasKind || co.at.overtaking == nil {
		return false
	}
	o := co.at.overtaking
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state.Classify(o.hp.lane.now(), co.kind) == priority.Quick
}

func (hp *hostPool) countQuickWaiters() (n int) {
	if hp.overtaking == nil {
		return 0
	}
	for _, w := range hp.machine.Waiters() {
		if IsQuickWaiter(w.Owner.(*Checkout)) {
			n++
		}
	}
	return n
}
