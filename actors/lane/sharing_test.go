package lane

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/test/kit/fakepg"
)

// However clients are spread over loops, each is served about as often, the pool stays busy, and no connection is opened twice.
func TestLoopsServeAlike(t *testing.T) {
	t.Parallel()
	for _, spread := range [][]int{{12, 12}, {23, 1}, {20, 4}, {14, 7, 2, 1}} {
		bubble(t, len(spread), func(r *rig) {
			r.spec = r.newSpec(8)
			var clients sync.WaitGroup
			served, next, end := make([]int, 24), 0, time.Now().Add(600*time.Millisecond)
			for loop, n := range spread {
				for range n {
					p, i := r.login(loop), next
					next++
					clients.Go(func() {
						for ; time.Now().Before(end); served[i]++ {
							p.ask()
							b := p.take()
							r.sleep(time.Duration(500_000 + (i*7919+served[i]*104729)%1_000_000))
							p.give(b, pool.Clean)
						}
					})
				}
			}
			clients.Wait()
			moves := uint64(0)
			for loop := range spread {
				moves += r.row(loop, key).Stats.Moves
			}
			least, most := slices.Min(served), slices.Max(served)
			said := fmt.Sprintf("%v: served %v times, %d moves, %d logins", spread, served, moves, r.server.Logins())
			if t.Log(said); least < 180 || most*10 > least*11 || r.server.Logins() != 8 || moves > 4800/3 {
				t.Error(said)
			}
		})
	}
}

// Something happens while the only connection of a pool lies between two loops.
func TestBetweenTwoLoops(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		happens func(r *roles, to *Lane) // on the loop that is to get the connection
		want    string
	}{
		"nothing":   {func(*roles, *Lane) {}, "the same"},
		"doubt":     {func(r *roles, _ *Lane) { r.shard.Doubted(true, time.Now()); r.sleep(1) }, "the same, fenced"},
		"view":      {func(r *roles, _ *Lane) { r.publishQuietly(func(v *shard.View) { v.Outranked = true }) }, "another"},
		"reconnect": {func(_ *roles, l *Lane) { l.orders.replaced[""] = time.Now() }, "another"},
		"reload":    {func(_ *roles, l *Lane) { l.spec = new(*l.spec); l.spec.DBName = "other" }, "another"},
		"loss":      {func(r *roles, _ *Lane) { r.hosts[hostA].server.KillIdle(0); r.sleep(time.Second) }, "another"},
		"failure":   {func(_ *roles, l *Lane) { newFuse(l, 1, func() {}) }, "refused"},
	} {
		inRoles(t, 2, func(r *roles) {
			r.spec = r.newSpec(1)
			holder, held := r.holding(ReadWrite)
			p := r.login(1)
			p.ask()
			r.settle()
			r.on(1, func() {
				holder.give(held, pool.Clean)
				r.settle()
				if n := r.unfinished(Pause); n != 1 {
					t.Errorf("%s: PAUSE would wait for %d connections", name, n)
				}
				c.happens(r, r.lane(p))
			})
			r.sleep(time.Second)
			got := "refused"
			if len(p.denied) == 0 {
				switch b := p.take(); {
				case b.ID() != held.ID():
					got = "another"
				case b.Proof() != held.Proof():
					got = "the same, fenced"
				default:
					got = "the same"
				}
			}
			if got != c.want || r.used(hostA) != 1-len(p.denied) {
				t.Errorf("%s: %s with %d permits out, want %s", name, got, r.used(hostA), c.want)
			}
		})
	}
}

