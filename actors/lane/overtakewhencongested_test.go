package lane

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
)

// onLoops runs f with a pool of four and two extra connections, on one loop and on three.
func onLoops(t *testing.T, f func(r *rig)) {
	for _, loops := range []int{1, 3} {
		t.Run(fmt.Sprint(loops, " loops"), func(t *testing.T) {
			bubble(t, loops, func(r *rig) {
				r.spec = r.newSpec(4)
				r.spec.Quick, r.spec.WaitLimit = 2, time.Minute
				f(r)
			})
		})
	}
}

// ofKind makes clients of one kind, spread over the loops.
func (r *rig) ofKind(statement uint64, n int) (all []*probe) {
	for i := range n {
		p := r.login(i % len(r.lanes))
		p.kind.StatementHash = statement
		all = append(all, p)
	}
	return all
}

// jam fills the pool with clients that never finish, and has more of their kind wait.
func (r *rig) jam(waiting int) (holders []*probe, held []*backend.Backend, waiters []*probe) {
	all := r.ofKind(1, r.spec.Size+waiting)
	holders, waiters = all[:r.spec.Size], all[r.spec.Size:]
	for _, p := range holders {
		p.ask()
		held = append(held, p.take())
	}
	for _, p := range waiters {
		p.ask()
		r.sleep(time.Millisecond)
	}
	r.sleep(3 * priority.SlowThreshold)
	return holders, held, waiters
}

// transact returns how long the client has waited.
func (p *probe) transact(takes time.Duration) time.Duration {
	asked := time.Now()
	p.ask()
	b := p.take()
	waited := time.Since(asked)
	p.r.sleep(takes)
	p.give(b, pool.Clean)
	return waited
}

func (r *rig) total(of func(Row) int) (n int) {
	r.sleep(time.Millisecond)
	for loop := range r.lanes {
		n += of(r.row(loop, key))
	}
	return n
}

func extrasOf(row Row) int    { return row.Extras }
func congestedOf(row Row) int { return row.Stats.Congested }

// repeat has each client run transactions for a while, and returns their waits in ascending order.
func repeat(clients []*probe, takes, pause, lasts time.Duration) func() []time.Duration {
	var running sync.WaitGroup
	waits := make([][]time.Duration, len(clients))
	end := time.Now().Add(lasts)
	for i, p := range clients {
		running.Go(func() {
			for p.r.sleep(time.Duration(i) * 37 * time.Millisecond); time.Now().Before(end); p.r.sleep(pause) {
				waits[i] = append(waits[i], p.transact(takes))
			}
		})
	}
	return func() []time.Duration {
		running.Wait()
		return slices.Sorted(slices.Values(slices.Concat(waits...)))
	}
}

func TestQuickClientsPassALock(t *testing.T) {
	for _, waiting := range []int{0, 9} {
		onLoops(t, func(r *rig) {
			fast := slices.Concat(r.ofKind(2, 3), r.ofKind(3, 3))
			holders, held, waiters := r.jam(waiting)
			waits := repeat(fast, 2*time.Millisecond, 10*time.Millisecond, 2*time.Second)()
			if usual := waits[len(waits)*9/10]; len(waits) < 500 || usual > 5*time.Millisecond {
				r.t.Errorf("%d transactions, of which a tenth waited %v", len(waits), usual)
			}
			if n := r.server.Logins(); n > 6 {
				r.t.Errorf("%d logins", n)
			}
			for _, p := range waiters {
				none(r, p.granted, 0)
			}

			for i, p := range holders {
				p.give(held[i], pool.Clean)
			}
			var served sync.WaitGroup
			for _, p := range waiters {
				served.Go(func() { p.give(p.take(), pool.Clean) })
			}
			served.Wait()
			if n := r.total(congestedOf); n != 0 {
				r.t.Errorf("%d lanes are still congested", n)
			}
		})
	}
}

func TestNobodyOvertakesWithoutQuickPoolSize(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.Quick = 0
		fast := r.ofKind(2, 1)[0]
		r.jam(2)
		fast.ask()
		none(r, fast.granted, 2*time.Second)

		withSetting := *r.spec
		withSetting.Quick = 1
		r.reload(&withSetting)
		fast.give(fast.take(), pool.Clean)

		without := withSetting
		without.Quick = 0
		r.reload(&without)
		if extras, congested := r.total(extrasOf), r.total(congestedOf); extras+congested != 0 {
			r.t.Errorf("%d extra connections and %d congested lanes are left", extras, congested)
		}
	})
}

func TestNewNamesGainOneConnection(t *testing.T) {
	onLoops(t, func(r *rig) {
		fast, named := r.ofKind(2, 1)[0], r.ofKind(1, 9)
		r.jam(2)
		fast.transact(time.Millisecond)
		for i, p := range named {
			p.kind.ApplicationHash = uint64(1 + i)
			p.ask()
		}
		r.sleep(time.Second)
		if n := len(slices.DeleteFunc(named, func(p *probe) bool { return len(p.granted) == 0 })); n != 1 {
			r.t.Errorf("%d clients with new names have connections", n)
		}
		if waited := fast.transact(time.Millisecond); waited > 5*time.Millisecond {
			r.t.Errorf("the proven kind has waited %v", waited)
		}
	})
}

