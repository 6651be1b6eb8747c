package frontend

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
)

// This file explains full pools. An event loop reports long waits to the admin actor, for the log. A client that is refused because its
// pool is full gets an error that says what the pool's holders are doing. A holder is a client that has one of the pool's connections. The
// holders are spread over all loops, so the refusal is delayed until every loop has counted its own, or holderCountTimeout has passed.

const (
	// LongWaitThreshold is how long a client must have waited for a server connection before the wait is explained to operators.
	LongWaitThreshold = time.Second
	// holderCountTimeout is how long a refusal waits for the loops to count their holders, and how long the counts are reused for further
	// refusals.
	holderCountTimeout = 100 * time.Millisecond
)

// HolderStateCounts is the number of clients that hold a server connection, by state.
type HolderStateCounts map[HolderState]int

// String lists the counts, with the most frequent state first.
func (s HolderStateCounts) String() string {
	var parts []string
	for _, state := range slices.SortedFunc(maps.Keys(s), func(a, b HolderState) int { return cmp.Or(s[b]-s[a], cmp.Compare(a, b)) }) {
		parts = append(parts, fmt.Sprintf("%d %s", s[state], state))
	}
	return strings.Join(parts, ", ")
}

// holdersByPool has the counts of holders for each pool.
type holdersByPool map[lane.PoolKey]HolderStateCounts

func (c holdersByPool) add(pool lane.PoolKey, state HolderState, n int) {
	if c[pool] == nil {
		c[pool] = HolderStateCounts{}
	}
	c[pool][state] += n
}

// longWaitTracker is an event loop's state for reporting long waits, and for the refusals that wait until the holders are counted.
type longWaitTracker struct {
	checkTimer eventloop.Timer // runs while clients may be waiting
	isChecking bool

	countRound     uint64 // numbers the counts of holders, so that a late answer is ignored
	countStartedAt monotime.Time
	pendingLoops   int // loops that have not answered
	holders        holdersByPool
	countTimer     eventloop.Timer
	refusals       []delayedRefusal
}

type delayedRefusal struct {
	to      *actor.PID
	pool    lane.PoolKey
	waited  time.Duration
	refusal lane.Refused
}

// watchForLongWaits starts the periodic check for long waits, unless it is running. It is called for each checkout.
func (s *Sessions) watchForLongWaits() {
	if !s.crowds.isChecking {
		s.startLongWaitTimer()
	}
}

func (s *Sessions) startLongWaitTimer() {
	if s.Deps.Sessions != nil {
		s.crowds.isChecking = true
		s.Loop.SetTimer(&s.crowds.checkTimer, LongWaitThreshold/2)
	}
}

func (s *Sessions) reportLongWaits() {
	s.crowds.isChecking = false
	now, longest := s.place.Now(), map[lane.PoolKey]time.Duration{}
	for f := s.first; f != nil; f = f.next {
		if f.phase != phase.Waiting {
			continue
		}
		s.watchForLongWaits()
		if pool, waited := f.Route.Pool.Shared(), now.Sub(f.requested); waited >= LongWaitThreshold {
			longest[pool] = max(longest[pool], waited)
		}
	}
	if len(longest) > 0 {
		s.place.Root.Send(s.Deps.Admin, &Crowded{Longest: longest})
	}
}

// delayRefusalToCountHolders delays a refusal for a full pool until the pool's holders are counted. If it returns true, the session later
// gets the refusal back in a message of type explained.
func (s *Sessions) delayRefusalToCountHolders(f *Frontend, m *lane.Refused) bool {
	if !m.Err.PoolFull() || s.Deps.Sessions == nil {
		return false
	}
	c, now := &s.crowds, s.place.Now()
	c.refusals = append(c.refusals, delayedRefusal{f.Self, f.Route.Pool.Shared(), now.Sub(f.requested), *m})
	switch {
	case c.pendingLoops > 0:
	case now.Sub(c.countStartedAt) < holderCountTimeout:
		s.sendDelayedRefusals()
	default:
		c.countRound++
		c.countStartedAt = now
		c.pendingLoops = len(s.Deps.Sessions)
		c.holders = holdersByPool{}
		s.Loop.SetTimer(&c.countTimer, holderCountTimeout)
		for _, pid := range s.Deps.Sessions {
			s.place.Root.Send(pid, &countHolders{round: c.countRound, from: s.parent.Self()})
		}
	}
	return true
}

func (s *Sessions) countHolders(m *countHolders) {
	counted := holdersByPool{}
	for f := s.first; f != nil; f = f.next {
		if f.lease != nil {
			counted.add(f.Route.Pool.Shared(), s.holderState(f), 1)
		}
	}
	s.place.Root.Send(m.from, &holdersCounted{round: m.round, counted: counted})
}

func (s *Sessions) onHoldersCounted(m *holdersCounted) {
	c := &s.crowds
	if m.round != c.countRound || c.pendingLoops == 0 {
		return
	}
	for pool, states := range m.counted {
		for state, n := range states {
			c.holders.add(pool, state, n)
		}
	}
	c.pendingLoops--
	if c.pendingLoops == 0 {
		s.finishHolderCount()
	}
}

// finishHolderCount stops waiting for the loops' counts, and sends the delayed refusals. If a loop has not answered, the errors have no
// counts, because partial counts would mislead.
func (s *Sessions) finishHolderCount() {
	c := &s.crowds
	s.Loop.StopTimer(&c.countTimer)
	if c.pendingLoops > 0 {
		c.pendingLoops = 0
		c.holders = nil
	}
	longest := map[lane.PoolKey]time.Duration{}
	for _, d := range c.refusals {
		longest[d.pool] = max(longest[d.pool], d.waited)
	}
	s.place.Root.Send(s.Deps.Admin, &Crowded{Longest: longest})
	s.sendDelayedRefusals()
}

func (s *Sessions) sendDelayedRefusals() {
	c := &s.crowds
	for _, d := range c.refusals {
		if states := c.holders[d.pool]; states != nil {
			d.refusal.Err = d.refusal.Err.WithHolders(states.String(), states[Pinned] > 0, states[IdleWithoutSync] > 0)
		}
		s.place.Root.Send(d.to, &explained{d.refusal})
	}
	c.refusals = nil
}
