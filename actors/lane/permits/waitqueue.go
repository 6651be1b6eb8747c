package permits

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"fencepost/internal/monotime"
)

// waitRank is how badly a waiting lane needs a permit for a server connection. Lower ranks are served first. Within a rank, pools of shared
// LISTEN connections go first, and otherwise the lane that got the rank first.
type waitRank uint8

const (
	starved    waitRank = iota // the lane needs a login, waits for a quick connection, or its pool has no connection or is stuck
	belowShare                 // the lane's pool has less than its fair share
	delayed                    // a client has waited for BusyClientGap, for a slot that its pool uses with other login settings
	wantsMore
	rankCount
)

// waitQueue is a heap of the lane accounts that wait at one limit.
type waitQueue []*LaneAccount

func (q waitQueue) Len() int           { return len(q) }
func (q waitQueue) Less(i, j int) bool { return q[i].isBefore(q[j]) }

func (q waitQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].queueIndex = i
	q[j].queueIndex = j
}

func (q *waitQueue) Push(seat any) {
	s := seat.(*LaneAccount)
	s.queueIndex = len(*q)
	*q = append(*q, s)
}

func (q *waitQueue) Pop() any {
	last := len(*q) - 1
	s := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	return s
}

func (s *LaneAccount) isBefore(other *LaneAccount) bool {
	if s.rank != other.rank {
		return s.rank < other.rank
	}
	if listens := s.account.pool.IsListener; listens != other.account.pool.IsListener {
		return listens // A listener's client holds a connection while it waits.
	}
	return s.rankedAt < other.rankedAt
}

// fullLimit returns a limit that has no slot for the account's request, or nil. It prefers the limit at which the account already waits.
func (s *LaneAccount) fullLimit() *limit {
	if s.waitsAt != nil && !s.waitsAt.hasRoomFor(s) {
		return s.waitsAt
	}
	for _, l := range s.account.limits {
		if !l.hasRoomFor(s) {
			return l
		}
	}
	return nil
}

func (s *LaneAccount) waitAt(l *limit) {
	if s.waitsAt == nil {
		s.rank = wantsMore
		s.rankedAt = s.ledger.now
	}
	if s.isQuickWaiter {
		s.rank = starved
	}
	if slices.Contains(s.reservedAt, l) { // The limit has fallen, so the reserved slot is gone.
		s.reservedAt = without(s.reservedAt, l)
		l.reservedSlots--
	}
	if s.waitsAt != l {
		s.dequeue()
		s.waitsAt = l
		l.waitersByRank[s.rank]++
		heap.Push(&l.queue, s)
	}
	if l.scope == wholePoolScope {
		s.account.noteWaitAtWholePool()
	}
	if l.scope != poolScope {
		l.server.updateShares()
	}
	s.account.rerank()
	l.requestReclaim()
}

func (s *LaneAccount) dequeue() {
	if l := s.waitsAt; l != nil {
		heap.Remove(&l.queue, s.queueIndex)
		l.waitersByRank[s.rank]--
		s.waitsAt = nil
	}
}

func (s *LaneAccount) stopWaiting() {
	s.dequeue()
	s.account.rerank()
	offerFreeSlots(s.dropReservedSlots()...)
}

// rerank sets the priority (waitRank) of each waiting lane of the pool. It ranks each lane as if the lanes before it had already got a
// connection, so that a pool cannot claim more by waiting on several event loops.
func (a *poolAccount) rerank() {
	ahead, hasStarved := 0, false
	for _, s := range a.lanes {
		switch {
		case s.waitsAt == nil:
			continue
		case s.request.NeedsLogin, a.poolLimit().used+ahead == 0, !hasStarved && s.isStuck():
			hasStarved = true
			s.setRank(starved)
		case s.waitsAt.scope != poolScope && a.keptConns()+ahead < a.fairShare:
			s.setRank(belowShare)
		case s.waitsAt.scope == wholePoolScope && s.request.IsDelayed:
			s.setRank(delayed)
		default:
			s.setRank(wantsMore)
		}
		ahead++
	}
}