// A cancel that crosses the checkin is answered although the connection has left, and reaches no server.
func TestCancelCrossesAMove(t *testing.T) {
	t.Parallel()
	bubble(t, 2, func(r *rig) {
		r.spec = r.newSpec(1)
		a, b, done := r.login(0), r.login(1), make(chan bool, 1)
		a.ask()
		held := a.take()
		b.ask()
		r.sleep(time.Millisecond)
		r.on(0, func() {
			r.system.Root.Send(a.lane, &CancelLease{Backend: held, Cancel: &backend.Cancel{Holder: a, Done: func() { done <- true }}})
			held.EndLease(backend.StateLeftByHolder{})
			r.system.Root.Send(a.lane, &Checkin{Backend: held})
		})
		get(r, done)
		if b.take().ID() != held.ID() || r.row(0, key).Stats.Cancels[cancellease.Dropped] != 1 {
			t.Error("the connection stayed, or the cancel was sent")
		}
	})
}

func TestBoundsHoldAcrossLoops(t *testing.T) {
	t.Parallel()
	bubble(t, 4, func(r *rig) {
		r.spec = r.newSpec(12)
		r.spec.Limits.Concurrency, r.spec.Limits.MinSize = 2, 2
		expect := func(s pool.State, want int) {
			t.Helper()
			n := 0
			for loop := range 4 {
				n += r.row(loop, key).Counts[s]
			}
			if n != want {
				t.Errorf("%d connections are %v, want %d", n, s, want)
			}
		}
		var all []*probe
		for i := range 12 {
			all = append(all, r.login(i%4))
			r.sleep(time.Second)
		}
		expect(pool.Idle, 2)
		r.server.SetFaults(fakepg.Faults{LoginDelay: 500 * time.Millisecond})
		for _, p := range all {
			p.ask()
		}
		r.sleep(1)
		expect(pool.Dialling, 2)
		r.sleep(4 * time.Second)
		expect(pool.Leased, 12)
	})
}

// A full server turns no waiter away while another loop has a connection that may become free.
func TestWaiterHopesForAnotherLoop(t *testing.T) {
	t.Parallel()
	bubble(t, 2, func(r *rig) {
		a, b := r.login(0), r.login(1)
		a.ask()
		held := a.take()
		r.server.Refuse(&refusal)
		b.ask()
		none(r, b.denied, 3*time.Second)
		a.give(held, pool.Clean)
		b.take()
	})
}

// A reader's loop opens connections that a writer's loop finds unfit: both slow down.
func TestSetbackReachesAllLoops(t *testing.T) {
	t.Parallel()
	inRoles(t, 2, func(r *roles) {
		r.spec = r.newSpec(1)
		r.spec.Limits.MinSize = 1
		r.hosts[hostA].server.SetIdentity(standby(1))
		r.login(0)
		r.login(1).ask()
		r.settle()
		r.publish(func(v *shard.View) { v.Standbys = nil })
		r.with(Any).ask()
		r.sleep(50 * time.Millisecond)
		if n := r.hosts[hostA].server.Logins(); n > 3 {
			t.Errorf("%d logins in 50 ms", n)
		}
	})
}

// A connection that is to be replaced is no reason to wait, on whichever loop it is.
func TestNoHopeInARetiringConnection(t *testing.T) {
	t.Parallel()
	bubble(t, 2, func(r *rig) {
		a, b := r.login(0), r.login(1)
		a.ask()
		a.take()
		r.server.Refuse(fatal("28P01", "no"))
		r.control(0, Reconnect)
		r.sleep(time.Millisecond)
		b.ask()
		if r.sleep(time.Second); len(b.denied) == 0 {
			t.Error("the client has not heard the server's refusal")
		}
	})
}

// Another loop has logged in since the server's refusal and holds all permits, so this one never finds out by a login of its own.
func TestRefusalEndsOnAllLoops(t *testing.T) {
	t.Parallel()
	bubble(t, 2, func(r *rig) {
		r.spec.Session = true
		a, b, late := r.login(0), r.login(0), r.login(1)
		a.ask()
		held := a.take()
		r.server.Refuse(fatal("28P01", "no"))
		late.ask()
		get(r, late.denied)
		r.sleep(time.Second)
		r.server.Refuse(nil)
		b.ask()
		b.take()
		late.ask()
		none(r, late.denied, 3*time.Second)
		a.give(held, pool.Clean)
		late.take()
	})
}
