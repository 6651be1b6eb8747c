package pool

import (
	"slices"
	"testing"
	"time"
)

func expectEffects(t *testing.T, got []Effect, want ...Kind) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(e Effect, kind Kind) bool { return e.Kind == kind }) {
		t.Fatalf("got %+v, want the kinds %v", got, want)
	}
}

func TestOneWaiterCountsOnALentBackend(t *testing.T) {
	m, _, now := opened(t, Config{Concurrency: 8}, 1)
	lent := m.LendForInternalQuery(now)
	expectEffects(t, m.Checkout(now, &Waiter{}))
	expectEffects(t, m.Checkout(now, &Waiter{}), WantPermits)
	if e := m.Step(now, Return{lent, Clean}); e[0].Kind != Grant || e[0].Slot != lent {
		t.Errorf("got %+v", e)
	}
}

func TestWaiterGetsAnotherBackendIfTheLentOneIsOfNoUse(t *testing.T) {
	for name, end := range map[string]func(*Slot) Event{
		"broken": func(s *Slot) Event { return Return{s, Broken} },
		"dirty":  func(s *Slot) Event { return Return{s, Dirty} },
		"lost":   func(s *Slot) Event { return Lost{s} },
	} {
		m, _, now := opened(t, Config{Concurrency: 8}, 1)
		lent := m.LendForInternalQuery(now)
		m.Checkout(now, &Waiter{})
		if e := m.Step(now, end(lent)); len(e) == 0 || e[len(e)-1].Kind != WantPermits {
			t.Errorf("%s: got %+v", name, e)
		}
	}
}

func TestLoanKeepsNoBackendAlive(t *testing.T) {
	m, _, now := opened(t, Config{Concurrency: 8, IdleTimeout: time.Minute}, 2)
	later := now.Add(50 * time.Second)
	inUse := m.Checkout(later, &Waiter{})[0].Slot
	m.Checkin(later, inUse, Clean)
	lent := m.LendForInternalQuery(later)
	if lent == inUse || m.LendForInternalQuery(later) != nil {
		t.Error("the backend that clients use is lent")
	}
	m.Step(later, Return{lent, Clean})
	if err := m.Check(later); err != nil {
		t.Error(err)
	}
	expectEffects(t, m.Step(now.Add(time.Minute), Tick{}), Close)
}
