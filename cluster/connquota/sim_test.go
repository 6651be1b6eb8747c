package connquota

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

var (
	seeds = flag.Uint64("seeds", 4, "histories for each scene and size")
	large = flag.Bool("large", false, "play every scene with 30 and 100 members too")
)

var (
	good = network{delay: 1}
	bad  = network{loss: 0.1, delay: 3}
)

// A scene begins when one member, busy, holds nearly everything.
type scene struct {
	name string
	play func(w *world, busy *process)
	// mayExceedFor is 0, except in the cases that the table of limits in docs/fleet.md lists. The excess must end soon after its cause.
	mayExceedFor int
}

var scenes = []scene{
	{name: "uneven load", play: func(w *world, _ *process) { changeLoad(w, 2, 15*second) }},
	{name: "restless load", play: func(w *world, _ *process) { changeLoad(w, 10, 2*second) }},
	{name: "frantic load", play: func(w *world, _ *process) { changeLoad(w, 50, 3) }},
	{name: "joins", play: func(w *world, _ *process) {
		for range 5 {
			w.start().demand = w.limit
			w.run(w.rand.IntN(2) * w.rand.IntN(second))
		}
		w.run(5 * second)
	}},
	{name: "rolling restart", play: func(w *world, _ *process) {
		for _, p := range w.running()[:3] {
			p.stop()
			w.loadUnevenly()
			w.run(w.rand.IntN(2 * second))
			w.start().demand = w.limit
			w.run(2 * second)
		}
	}},
	{name: "successor beside its predecessor", play: func(w *world, busy *process) {
		w.start().demand = w.limit
		w.run(3 * second)
		busy.stop()
	}},
	{name: "kill", play: func(w *world, busy *process) {
		busy.kill()
		w.loadAll()
		w.run(w.rand.IntN(10 * second))
		w.start().demand = w.limit
		w.run(10 * second)
		busy.stop() // It is dismissed.
	}},
	{name: "failover", play: func(w *world, _ *process) {
		w.primary = servers[1]
		changeLoad(w, 2, 3*second)
	}},
	{name: "busy member cut off", play: func(w *world, busy *process) {
		partition(w, func(from, to *process) bool { return (from == busy) != (to == busy) })
	}},
	{name: "three sides", play: func(w *world, _ *process) {
		changeLoad(w, 1, w.rand.IntN(second))
		partition(w, func(from, to *process) bool { return from.id%3 != to.id%3 })
	}},
	{name: "busy member unheard", play: func(w *world, busy *process) {
		partition(w, func(from, _ *process) bool { return from == busy })
	}},
	{name: "busy member deaf", play: func(w *world, busy *process) {
		partition(w, func(_, to *process) bool { return to == busy })
	}},
	{name: "one link cut", play: cutOneLink},
	{name: "most notes lost or seconds late", play: func(w *world, _ *process) {
		before := w.network
		w.network = network{loss: 0.6, delay: 2 * second}
		changeLoad(w, 10, 2*second)
		w.network = before
	}},
	{name: "long transactions", play: func(w *world, busy *process) {
		busy.pinned = w.limit * 2 / 3
		w.loadAll()
		w.run(15 * second)
		busy.pinned = 0
	}},
	{name: "limit raised on one member after another", play: func(w *world, _ *process) {
		w.limit *= 2
		for _, p := range w.running() {
			p.limit = w.limit
			changeLoad(w, 1, 10*second/w.size)
		}
	}},
	{name: "one member without the setting", play: func(w *world, busy *process) {
		busy.limit = 0
		w.loadAll()
		w.run(10 * second)
		busy.demand = 0
		busy.limit = w.limit
	}},
	{name: "busy member frozen for 10 s", mayExceedFor: 8 * second, play: func(w *world, busy *process) {
		busy.isFrozen = true
		w.loadAll()
		w.run(10 * second)
		busy.isFrozen = false
	}},
	{name: "newcomer cut off for 10 s", mayExceedFor: 11 * second, play: func(w *world, _ *process) {
		p := w.start()
		partition(w, func(from, to *process) bool { return (from == p) != (to == p) })
	}},
	{name: "joins in a partition of 10 s", mayExceedFor: 11 * second, play: func(w *world, busy *process) {
		w.start()
		w.start()
		partition(w, func(from, to *process) bool { return (from == busy) != (to == busy) })
	}},
}