const (
	// PoolStuckAfter is how long clients must wait in a pool whose connections all stay leased, before the pool is ranked as if it had no
	// connection. A pool that is merely slow would take slots from the others without end, so it must also wait for twice its
	// SlowLeaseTime.
	PoolStuckAfter = time.Second
	// MaxSlowLeaseTime caps LaneUsage.SlowLeaseTime. Otherwise the end of one long session would long delay the help for a stuck pool.
	MaxSlowLeaseTime = 5 * time.Second
)

// isStuck reports whether the pool waits at a limit that it shares with other pools, while none of its connections makes progress. Being
// stuck earns a pool a permit for only one more connection, until it makes progress again. Otherwise a pool whose clients wait for a lock
// would take all slots, one after another.
func (s *LaneAccount) isStuck() bool {
	a := s.account
	isAtSharedLimit := s.waitsAt != nil && s.waitsAt.scope != poolScope
	standsStill := s.request.HasWaitedLong && a.poolLimit().used > 0 && s.ledger.now.Sub(a.lastProgressAt) >= max(PoolStuckAfter, 2*s.slowLeaseTime)
	// While the limit lacks headroom, a freed slot would go to the headroom, and the pool that gave it up would take it back.
	return isAtSharedLimit && standsStill && !a.gotStuckPermit && s.waitsAt.headroomShortfall() == 0
}

func (a *poolAccount) noteProgress(at monotime.Time) {
	a.lastProgressAt = at
	a.gotStuckPermit = false
}

func (s *LaneAccount) setRank(r waitRank) {
	if r == s.rank {
		return
	}
	l, a := s.waitsAt, s.account
	l.waitersByRank[s.rank]--
	l.waitersByRank[r]++
	s.rank = r
	s.rankedAt = s.ledger.now
	if r == starved {
		a.starvedSince = cmp.Or(a.starvedSince, s.rankedAt)
		s.rankedAt = a.starvedSince
	}
	heap.Fix(&l.queue, s.queueIndex)
}

// offerFreeSlots offers the free slots of the given limits to the lanes that wait at them.
func offerFreeSlots(limits ...*limit) {
	for s := nextToServe(limits); s != nil; s = nextToServe(limits) {
		if full := s.fullLimit(); full != nil {
			s.reserveSlot(s.waitsAt)
			s.waitAt(full)
			continue
		}
		s.takePermit()
		s.isOffered = true
		s.ledger.pendingCallbacks = append(s.ledger.pendingCallbacks, s.lane.OnPermitOffered)
	}
}

func nextToServe(limits []*limit) (next *LaneAccount) {
	for _, l := range limits {
		for _, s := range l.contenders() {
			isEarlier := next == nil || s.isBefore(next)
			if isEarlier && l.hasRoomFor(s) {
				next = s
			}
		}
	}
	return next
}

// contenders returns the waiting accounts that may be the next to get a slot. That is only the first one, unless the limit keeps headroom,
// which means slots that ordinary work may not use. Then it is all of them, because accounts that may use the headroom overtake those that
// may not.
func (l *limit) contenders() []*LaneAccount {
	if len(l.queue) > 1 && l.headroom() == 0 {
		return l.queue[:1]
	}
	return l.queue
}

func (s *LaneAccount) takePermit() {
	if a := s.account; !s.isQuickWaiter {
		a.gotStuckPermit = a.gotStuckPermit || s.isStuck()
		a.lastProgressAt = s.ledger.now
	}
	s.dequeue()
	s.dropReservedSlots()
	s.addPermits(1)
}

// reserveSlot sets a free slot of l aside for a while. It is for an account that is entitled to the slot, but must first wait at another
// limit. Otherwise a pool whose database and user are both at their limits would never find both free at once.
func (s *LaneAccount) reserveSlot(l *limit) {
	if s.rank > belowShare || s.isQuickWaiter || slices.Contains(s.reservedAt, l) {
		return
	}
	l.reservedSlots++
	s.reservedAt = append(s.reservedAt, l)
	s.reservedUntil = s.ledger.now.Add(longestTimeSlice)
}

// dropReservedSlots gives up the account's reserved slots, and returns the limits that have got a slot back.
func (s *LaneAccount) dropReservedSlots() []*limit {
	kept := s.reservedAt
	s.reservedAt = nil
	for _, l := range kept {
		l.reservedSlots--
	}
	return kept
}
