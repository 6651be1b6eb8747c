package lane

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/permits"
	"fencepost/actors/lane/pool"
)

const onlyHost = "server:5432"

func tenantKey(database, user int) PoolKey {
	return PoolKey{Database: fmt.Sprint("db", database), ServerUser: fmt.Sprint("u", user)}
}

// clientsOf logs clients in, spread over the loops.
func (r *rig) clientsOf(k PoolKey, n int) (all []*probe) {
	for i := range n {
		all = append(all, r.loginTo(i%len(r.lanes), k))
	}
	return all
}

func (r *rig) wantHeld(what string, k PoolKey, want int) {
	r.t.Helper()
	if got := r.deps.Budgets.PoolUsed(k.On(onlyHost)); got != want {
		r.t.Errorf("%s: %v has %d connections, want %d", what, k, got, want)
	}
}

func TestSharesSettle(t *testing.T) {
	for name, limit := range map[string]func(r *rig){
		"user":     func(r *rig) { r.spec.UserLimit = 7 },
		"together": func(r *rig) { r.spec.DBLimit, r.spec.UserLimit, r.spec.ServerLimit = 4, 8, 7 },
		"minimum":  func(r *rig) { r.spec.ServerLimit, r.spec.Limits.MinSize = 7, 4 },
		"reserve":  func(r *rig) { r.spec.ServerLimit, r.spec.Size, r.spec.Reserve = 7, 2, 4 },
		"sessions": func(r *rig) { r.spec.ServerLimit, r.spec.Session = 7, true },
		"fleet":    func(r *rig) { r.deps.Budgets.SetFleetLimits(nil, 7) },
	} {
		onLoops(t, func(r *rig) {
			r.spec = r.newSpec(10)
			limit(r)
			r.clientsOf(tenantKey(3, 0), 2)
			small := r.clientsOf(tenantKey(2, 0), 1)
			busy := append(r.clientsOf(tenantKey(0, 0), 8), r.clientsOf(tenantKey(1, 0), 8)...)
			defer repeat(busy, 30*time.Millisecond, 0, 9*time.Second)()
			defer repeat(small, time.Millisecond, 200*time.Millisecond, 9*time.Second)()
			r.sleep(5 * time.Second)
			before := r.server.Logins()
			r.sleep(3 * time.Second)
			for i, want := range []int{3, 3, 1, 0} {
				r.wantHeld(name, tenantKey(i, 0), want)
			}
			if n := r.server.Logins() - before; n > 0 {
				r.t.Errorf("%s: %d logins under a steady load", name, n)
			}
		})
	}
}

func TestPoolsTakeTurns(t *testing.T) {
	for name, limit := range map[string]func(*PoolSpec){
		"one limit":         func(s *PoolSpec) { s.ServerLimit = 3 },
		"limits that cross": func(s *PoolSpec) { s.DBLimit, s.UserLimit = 1, 1 },
		"all":               func(s *PoolSpec) { s.DBLimit, s.UserLimit, s.ServerLimit = 1, 1, 2 },
	} {
		onLoops(t, func(r *rig) {
			r.spec = r.newSpec(4)
			limit(r.spec)
			var clients []*probe
			for i := range 9 {
				clients = append(clients, r.clientsOf(tenantKey(i/3, i%3), 2)...)
			}
			waits := repeat(clients, 10*time.Millisecond, 0, 10*time.Second)()
			longest, logins := slices.Max(waits), r.server.Logins()
			if longest > 3*time.Second || len(waits) < max(1500, 15*logins) {
				r.t.Errorf("%s: %d transactions, %d logins, and a wait of %v", name, len(waits), logins, longest)
			}
		})
	}
}

func TestFleetLimitFallsAndRises(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec = r.newSpec(6)
		budgets := r.deps.Budgets
		done := repeat(r.clientsOf(key, 8), 10*time.Millisecond, 0, 2*time.Second)
		r.sleep(time.Second)
		for _, limit := range []int{2, 5, 0, 1, 6} {
			budgets.SetFleetLimits(map[string]int{onlyHost: limit}, 1)
			r.sleep(50 * time.Millisecond)
			if load := budgets.LoadByHost()[onlyHost]; load != (permits.ServerLoad{Demand: 6, Held: limit}) || r.server.Open() != limit {
				r.t.Errorf("limit %d: %+v, and %d connections at the server", limit, load, r.server.Open())
			}
		}
		done()
		r.sleep(3500 * time.Millisecond)
		budgets.SetFleetLimits(nil, 0)
		r.sleep(time.Millisecond)
		if load := budgets.LoadByHost()[onlyHost]; load != (permits.ServerLoad{}) {
			r.t.Errorf("idle, under a limit of 0: %+v", load)
		}
		p := r.login(0)
		p.ask()
		r.sleep(time.Second)
		const setting = "fleet_max_server_connections"
		limit := r.row(0, key).Stall.LimitName
		if e := get(r, p.denied).Err; limit != setting || !strings.Contains(e.Detail, setting) {
			r.t.Errorf("the wait is blamed on %q, and the error says %q", limit, e.Detail)
		}
	})
}

func TestLoadCountsLongLeases(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		loadIs := func(count int, newestFor time.Duration) {
			r.t.Helper()
			if load := r.deps.Budgets.LoadByHost()[onlyHost]; load.LongHeld != count || load.NewestLongHeldFor.Round(time.Second) != newestFor {
				r.t.Errorf("%+v, want %d held for %v", load, count, newestFor)
			}
		}
		clients := r.clientsOf(key, 2)
		first, second := clients[0], clients[1]
		first.ask()
		first.take()
		loadIs(0, 0)
		r.sleep(10 * time.Second)
		second.ask()
		held := second.take()
		r.sleep(3 * time.Second)
		loadIs(2, 3*time.Second)
		second.give(held, pool.Clean)
		r.sleep(2 * time.Second)
		loadIs(1, 15*time.Second)
	})
}

