package pool

import (
	"math/rand/v2"
	"slices"
	"testing"
	"unique"
)

func tenant(name string) SettingsKey { return SettingsKey{unique.Make(name)} }

// served lets waiters with the settings named by letters queue behind a holder with a, and returns them in the order of their grants.
func served(t *testing.T, cfg Config, letters string) (order string) {
	t.Helper()
	m, slots, now := opened(t, cfg, 1)
	for _, letter := range "a" + letters {
		m.Checkout(now, &Waiter{Owner: string(letter), Settings: tenant(string(letter))})
	}
	for range letters {
		order += m.Checkin(now, slots[0], Clean)[0].Waiter.Owner.(string)
	}
	return order
}

func TestBackendsPreferWaitersWithTheirSettings(t *testing.T) {
	const sixteen = "aaaaaaaaaaaaaaaa"
	for _, c := range []struct {
		sessions      bool
		queue, served string
	}{
		{false, "bcabca", "aabbcc"},
		{false, "bcd", "bcd"},
		{false, "b" + sixteen + "a", sixteen + "ba"},
		{false, "bcdefghijklmnopqra", "bcdefghijklmnopqra"},
		{true, "bcabca", "bcabca"},
	} {
		if got := served(t, Config{Sessions: c.sessions}, c.queue); got != c.served {
			t.Errorf("%s (sessions: %v) is served as %s, want %s", c.queue, c.sessions, got, c.served)
		}
	}
}

// The bound holds for each wait, also of a waiter whose backend was spoiled and that is back at its turn.
func TestNobodyIsOvertakenTooOften(t *testing.T) {
	most := 0
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		m, _, now := opened(t, Config{Concurrency: 8}, 4)
		var held []Effect
		var queue []*Waiter
		overtaken, turn := map[*Waiter]int{}, uint64(0)
		note := func(effects []Effect) {
			for _, e := range effects {
				if e.Kind != Grant {
					continue
				}
				held, queue = append(held, e), slices.DeleteFunc(queue, func(w *Waiter) bool { return w == e.Waiter })
				for _, w := range queue {
					if w.Turn < e.Waiter.Turn {
						overtaken[w]++
						most = max(most, overtaken[w])
					}
				}
			}
		}
		ask := func(w *Waiter) {
			turn++
			w.Turn, overtaken[w], queue = turn, 0, append(queue, w)
			note(m.Checkout(now, w))
		}
		for range 8 + r.IntN(60) {
			ask(&Waiter{Settings: tenant(string(rune('a' + r.IntN(1+r.IntN(12)))))})
		}
		for range 2000 {
			i := r.IntN(len(held))
			e := held[i]
			held = slices.Delete(held, i, i+1)
			note(m.Checkin(now, e.Slot, Clean))
			if r.IntN(20) > 0 {
				ask(e.Waiter)
			} else {
				queue = append(queue, e.Waiter)
				note(m.Step(now, Rejoin{e.Waiter}))
			}
		}
	}
	if most != MaxTimesOvertaken {
		t.Errorf("a waiter was overtaken %d times at most, want %d", most, MaxTimesOvertaken)
	}
}
