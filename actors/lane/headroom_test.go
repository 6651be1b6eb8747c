package lane

import (
	"slices"
	"testing"
	"time"

	"fencepost/actors/lane/pool"
)

// underLimits runs f with pools of 20 and two extra connections, under each limit that the pools of one database and user can share.
func underLimits(t *testing.T, limit int, f func(r *rig)) {
	for name, set := range map[string]func(r *rig){
		"database": func(r *rig) { r.spec.DBLimit = limit },
		"user":     func(r *rig) { r.spec.UserLimit = limit },
		"server":   func(r *rig) { r.spec.ServerLimit = limit },
		"fleet":    func(r *rig) { r.deps.Budgets.SetFleetLimits(nil, limit) },
		"all": func(r *rig) {
			r.spec.DBLimit, r.spec.UserLimit, r.spec.ServerLimit = limit, limit, limit
			r.deps.Budgets.SetFleetLimits(nil, limit)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLoops(t, func(r *rig) {
				r.spec.Size = 20
				set(r)
				f(r)
			})
		})
	}
}

// block has clients ask for connections that they never give back, and returns how many have got one after a while.
func (r *rig) block(clients []*probe) (served int) {
	for _, p := range clients {
		p.ask()
		r.sleep(time.Millisecond) // Each loop is to have some of the holders.
	}
	for range 100 {
		r.sleep(25 * time.Millisecond)
		for _, p := range clients {
			if len(p.granted) > 0 {
				p.take()
				served++
			}
		}
	}
	return served
}

func (r *rig) wantBlocked(clients []*probe, want int) {
	r.t.Helper()
	if served := r.block(clients); served != want {
		r.t.Errorf("%d of %d blocked clients have a connection, want %d", served, len(clients), want)
	}
}

// passes has clients run quick transactions for two seconds.
func (r *rig) passes(clients []*probe, longest time.Duration) {
	r.t.Helper()
	waits := repeat(clients, 2*time.Millisecond, 30*time.Millisecond, 2*time.Second)()
	if len(waits) > 0 && slices.Max(waits) > longest {
		r.t.Errorf("one of %d quick transactions has waited %v", len(waits), slices.Max(waits))
	}
}

func TestQuickClientsPassALockUnderALimit(t *testing.T) {
	underLimits(t, 10, func(r *rig) {
		r.wantBlocked(r.ofKind(1, 30), 8)
		r.passes(slices.Concat(r.ofKind(2, 3), r.ofKind(3, 3)), 250*time.Millisecond)
		if n := r.server.Logins(); n > 10 {
			r.t.Errorf("%d logins", n)
		}
	})
}

// A second statement that the lock blocks takes one of the two places. The other one must do for everybody else.
func TestPoolsShareTheLastPlace(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Size, r.spec.ServerLimit = 20, 10
		r.wantBlocked(r.ofKind(1, 30), 8)
		r.wantBlocked(r.ofKind(2, 5), 1)
		pings := r.ofKind(0, 2)
		for _, p := range pings {
			p.kind.IsPing = true
		}
		r.passes(pings, 250*time.Millisecond)
		r.passes(slices.Concat(pings, r.clientsOf(tenantKey(0, 0), 2), r.clientsOf(tenantKey(1, 0), 2)), time.Second)
	})
}

func TestAnotherPoolKeepsItsConnectionBesideALock(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Size, r.spec.ServerLimit = 20, 10
		r.wantBlocked(r.ofKind(1, 30), 8)
		other := r.clientsOf(tenantKey(0, 0), 1)
		before := r.server.Logins()
		r.passes(other, 0)
		if n := r.server.Logins() - before; n > 0 {
			r.t.Errorf("%d logins", n)
		}
	})
}

func TestSmallLimitsKeepLess(t *testing.T) {
	for _, c := range []struct{ limit, ordinary, ofShare int }{{1, 1, 1}, {2, 2, 1}, {3, 3, 2}, {4, 4, 3}, {5, 4, 4}, {6, 5, 4}} {
		onLoops(t, func(r *rig) {
			r.spec.Size, r.spec.ServerLimit = 20, c.limit
			r.block(r.ofKind(1, 9))
			r.wantHeld("under max_server_connections", key, c.ordinary)
		})
		onLoops(t, func(r *rig) {
			r.spec.Size = 20
			r.deps.Budgets.SetFleetLimits(nil, c.limit)
			r.block(r.ofKind(1, 9))
			r.wantHeld("under a share of the fleet's limit", key, c.ofShare)
		})
	}
}

