package connquota

import (
	"math"
	"slices"
	"testing"
	"time"
)

// This file plays clients with transactions of different lengths, once under a shared limit and once under fixed shares.

// The lengths of transactions, in steps.
const (
	short  = 1
	slow   = 20 * second
	pinned = math.MaxInt32
)

// client begins its next transaction as soon as one has ended.
type client struct {
	length int
	since  int // when it began to wait or to run
}

// clients is the pool of one member, with one queue.
type clients struct {
	waiting, running []client
	// These are counted once a second: the transactions that have lasted for a second, and when the last of them began.
	longHeld, newestLong int
	// These are of the short transactions.
	served, longestWait int
}

// step returns the number of connections that the pool has afterwards.
func (c *clients) step(now, limit, held int) int {
	hasEnded := func(r client) bool { return now-r.since >= r.length }
	for _, r := range c.running {
		if hasEnded(r) {
			c.waiting = append(c.waiting, client{r.length, now})
		}
	}
	c.running = slices.DeleteFunc(c.running, hasEnded)
	for _, next := range c.waiting {
		if next.length == short {
			c.longestWait = max(c.longestWait, now-next.since)
		}
	}
	for len(c.waiting) > 0 && len(c.running) < limit {
		next := c.waiting[0]
		c.waiting = c.waiting[1:]
		c.running = append(c.running, client{next.length, now})
		if next.length == short {
			c.served++
		}
	}
	if now%second == 0 {
		c.countLongHeld(now)
	}
	return max(len(c.running), min(held, limit))
}

func (c *clients) countLongHeld(now int) {
	c.longHeld, c.newestLong = 0, 0
	for _, r := range c.running {
		if now-r.since >= second {
			c.longHeld++
			c.newestLong = max(c.newestLong, r.since)
		}
	}
}

// trio is a fleet of three with a limit of 30.
type trio struct {
	*world
	a, b, c *process
}

func newTrio(seed uint64, isFixed bool) trio {
	w := newWorld(seed, 3, []network{bad, good}[seed%2])
	w.limit = 30
	for _, p := range w.processes {
		p.clients = &clients{}
		p.limit = w.limit
		if isFixed {
			p.limit = 0
		}
	}
	w.run(3*second + w.rand.IntN(second))
	order := w.rand.Perm(3)
	return trio{w, w.processes[order[0]], w.processes[order[1]], w.processes[order[2]]}
}

func (w *world) add(p *process, count, length int) {
	for range count {
		p.clients.waiting = append(p.clients.waiting, client{length, w.now})
	}
}

// hold adds clients, and gives them time to get their connections.
func (w *world) hold(p *process, count, length int) {
	w.add(p, count, length)
	w.run(6 * second)
}

// A waitScene is followed by two minutes in which nothing changes.
type waitScene struct {
	name string
	play func(trio)
	// mayWait is the longest wait of a short transaction under the shared limit.
	mayWait int
	// leastWork is the short transactions under the shared limit, in percent of those under fixed shares.
	leastWork int
	// mayExceedBy is 0, except in the cases that the table of limits in docs/fleet.md lists.
	mayExceedBy int
}