func changeLoad(w *world, times, steps int) {
	for range times {
		w.loadUnevenly()
		w.run(steps)
	}
}

func partition(w *world, isCut func(from, to *process) bool) {
	w.isCut = isCut
	w.loadAll()
	w.run(10 * second)
	w.heal()
	changeLoad(w, 2, second)
}

func cutOneLink(w *world, busy *process) {
	rival := w.pick()
	for rival == busy {
		rival = w.pick()
	}
	rival.demand = w.limit
	w.isCut = func(from, to *process) bool { return from.demand > 0 && to.demand > 0 }
	w.run(10 * second)
	w.heal()
}

// settled returns a fleet in which one member holds nearly everything.
func settled(t *testing.T, seed uint64, size int, n network) (*world, *process) {
	t.Helper()
	w := newWorld(seed, size, n)
	w.run(3 * second)
	return w, moveLoad(t, w)
}

// moveLoad puts all load on one member. After 5 s it must have 80 % of the limit in a fleet of three, and 75 % in a larger one.
// The old peaks take 3 s of that. On the bad network it gets 7 s, because each round of confirmations can take a second there.
func moveLoad(t *testing.T, w *world) *process {
	t.Helper()
	busy := w.loadOnly(w.pick())
	w.run(5 * second)
	if w.network == bad {
		w.run(2 * second)
	}
	percent := 80
	if len(w.running()) > 3 {
		percent = 75
	}
	if held := busy.held[w.primary]; 100*held < percent*w.limit {
		t.Errorf("after %d steps the only busy member has %d of %d connections", w.now, held, w.limit)
	}
	return busy
}

func (s scene) check(t *testing.T, size int, seeds uint64) {
	t.Run(fmt.Sprintf("%s/%d", s.name, size), func(t *testing.T) {
		t.Parallel()
		var percent, steps, done, fixed, possible int
		for seed := range seeds {
			w, busy := settled(t, seed, size, []network{bad, good}[seed%2])
			w.done, w.fixed, w.possible = 0, 0, 0
			s.play(w, busy)
			done += w.done
			fixed += w.fixed
			possible += w.possible
			w.run(2 * second)
			moveLoad(t, w)
			if w.stepsAbove > s.mayExceedFor {
				t.Errorf("seed %d: up to %d connections above the limit of %d, for %d steps", seed, w.excess, w.limit, w.stepsAbove)
			}
			percent = max(percent, (100*w.excess+w.limit-1)/w.limit)
			steps = max(steps, w.stepsAbove)
		}
		t.Logf("%s, %d members: %d %% of the possible work (equal shares: %d %%), excess up to %d %% for %v",
			s.name, size, 100*done/possible, 100*fixed/possible, percent, time.Duration(steps)*RebalancePeriod)
	})
}

func TestSharesInSimulation(t *testing.T) {
	for _, s := range scenes {
		s.check(t, 3, *seeds)
		s.check(t, 8, *seeds)
		if *large {
			s.check(t, 30, max(1, *seeds/20))
		}
		if *large || s.name == "joins" && !testing.Short() {
			s.check(t, 100, max(1, *seeds/100))
		}
	}
}

// Each control takes one rule away, by changing what members hear. The oracle must then find an excess.
func TestControlsExceedTheLimit(t *testing.T) {
	frantic := func(w *world, _ *process) { changeLoad(w, 100, 3) }
	controls := map[string]struct {
		play   func(*world, *process)
		tamper func(to *process, n *Message)
	}{
		"claims are ignored": {frantic, func(_ *process, n *Message) {
			if n.Report != nil {
				demand := n.Report.ForServer(servers[0]).Demand
				n.Report = &ClaimReport{GroupDigest: n.Report.GroupDigest, GroupSlots: n.Report.GroupSlots, ByServer: map[string]ServerClaim{servers[0]: {Demand: demand}}}
			}
		}},
		"rises need no confirmation": {frantic, func(to *process, n *Message) { n.AckedSentAt = to.ledger.reportVersion }},
		"groups may differ": {cutOneLink, func(to *process, n *Message) {
			s := *to.ledger.findPeer(n.From).report
			if n.Report != nil {
				s = *n.Report
			}
			s.GroupDigest = to.ledger.report.GroupDigest
			n.Report = &s
		}},
	}
	for name, control := range controls {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(200) {
				w, busy := settled(t, seed, 3, bad)
				w.tamper = control.tamper
				control.play(w, busy)
				if w.excess > 0 {
					t.Logf("seed %d: %d above the limit of %d", seed, w.excess, w.limit)
					return
				}
			}
			t.Error("no excess")
		})
	}
}

