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
	"fencepost/internal/mono"
)

// What a loop does about full pools. It tells the admin actor of long waits, for the log. And a client that has waited in vain hears
// who held its pool: those are on all loops, so its refusal waits for their counts.

const (
	// LongWait is the wait for a server connection from which on operators are told why.
	LongWait = time.Second
	// censusLimit is how long a refusal waits for the other loops, and how long their counts serve further refusals.
	censusLimit = 100 * time.Millisecond
)

// States counts holders.
type States map[HolderState]int

// String names the most frequent state first.
func (s States) String() string {
	var parts []string
	for _, state := range slices.SortedFunc(maps.Keys(s), func(a, b HolderState) int { return cmp.Or(s[b]-s[a], cmp.Compare(a, b)) }) {
		parts = append(parts, fmt.Sprintf("%d %s", s[state], state))
	}
	return strings.Join(parts, ", ")
}

// census is the holders of each pool.
type census map[lane.PoolKey]States

func (c census) add(pool lane.PoolKey, state HolderState, n int) {
	if c[pool] == nil {
		c[pool] = States{}
	}
	c[pool][state] += n
}

// crowds is the state of that.
type crowds struct {
	watch   eventloop.Timer // runs while clients may be waiting
	watches bool

	round    uint64 // of the census
	began    mono.Time
	missing  int // loops that have not answered
	counted  census
	limit    eventloop.Timer
	refusals []delayed
}

type delayed struct {
	to      *actor.PID
	pool    lane.PoolKey
	waited  time.Duration
	refusal lane.Refused
}

// watchWaits is told of each checkout.
func (s *Sessions) watchWaits() {
	if !s.crowds.watches {
		s.beginWatchingWaits()
	}
}

func (s *Sessions) beginWatchingWaits() {
	if s.Deps.Sessions != nil {
		s.crowds.watches = true
		s.Loop.SetTimer(&s.crowds.watch, LongWait/2)
	}
}

func (s *Sessions) reportWaits() {
	s.crowds.watches = false
	now, longest := s.place.Now(), map[lane.PoolKey]time.Duration{}
	for f := s.first; f != nil; f = f.next {
		if f.phase != phase.Waiting {
			continue
		}
		s.watchWaits()
		if pool, waited := f.Route.Pool.Shared(), now.Sub(f.requested); waited >= LongWait {
			longest[pool] = max(longest[pool], waited)
		}
	}
	if len(longest) > 0 {
		s.place.Root.Send(s.Deps.Admin, &Crowded{Longest: longest})
	}
}

// explain takes over a refusal for a full pool, and reports whether it has. The session gets it back as explained.
func (s *Sessions) explain(f *Frontend, m *lane.Refused) bool {
	if !m.Err.PoolFull() || s.Deps.Sessions == nil {
		return false
	}
	c, now := &s.crowds, s.place.Now()
	c.refusals = append(c.refusals, delayed{f.Self, f.Route.Pool.Shared(), now.Sub(f.requested), *m})
	switch {
	case c.missing > 0:
	case now.Sub(c.began) < censusLimit:
		s.refuseDelayed()
	default:
		c.round++
		c.began, c.missing, c.counted = now, len(s.Deps.Sessions), census{}
		s.Loop.SetTimer(&c.limit, censusLimit)
		for _, pid := range s.Deps.Sessions {
			s.place.Root.Send(pid, &countHolders{round: c.round, from: s.parent.Self()})
		}
	}
	return true
}

func (s *Sessions) countHolders(m *countHolders) {
	counted := census{}
	for f := s.first; f != nil; f = f.next {
		if f.lease != nil {
			counted.add(f.Route.Pool.Shared(), s.holderState(f), 1)
		}
	}
	s.place.Root.Send(m.from, &holdersCounted{round: m.round, counted: counted})
}

func (s *Sessions) holdersCounted(m *holdersCounted) {
	c := &s.crowds
	if m.round != c.round || c.missing == 0 {
		return
	}
	for pool, states := range m.counted {
		for state, n := range states {
			c.counted.add(pool, state, n)
		}
	}
	c.missing--
	if c.missing == 0 {
		s.endCensus()
	}
}

// endCensus ends the wait for the other loops. Without all of them nothing is said: a part of the counts would mislead.
func (s *Sessions) endCensus() {
	c := &s.crowds
	s.Loop.StopTimer(&c.limit)
	if c.missing > 0 {
		c.missing, c.counted = 0, nil
	}
	longest := map[lane.PoolKey]time.Duration{}
	for _, d := range c.refusals {
		longest[d.pool] = max(longest[d.pool], d.waited)
	}
	s.place.Root.Send(s.Deps.Admin, &Crowded{Longest: longest})
	s.refuseDelayed()
}

func (s *Sessions) refuseDelayed() {
	c := &s.crowds
	for _, d := range c.refusals {
		if states := c.counted[d.pool]; states != nil {
			d.refusal.Err = d.refusal.Err.WithHolders(states.String(), states[Pinned] > 0, states[IdleWithoutSync] > 0)
		}
		s.place.Root.Send(d.to, &explained{d.refusal})
	}
	c.refusals = nil
}