var waitScenes = []waitScene{
	{name: "reports at one member, and a slow statement at another", mayWait: second, play: func(w trio) {
		w.hold(w.a, 40, pinned)
		w.add(w.b, 1, slow)
		w.add(w.b, 4, short)
	}},
	{name: "reports at one member, and two slow statements at another", mayWait: 6 * second, play: func(w trio) {
		w.hold(w.a, 40, pinned)
		w.add(w.b, 2, slow)
		w.add(w.b, 4, short)
		w.add(w.c, 4, short)
	}},
	{name: "reports at one member, and five slow statements at another", mayWait: 20 * second, play: func(w trio) {
		w.hold(w.a, 40, slow)
		w.add(w.b, 5, slow)
		w.add(w.b, 4, short)
		w.add(w.c, 4, short)
	}},
	{name: "pinned clients hold an equal share", mayWait: 5 * second, leastWork: 95, play: func(w trio) {
		w.add(w.b, 20, short)
		w.add(w.c, 20, short)
		w.hold(w.a, 10, pinned)
		w.add(w.a, 4, short)
	}},
	{name: "pinned clients hold more than an equal share", mayWait: 5 * second, play: func(w trio) {
		w.hold(w.a, 18, pinned)
		w.hold(w.b, 4, pinned)
		w.add(w.a, 4, short)
		w.add(w.b, 4, short)
		w.add(w.c, 20, short)
	}},
	{name: "pinned clients, and statements of 2 s among the short ones", mayWait: 8 * second, play: func(w trio) {
		w.hold(w.a, 18, pinned)
		w.add(w.a, 1, 2*second)
		w.add(w.a, 4, short)
		w.add(w.b, 20, short)
	}},
	{name: "reports of a minute end one after another", mayWait: second, leastWork: 50, play: func(w trio) {
		for range 40 {
			w.add(w.a, 1, 60*second)
			w.run(2 * second)
		}
		w.add(w.b, 20, short)
		w.add(w.c, 20, short)
	}},
	{name: "slow statements hold more than an equal share", mayWait: 20 * second, play: func(w trio) {
		w.add(w.b, 20, short)
		w.add(w.c, 20, short)
		w.run(5 * second)
		w.add(w.a, 12, slow)
		w.add(w.a, 4, short)
	}},
	{name: "pinned clients leave the others less than an equal share", mayWait: 6 * second, play: func(w trio) {
		w.hold(w.a, 20, pinned)
		w.add(w.c, 20, short)
		w.hold(w.b, 5, pinned)
		w.add(w.b, 4, short)
	}},
	{name: "a queue behind a lock at one member", mayWait: second, leastWork: 70, play: func(w trio) {
		w.add(w.b, 20, short)
		w.add(w.c, 20, short)
		w.run(5 * second)
		w.add(w.a, 40, pinned)
	}},
	{name: "a queue of reports at one member", mayWait: 3 * second, leastWork: 70, play: func(w trio) {
		w.hold(w.a, 40, slow)
		w.add(w.b, 20, short)
		w.add(w.c, 20, short)
	}},
	{name: "pinned clients at two members, and the third is killed", mayWait: 5 * second, play: func(w trio) {
		pinAtTwo(w)
		w.c.kill()
	}},
	{name: "pinned clients at two members, and the third is cut off", mayWait: 5 * second, mayExceedBy: 4, play: func(w trio) {
		pinAtTwo(w)
		w.isCut = func(from, to *process) bool { return (from == w.c) != (to == w.c) }
		w.add(w.c, 20, short)
	}},
	{name: "a queue behind a lock at each member, and one is cut off", mayExceedBy: 3, play: func(w trio) {
		w.isCut = func(from, to *process) bool { return (from == w.c) != (to == w.c) }
		for _, p := range w.processes {
			w.add(p, 40, pinned)
		}
	}},
}

func pinAtTwo(w trio) {
	w.hold(w.a, 18, pinned)
	w.hold(w.b, 4, pinned)
	w.add(w.a, 4, short)
	w.add(w.b, 4, short)
}

// waits is the outcome of a scene's histories.
type waits struct{ longest, served, excess int }

func (s waitScene) measure(isFixed bool) (all waits) {
	for seed := range *seeds {
		w := newTrio(seed, isFixed)
		s.play(w)
		w.run(120 * second)
		all.excess = max(all.excess, w.excess)
		for _, p := range w.processes {
			all.longest = max(all.longest, p.clients.longestWait)
			all.served += p.clients.served
		}
	}
	return all
}

func TestWaitsInSimulation(t *testing.T) {
	for _, s := range waitScenes {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			shared, fixed := s.measure(false), s.measure(true)
			t.Logf("%s: longest wait %v (fixed shares: %v), %d short transactions (fixed shares: %d), excess up to %d", s.name,
				time.Duration(shared.longest)*RebalancePeriod, time.Duration(fixed.longest)*RebalancePeriod, shared.served, fixed.served, shared.excess)
			if shared.longest > s.mayWait {
				t.Errorf("a short transaction may wait for %v", time.Duration(s.mayWait)*RebalancePeriod)
			}
			if 100*shared.served < s.leastWork*fixed.served {
				t.Errorf("the fleet must do %d %% of the work of fixed shares", s.leastWork)
			}
			if shared.excess > s.mayExceedBy {
				t.Errorf("the fleet may exceed its limit by %d", s.mayExceedBy)
			}
		})
	}
}