func TestSessionsUseTheWholeLimit(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Size, r.spec.ServerLimit = 20, 10
		r.passes(r.ofKind(1, 1), time.Millisecond)
		sessions := *r.spec
		sessions.Session, sessions.Quick = true, 0
		r.spec = &sessions
		r.wantBlocked(r.clientsOf(tenantKey(0, 0), 12), 10)
	})
}

func TestHeadroomBesideSessions(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Size, r.spec.ServerLimit = 20, 20
		slow, fast := r.ofKind(1, 30), r.ofKind(2, 1)
		sessions := *r.spec
		sessions.Session, sessions.Quick = true, 0
		r.spec = &sessions
		r.wantBlocked(r.clientsOf(tenantKey(0, 0), 10), 10)
		r.wantBlocked(slow, 8)
		r.passes(fast, 250*time.Millisecond)
	})
}

// The lock comes after the limit has fallen, or after quick_pool_size was set.
func TestHeadroomIsRestored(t *testing.T) {
	for _, before := range []struct{ limit, quick int }{{20, 2}, {10, 0}} {
		onLoops(t, func(r *rig) {
			r.spec.Size, r.spec.ServerLimit, r.spec.Quick = 20, before.limit, before.quick
			defer repeat(r.ofKind(1, 30), 200*time.Millisecond, 0, 4*time.Second)()
			r.sleep(time.Second)
			after := *r.spec
			after.ServerLimit, after.Quick = 10, 2
			r.reload(&after)
			r.sleep(time.Second)
			r.wantHeld("after the reload", key, 8)
		})
	}
}

func TestMemberRetainsItsHeadroom(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Size = 20
		budgets := r.deps.Budgets
		wantLoad := func(what string, demand, held int) {
			if load := budgets.LoadByHost()[onlyHost]; load.Demand != demand || load.Held != held {
				r.t.Errorf("%s: %+v, want a demand of %d and %d held", what, load, demand, held)
			}
		}
		budgets.SetFleetLimits(nil, 12)
		fast := r.ofKind(2, 1)
		r.passes(fast, time.Millisecond)
		wantLoad("with one client", 3, r.server.Open())

		holders, waiters := r.ofKind(1, 10), r.ofKind(1, 10)
		var giveBack []func()
		for _, p := range holders {
			p.ask()
			b := p.take()
			giveBack = append(giveBack, func() { p.give(b, pool.Clean) })
		}
		r.wantBlocked(waiters, 0)
		budgets.SetFleetLimits(nil, 6)
		wantLoad("after its share has fallen", 22, 12)
		r.passes(slices.Concat(fast, r.clientsOf(tenantKey(0, 0), 1)), 250*time.Millisecond)

		for _, give := range giveBack {
			give()
		}
		r.sleep(time.Second)
		if held := budgets.LoadByHost()[onlyHost].Held; held > 6 || r.server.Open() > 6 {
			r.t.Errorf("after the lock, the member claims %d places and has %d connections", held, r.server.Open())
		}
	})
}

func TestHeadroomCausesNoLogins(t *testing.T) {
	for _, takes := range []time.Duration{60 * time.Millisecond, 1500 * time.Millisecond} {
		onLoops(t, func(r *rig) {
			r.spec.Size, r.spec.ServerLimit = 20, 10
			busy := slices.Concat(r.clientsOf(tenantKey(0, 0), 15), r.clientsOf(tenantKey(1, 0), 15), r.clientsOf(tenantKey(2, 0), 1))
			defer repeat(busy, takes, 0, 8*time.Second)()
			r.sleep(5 * time.Second)
			before := r.server.Logins()
			r.sleep(3 * time.Second)
			if n := r.server.Logins() - before; n > 0 {
				r.t.Errorf("transactions of %v: %d logins under a steady load", takes, n)
			}
		})
	}
}