func TestWaitingBeginsArePostponed(t *testing.T) {
	onLoops(t, func(r *rig) {
		begins := r.ofKind(0, 3)
		r.jam(0)
		for _, p := range begins {
			p.onlyBegins = true
			p.ask()
		}
		for _, p := range begins {
			get(r, p.postponed)
			none(r, p.granted, 0)
		}
	})
}

// Where no extra connection can be opened, quick clients get loans, nobody gets an error, and slow clients keep half of their throughput.
func TestLoansServeQuickClients(t *testing.T) {
	for name, dbLimit := range map[string]int{"max_connections": 0, "max_db_connections": 4} {
		onLoops(t, func(r *rig) {
			r.spec.DBLimit = dbLimit
			slow, flood := r.ofKind(1, 24), r.ofKind(2, 12)
			slowWaits := repeat(slow, 500*time.Millisecond, 0, 12*time.Second)
			r.sleep(500 * time.Millisecond)
			if dbLimit == 0 {
				r.server.Refuse(&refusal)
			}
			floodWaits := repeat(flood, 20*time.Millisecond, 0, 11*time.Second)()
			// First come, first served gives these 96 and 45 transactions, and those that are left in the queue.
			if slowCount := len(slowWaits()); slowCount < 48+20 || len(floodWaits) < 500 || r.total(extrasOf) != 0 {
				r.t.Errorf("%s: %d slow and %d quick transactions, %d extra connections", name, slowCount, len(floodWaits), r.total(extrasOf))
			}
		})
	}
}

func TestLoansDriveNobodyIntoTheWaitLimit(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.WaitLimit, r.spec.DBLimit = 4*time.Second, 4
		slow, flood := r.ofKind(1, 24), r.ofKind(2, 12)
		slowWaits := repeat(slow, 500*time.Millisecond, 0, 12*time.Second)
		repeat(flood, 20*time.Millisecond, 0, 12*time.Second)()
		if longest := slices.Max(slowWaits()); longest > 3500*time.Millisecond {
			r.t.Errorf("the longest wait was %v", longest)
		}
	})
}

func TestExtraConnectionsGiveWay(t *testing.T) {
	for name, needsRoom := range map[string]func(r *rig, loser *probe, held *backend.Backend){
		"other pools": func(r *rig, _ *probe, _ *backend.Backend) {
			other := r.loginTo(0, PoolKey{Database: key.Database, ServerUser: "other"})
			other.ask()
			other.take()
			r.loginTo(0, PoolKey{Database: key.Database, ServerUser: "third"})
		},
		"a full server": func(r *rig, loser *probe, held *backend.Backend) {
			r.server.Refuse(&refusal)
			loser.give(held, pool.Broken)
		},
	} {
		onLoops(t, func(r *rig) {
			r.spec.DBLimit = 6
			fast := r.ofKind(2, 1)[0]
			holders, held, _ := r.jam(2)
			fast.transact(time.Millisecond)
			before := r.total(extrasOf)
			needsRoom(r, holders[0], held[0])
			r.sleep(2 * idleTick)
			if after := r.total(extrasOf); before != 1 || after != 0 {
				r.t.Errorf("%s: %d extra connections, and then %d", name, before, after)
			}
		})
	}
}

func TestNewestGoesFirstWhileClientsGiveUp(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		r.spec.Quick = 1
		holders, held, waiters := r.jam(4)
		r.system.Root.Send(waiters[0].lane, &Abandon{Checkout: waiters[0].checkout})
		holders[0].give(held[0], pool.Clean)
		waiters[3].take()
		r.sleep(time.Second)
		holders[1].give(held[1], pool.Clean)
		waiters[1].take()
	})
}

func TestAPauseIsNoCongestion(t *testing.T) {
	bubble(t, 1, func(r *rig) {
		r.spec.Quick = 1
		clients := r.ofKind(1, 3)
		r.control(0, Pause)
		for _, p := range clients {
			p.ask()
		}
		r.sleep(time.Second + busyTick/2) // so that the lane looks at its queue soon after the RESUME
		during := r.total(congestedOf)
		r.control(0, Resume)
		r.sleep(priority.SlowThreshold - 2*time.Millisecond)
		if after := r.total(congestedOf); during+after != 0 {
			t.Errorf("congested during the pause: %d, and just after it: %d", during, after)
		}
	})
}

// An extra connection that is blocked cannot give way, so it must not have the last place under a limit.
func TestExtraConnectionsLeaveRoomForAnotherPool(t *testing.T) {
	onLoops(t, func(r *rig) {
		r.spec.DBLimit = 6
		stuck := r.ofKind(2, 3)
		r.jam(2)
		stuck[0].transact(time.Millisecond)
		for _, p := range stuck {
			p.ask()
		}
		r.sleep(time.Second)
		other := r.newProbe(0, PoolKey{Database: key.Database, ServerUser: "other"})
		other.attach()
		if r.sleep(time.Second); len(other.attached) == 0 || r.total(extrasOf) != 1 {
			r.t.Errorf("%d logins of another pool beside %d extra connections", len(other.attached), r.total(extrasOf))
		}
	})
}
