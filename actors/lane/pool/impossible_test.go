package pool

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/internal/monotime"
	"fencepost/test/kit/script"
)

// An event that cannot happen changes nothing and grants nothing, wherever in a sequence it comes, and is reported. So
// does one about a backend that is gone, which can happen when messages cross, and is not.
func TestImpossibleEvents(t *testing.T) {
	foreign := append(foreignSlots(), &Slot{}) // of a machine that is no more, and one that is gone
	worlds := uint64(60)
	if testing.Short() {
		worlds = 10
	}
	for seed := range worlds {
		w := newWorld(seed)
		for range 300 {
			w.step()
			if w.err != nil {
				t.Fatalf("seed %d: %v", seed, w.err)
			}
			for _, ev := range w.impossible() {
				w.mustIgnore(t, seed, ev, true)
			}
			for _, s := range foreign {
				for _, ev := range []Event{Checkin{s, Clean}, Checkin{s, Dirty}, Checkin{s, Broken}, Opened{s}, DialFailed{Slot: s}, Cleaned{s}, Lost{s}, Retire{Slot: s}} {
					w.mustIgnore(t, seed, ev, false)
				}
			}
		}
	}
}

// impossible lists events that no legal sequence can have now.
func (w *world) impossible() (events []Event) {
	for _, s := range w.order {
		st := w.slots[s]
		if st != Dialling && st != Closing {
			events = append(events, Opened{s}, DialFailed{Slot: s})
		}
		if st != Cleaning && st != Closing {
			events = append(events, Cleaned{s})
		}
		if st != Leased && st != Closing {
			events = append(events, Checkin{s, Clean}, Checkin{s, Broken})
		}
	}
	if len(w.queue) > 0 {
		events = append(events, Checkout{w.queue[0]}, Rejoin{w.queue[0]})
	}
	return append(events, nil)
}

func (w *world) mustIgnore(t *testing.T, seed uint64, ev Event, report bool) {
	t.Helper()
	before := w.picture()
	effects := w.m.Step(w.now, ev)
	reported := len(effects) == 1 && effects[0].Kind == Bug
	if !reported && (report || len(effects) > 0) {
		t.Fatalf("seed %d: %T %+v is answered by %v", seed, ev, ev, kinds(effects))
	}
	if after := w.picture(); after != before {
		t.Fatalf("seed %d: %T %+v changed\n%s\nto\n%s", seed, ev, ev, before, after)
	}
	if err := w.m.Check(w.now); err != nil {
		t.Fatalf("seed %d: after %T: %v", seed, ev, err)
	}
}

func kinds(effects []Effect) (all []Kind) {
	for _, e := range effects {
		all = append(all, e.Kind)
	}
	return all
}

func (w *world) picture() string {
	var b strings.Builder
	fmt.Fprintf(&b, "permits %d counts %v waiting %d retry %v:", w.m.permits, w.m.counts, w.m.waiters.n, w.m.attempts.next)
	for _, s := range w.m.slots {
		fmt.Fprintf(&b, " %d=%s", w.names[s], s.state)
	}
	return b.String()
}

// foreignSlots makes a slot in every state of another machine.
func foreignSlots() (all []*Slot) {
	now := monotime.FromTime(script.Start)
	m := New(Config{Concurrency: 8})
	for range 5 {
		m.Checkout(now, &Waiter{})
	}
	for _, e := range m.Step(now, Permits{5}) {
		all = append(all, e.Slot)
	}
	for _, s := range all[1:] {
		m.Step(now, Opened{s})
	}
	m.Step(now, Abandon{m.waiters.first})
	m.Step(now, Checkin{all[1], Clean})
	m.Step(now, Checkin{all[2], Dirty})
	m.Step(now, Checkin{all[3], Broken})
	return all
}