func TestSurvivorsGetTheirShares(t *testing.T) {
	w, busy := settled(t, 1, 3, good)
	busy.kill()
	next := w.loadOnly(w.pick())
	w.run(6 * second)
	if held, want := next.held[w.primary], w.limit*2/3-w.limit/3/4; held != want {
		t.Errorf("%d connections, want %d", held, want)
	}
}

func TestOthersDivideWhatOneCannotGiveUp(t *testing.T) {
	w, busy := settled(t, 1, 3, good)
	busy.pinned = w.limit - 11
	for _, p := range w.processes {
		p.demand = w.limit
		w.run(5 * second)
	}
	for _, p := range w.processes {
		if held := p.held[w.primary]; p != busy && held != 5 {
			t.Errorf("a member has %d of the 10 connections that remain after the busy member's turn", held)
		}
	}
	if w.excess > 0 {
		t.Errorf("%d connections above the limit", w.excess)
	}
}

func TestListenersLeaveRoomForQueries(t *testing.T) {
	w, busy := settled(t, 1, 3, good)
	busy.listeners = w.limit - 30
	w.loadAll()
	w.run(5 * second)
	for _, p := range w.processes {
		if held := p.held[w.primary] - p.listeners; held != 10 {
			t.Errorf("a member with %d listeners has %d of the 30 connections for queries", p.listeners, held)
		}
	}
	busy.listeners = w.limit
	w.run(5 * second)
	for _, p := range w.processes {
		if held := p.held[w.primary]; held < w.limit/6 {
			t.Errorf("too many listeners have left a member %d of %d connections", held, w.limit)
		}
	}
}

func TestRaisingTheLimitTakesNothingAway(t *testing.T) {
	w, busy := settled(t, 1, 3, good)
	before := busy.held[w.primary]
	for _, p := range w.processes {
		p.limit += 10
		w.run(5 * second)
		if held := busy.held[w.primary]; held < before {
			t.Errorf("%d connections have become %d", before, held)
		}
	}
}

func TestNewPrimaryNeedsNoMessage(t *testing.T) {
	w, busy := settled(t, 1, 3, good)
	w.network.loss = 1
	w.primary = servers[1]
	w.run(1)
	if held := busy.held[w.primary]; held != w.limit/3 {
		t.Errorf("%d of %d connections", held, w.limit)
	}
}

func TestEveryMemberGetsOne(t *testing.T) {
	w, busy := settled(t, 1, 8, good)
	busy.pinned = w.limit
	newcomer := w.start()
	w.loadAll()
	w.run(2 * second)
	if held := newcomer.held[w.primary]; held != 1 {
		t.Errorf("beside a member that closes nothing, a newcomer has %d connections", held)
	}
	busy.pinned = 0
	for _, p := range w.processes {
		p.limit = 2
	}
	w.run(second)
	for _, p := range w.processes {
		if held := p.held[w.primary]; held != 1 {
			t.Errorf("under a limit of 2, a member has %d connections", held)
		}
	}
}

func TestQuietWhileNothingChanges(t *testing.T) {
	const size, seconds = 8, 10
	w, busy := settled(t, 1, size, good)
	stated := busy.ledger.reportVersion
	w.notes = 0
	w.run(seconds * second)
	rate := float64(w.notes) / (size * (size - 1) * seconds)
	t.Logf("a steady load: %.1f notes a second to each member", rate)
	if rate > 4 || busy.ledger.reportVersion != stated {
		t.Error("the members do not settle")
	}
	busy.demand = 0
	w.run(5 * second)
	w.notes = 0
	w.run(seconds * second)
	if w.notes > 0 || len(busy.ledger.quotas) > 0 {
		t.Errorf("an idle fleet has sent %d notes, and keeps %v", w.notes, busy.ledger.quotas)
	}
}
