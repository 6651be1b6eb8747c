package commitvisibility

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// The stages of a transaction.
const (
	running = iota
	replayed
	shown
)

// world is a primary "p" and a standby "s". Running a query and delivering its answer are separate pending steps.
type world struct {
	t        *testing.T
	machine  Machine
	now      time.Time
	stages   []int // by transaction ID
	pending  []func()
	queries  int
	saw      map[*HeldAnswer]role.Snapshot
	released map[*HeldAnswer]reads.ServedByPrimaryReason
}

func newWorld(t *testing.T, stages ...int) *world {
	w := &world{t: t, now: time.Unix(1, 0), stages: stages, saw: map[*HeldAnswer]role.Snapshot{}, released: map[*HeldAnswer]reads.ServedByPrimaryReason{}}
	w.step(Event{Kind: ViewChanged, Host: "p", Epoch: 1})
	w.step(Event{Kind: UnrequestedSnapshot, Snapshot: w.snapshot(shown)})
	return w
}

func (w *world) snapshot(visibleFrom int) (s role.Snapshot) {
	for id, stage := range w.stages {
		if stage >= visibleFrom {
			s.Xmax = uint64(id + 1)
		}
	}
	for id := range s.Xmax {
		if w.stages[id] < visibleFrom {
			s.Running = append(s.Running, id)
		}
	}
	return s
}

func (w *world) step(ev Event) {
	for _, e := range w.machine.Step(w.now, &ev) {
		if e.Kind != ReleaseAnswer {
			w.query(e)
			continue
		}
		w.released[e.Waiter] = e.FailureReason
		for id, stage := range w.stages {
			if e.FailureReason == 0 && stage != shown && w.saw[e.Waiter].HasEnded(uint64(id)) {
				w.t.Fatalf("an answer was confirmed that shows the hidden transaction %d", id)
			}
		}
	}
}

func (w *world) query(e Effect) {
	w.queries++
	named := slices.Clone(e.Snapshot.Running)
	w.pending = append(w.pending, func() {
		answer := Event{Kind: PrimaryAnswered, Snapshot: w.snapshot(shown)}
		if e.Kind == AskStandby {
			s := w.snapshot(replayed)
			s.Running = slices.DeleteFunc(s.Running, func(id uint64) bool { return !slices.Contains(named, id) && id+2 < s.Xmax })
			answer = Event{Kind: StandbyAnswered, Host: "s", Snapshot: s}
		}
		w.pending = append(w.pending, func() { w.step(answer) })
	})
}

func (w *world) read() *HeldAnswer {
	waiter := &HeldAnswer{Host: "s", Epoch: 1, MaxWait: time.Second}
	w.saw[waiter] = w.snapshot(replayed)
	w.step(Event{Kind: AnswerHeld, Waiter: waiter})
	return waiter
}

func (w *world) runPending(i int) {
	next := w.pending[i]
	w.pending = slices.Delete(w.pending, i, i+1)
	next()
}

func (w *world) expect(waiter *HeldAnswer, want reads.ServedByPrimaryReason) {
	w.t.Helper()
	for !w.machine.HoldsNoAnswers() {
		if len(w.pending) > 0 {
			w.runPending(0)
			continue
		}
		w.now = w.machine.NextTick()
		w.step(Event{Kind: Tick})
	}
	got, isReleased := w.released[waiter]
	if !isReleased || got != want {
		w.t.Fatalf("released: %t, for %q, want %q", isReleased, got, want)
	}
}

func TestRandomOrders(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, shown)
		for range 200 {
			w.now = w.now.Add(300 * time.Microsecond)
			action := random.IntN(12)
			switch {
			case action == 0:
				w.stages = append(w.stages, running)
			case action == 1:
				w.read()
			case action == 2:
				late := Event{Kind: UnrequestedSnapshot, Snapshot: w.snapshot(shown)}
				w.pending = append(w.pending, func() { w.step(late) })
			case action < 7:
				id := random.IntN(len(w.stages))
				w.stages[id] = min(w.stages[id]+1, shown)
			case len(w.pending) > 0:
				w.runPending(random.IntN(len(w.pending)))
			}
		}
		for id, stage := range w.stages { // the open transactions stay open, and must hold nobody up
			if stage == replayed {
				w.stages[id] = shown
			}
		}
		for waiter := range w.saw {
			w.expect(waiter, 0)
		}
	}
}

func TestAnswersShareQueries(t *testing.T) {
	w := newWorld(t, shown, running, shown)
	for range 50 {
		w.read()
	}
	w.expect(w.read(), 0)
	if w.queries != 2 {
		t.Errorf("%d queries", w.queries)
	}
}

func TestStalledCommit(t *testing.T) {
	w := newWorld(t, shown, replayed)
	waiter := w.read()
	w.expect(waiter, reads.CommitHiddenOnPrimary)
	if w.machine.WhyAvoidStandby(w.now, "s") != reads.CommitHiddenOnPrimary {
		t.Error("new reads go to the standby")
	}
	w.stages = []int{shown, shown, replayed} // the answer does not wait for the later commit
	w.step(Event{Kind: AnswerHeld, Waiter: waiter})
	w.expect(waiter, 0)
	if w.machine.WhyAvoidStandby(w.now, "s") != 0 {
		t.Error("new reads stay on the primary")
	}
}

func TestOtherServersProveNothing(t *testing.T) {
	for want, ev := range map[reads.ServedByPrimaryReason]Event{
		reads.NoPrimary:             {Kind: ViewChanged, Host: "q", Epoch: 2},
		reads.StandbyConnectionLost: {Kind: StandbyAnswered, Host: "s", ServerStartedAt: time.Unix(5, 0), Snapshot: role.Snapshot{Xmax: 1}},
		reads.NoWALPosition:         {Kind: ConnFailed, Host: "s"},
	} {
		w := newWorld(t, shown)
		waiter := w.read()
		w.step(ev)
		w.expect(waiter, want)
	}
}
