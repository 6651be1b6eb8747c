package permits

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"fencepost/internal/mono"
)

// rank is how badly a waiting seat needs a permit. Lower ranks are served first, and equal ones in the order in which they came.
type rank uint8

const (
	starved    rank = iota // its pool has no connection that could serve it
	belowShare             // its pool has less than its share
	wantsMore
	ranks
)

// queue is a heap of waiting seats.
type queue []*Seat

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].isBefore(q[j]) }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *queue) Push(seat any) {
	s := seat.(*Seat)
	s.index = len(*q)
	*q = append(*q, s)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	s := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	return s
}

func (s *Seat) isBefore(other *Seat) bool {
	if s.rank != other.rank {
		return s.rank < other.rank
	}
	if listens := s.account.pool.Listens; listens != other.account.pool.Listens {
		return listens // A listener's client holds a connection while it waits.
	}
	return s.since < other.since
}

// fullLimit returns a limit that has no room for the seat, or nil. It prefers the one at which the seat waits.
func (s *Seat) fullLimit() *limit {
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

func (s *Seat) waitAt(l *limit) {
	if s.waitsAt == nil {
		s.rank, s.since = wantsMore, s.ledger.now
	}
	if s.isExtra {
		s.rank = starved
	}
	if slices.Contains(s.kept, l) { // The limit has fallen, so the place is gone.
		s.kept = without(s.kept, l)
		l.kept--
	}
	if s.waitsAt != l {
		s.dequeue()
		s.waitsAt = l
		l.waiting[s.rank]++
		heap.Push(&l.queue, s)
	}
	if l.scope != ofPool {
		l.server.divide()
	}
	s.account.rerank()
	l.ask()
}

func (s *Seat) dequeue() {
	if l := s.waitsAt; l != nil {
		heap.Remove(&l.queue, s.index)
		l.waiting[s.rank]--
		s.waitsAt = nil
	}
}

func (s *Seat) withdraw() {
	s.dequeue()
	s.account.rerank()
	serve(s.dropKept()...)
}

// rerank ranks each waiting seat as if those before it had been served, so that a pool claims no more for having several event loops.
func (a *account) rerank() {
	ahead, hasStarved := 0, false
	for _, s := range a.seats {
		switch {
		case s.waitsAt == nil:
			continue
		case s.want.NeedsLogin, a.own().used+ahead == 0, !hasStarved && s.isStuck():
			hasStarved = true
			s.setRank(starved)
		case s.waitsAt.scope != ofPool && a.held()+ahead < a.share:
			s.setRank(belowShare)
		default:
			s.setRank(wantsMore)
		}
		ahead++
	}
}

const (
	// StuckAfter is how long clients wait in a pool whose connections all stay with their holders, before it counts as having none.
	// A pool that is merely slow would take turns from the others without end, so it waits for twice its pace.
	StuckAfter = time.Second
	// SlowestPace keeps the end of one long session from delaying that help for long.
	SlowestPace = 5 * time.Second
)

// isStuck holds for one permit only. Otherwise a pool whose clients wait for a lock would take all places, one after another.
func (s *Seat) isStuck() bool {
	a := s.account
	isAtSharedLimit := s.waitsAt != nil && s.waitsAt.scope != ofPool
	standsStill := s.want.HasWaitedLong && a.own().used > 0 && s.ledger.now.Sub(a.movedAt) >= max(StuckAfter, 2*s.pace)
	// While headroom is lacking, the place would go to that, and the pool that has made way would take it back.
	return isAtSharedLimit && standsStill && !a.wasHelped && s.waitsAt.shortfall() == 0
}

func (a *account) noteMove(at mono.Time) { a.movedAt, a.wasHelped = at, false }

func (s *Seat) setRank(r rank) {
	if r == s.rank {
		return
	}
	l, a := s.waitsAt, s.account
	l.waiting[s.rank]--
	l.waiting[r]++
	s.rank, s.since = r, s.ledger.now
	if r == starved {
		a.starvedSince = cmp.Or(a.starvedSince, s.since)
		s.since = a.starvedSince
	}
	heap.Fix(&l.queue, s.index)
}

// serve offers the free places of these limits to the seats that wait at them.
func serve(limits ...*limit) {
	for s := nextToServe(limits); s != nil; s = nextToServe(limits) {
		if full := s.fullLimit(); full != nil {
			s.keep(s.waitsAt)
			s.waitAt(full)
			continue
		}
		s.take()
		s.isOffered = true
		s.ledger.calls = append(s.ledger.calls, s.lane.Offer)
	}
}

func nextToServe(limits []*limit) (next *Seat) {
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

// contenders are the seats that may be the next to get a place. Headroom is not for everybody, so its users pass those before them.
func (l *limit) contenders() []*Seat {
	if len(l.queue) > 1 && l.headroom() == 0 {
		return l.queue[:1]
	}
	return l.queue
}

func (s *Seat) take() {
	if a := s.account; !s.isExtra {
		a.wasHelped = a.wasHelped || s.isStuck()
		a.movedAt = s.ledger.now
	}
	s.dequeue()
	s.dropKept()
	s.count(1)
}

// keep sets a free place aside for a while, for a seat that has a claim to it and must now wait at another limit. Otherwise a pool
// whose database and user are both at their limits would never find both free at once.
func (s *Seat) keep(l *limit) {
	if s.rank == wantsMore || s.isExtra || slices.Contains(s.kept, l) {
		return
	}
	l.kept++
	s.kept = append(s.kept, l)
	s.keptUntil = s.ledger.now.Add(longestTurn)
}

// dropKept returns the limits that have got a place back.
func (s *Seat) dropKept() []*limit {
	kept := s.kept
	s.kept = nil
	for _, l := range kept {
		l.kept--
	}
	return kept
}