// A client holds its connection until the listener has one.
func TestListenersUnderTheFleetLimit(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		r.deps.Budgets.SetFleetLimits(nil, 2)
		clients := r.clientsOf(key, 2)
		var held []*backend.Backend
		for _, p := range clients {
			p.ask()
			held = append(held, p.take())
		}
		first := r.loginTo(0, key.Listening())
		first.ask()
		first.take()
		for i, p := range clients {
			p.give(held[i], pool.Clean)
		}
		second := r.newProbe(0, tenantKey(1, 1).Listening())
		second.attach()
		if e := get(r, second.refused).Err; !strings.Contains(e.Message, "LISTEN") || r.server.Open() != 2 {
			t.Errorf("%v, beside %d connections", e, r.server.Open())
		}
		r.deps.Budgets.SetFleetLimits(nil, 1)
		clients[0].ask()
		clients[0].take()
	})
}

// Other programs take every place that becomes free.
func TestPoolsDoNotMakeWayInVain(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		for i := range 10 {
			r.clientsOf(tenantKey(i, 0), 1)
		}
		r.server.Refuse(&refusal)
		for range 20 {
			p := r.newProbe(0, key)
			p.attach()
			get(r, p.refused)
			r.sleep(time.Second)
		}
		if n := r.server.Open(); n != 7 {
			t.Errorf("%d of 10 connections are left, want 7", n)
		}
		r.server.Refuse(nil)
		r.login(0)
	})
}

// A pool whose clients keep more than its share must not make the others take connections from each other.
func TestPinnedClientsCauseNoLogins(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec = r.newSpec(6)
		r.spec.ServerLimit = 7
		for _, p := range r.clientsOf(key, 4) {
			p.ask()
			p.take()
		}
		busy := append(r.clientsOf(tenantKey(0, 0), 6), r.clientsOf(tenantKey(1, 0), 6)...)
		before := r.server.Logins()
		longest := slices.Max(repeat(busy, 10*time.Millisecond, 0, 5*time.Second)())
		if n := r.server.Logins() - before; n > 3 || longest > time.Second {
			r.t.Errorf("%d logins, and a wait of %v", n, longest)
		}
	})
}

func TestAStandbyHasItsOwnLimit(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		r.spec.ServerLimit = 1
		r.holding(ReadWrite)
		for i := range 4 {
			p := r.newProbe(0, tenantKey(i, 0))
			p.target = Standby
			p.attach()
			p.lane = get(r.rig, p.attached).Lane.PID
			p.ask()
			b := p.take()
			if pooled, _ := r.deps.Budgets.ServerUsed(b.Host()); pooled != 1 {
				t.Errorf("%d connections to %s", pooled, b.Host())
			}
			p.give(b, pool.Clean)
		}
	})
}

// A pool whose share is pinned gets turns with one more connection. If that is kept too, it gets no further one.
func TestPinnedShareStarvesNobody(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec = r.newSpec(6)
		r.spec.ServerLimit = 4
		clients := r.clientsOf(key, 5)
		for _, p := range clients[:2] {
			p.ask()
			p.take()
		}
		busy := append(r.clientsOf(tenantKey(0, 0), 4), r.clientsOf(tenantKey(1, 0), 4)...)
		defer repeat(busy, 10*time.Millisecond, 0, 14*time.Second)()
		r.sleep(time.Second)
		if waits := repeat(clients[2:], 10*time.Millisecond, 0, 5*time.Second)(); len(waits) < 50 {
			r.t.Errorf("%d transactions beside the pinned clients", len(waits))
		}
		r.sleep(time.Second)
		for _, p := range clients[2:] {
			p.ask()
		}
		r.sleep(4 * time.Second)
		r.wantHeld("stuck", key, 3)
	})
}

// A pool whose transactions are all slow is not stuck, so it takes no turns from its neighbour.
func TestSlowPoolSettles(t *testing.T) {
	for _, transaction := range []time.Duration{1500 * time.Millisecond, 4 * time.Second} {
		onLoops(t, func(r *rig) {
			r.spec = r.newSpec(6)
			r.spec.ServerLimit = 4
			slow, fast := r.clientsOf(key, 4), r.clientsOf(tenantKey(0, 0), 4)
			defer repeat(slow, transaction, 0, 40*time.Second)()
			defer repeat(fast, 100*time.Millisecond, 0, 40*time.Second)()
			r.sleep(20 * time.Second)
			before := r.server.Logins()
			r.sleep(19 * time.Second)
			if n := r.server.Logins() - before; n > 0 {
				r.t.Errorf("transactions of %v: %d logins under a steady load", transaction, n)
			}
		})
	}
}

// A pool with many clients serves them all in one turn, so they do not wait for several rounds.
func TestATurnServesAllWhoHaveWaited(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec = r.newSpec(4)
		r.spec.ServerLimit = 2
		clients := r.clientsOf(key, 100)
		for i := range 12 {
			clients = append(clients, r.clientsOf(tenantKey(i, 0), 1)...)
		}
		if longest := slices.Max(repeat(clients, 10*time.Millisecond, 0, 15*time.Second)()); longest > 4*time.Second {
			r.t.Errorf("a client has waited for %v", longest)
		}
	})
}
