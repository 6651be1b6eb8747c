package lane

import (
	"slices"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/state"
)

// clientsWithPath logs in clients whose connections must have logged in with a search_path.
func (r *rig) clientsWithPath(path string, n int) []*probe {
	all := r.clientsOf(key, n)
	for _, p := range all {
		p.loginSettings = state.MakeSettings([]state.Setting{{Name: "search_path", Value: path}})
	}
	return all
}

// overlap has all the clients hold a connection at the same time.
func overlap(clients []*probe) {
	var held []*backend.Backend
	for _, p := range clients {
		p.ask()
		held = append(held, p.take())
	}
	for i, p := range clients {
		p.give(held[i], pool.Clean)
	}
}

func TestWaiterGetsSlotThatIsIdleWithOtherLoginSettings(t *testing.T) {
	for name, clientsOfBoth := range map[string]func(r *rig) (first, second []*probe){
		"two sets":         func(r *rig) (_, _ []*probe) { return r.clientsWithPath("a", 3), r.clientsWithPath("b", 4) },
		"from shared lane": func(r *rig) (_, _ []*probe) { return r.clientsOf(key, 3), r.clientsWithPath("b", 4) },
		"to shared lane":   func(r *rig) (_, _ []*probe) { return r.clientsWithPath("a", 3), r.clientsOf(key, 4) },
	} {
		onLoops(t, func(r *rig) {
			first, second := clientsOfBoth(r)
			r.sleep(5 * time.Second)
			overlap(first)
			for i, p := range second {
				asked := time.Now()
				p.ask()
				p.take()
				if waited := time.Since(asked); waited > 80*time.Millisecond {
					r.t.Errorf("%s: client %d has waited for %v beside an idle connection", name, i, waited)
				}
			}
		})
	}
}

// The busy lane always wants the connection that is idle between two transactions of the light lane.
func TestLoginSettingsDoNotTradeSlotsForEachRequest(t *testing.T) {
	for _, load := range []struct {
		transaction time.Duration
		maxLogins   int
	}{
		{time.Millisecond, 0},
		{30 * time.Millisecond, 20}, // The busy lane's clients wait so long that they claim idle connections.
	} {
		onLoops(t, func(r *rig) {
			busy, light := r.clientsWithPath("a", 12), r.clientsWithPath("b", 1)
			defer repeat(busy, load.transaction, 0, 13*time.Second)()
			defer repeat(light, time.Millisecond, 50*time.Millisecond, 13*time.Second)()
			r.sleep(2 * time.Second)
			before := r.server.Logins()
			r.sleep(10 * time.Second)
			if n := r.server.Logins() - before; n > load.maxLogins {
				r.t.Errorf("transactions of %v: %d logins for 200 requests of the light lane", load.transaction, n)
			}
		})
	}
}

func TestMinPoolSizeTakesNoSlotFromLoginSettings(t *testing.T) {
	for _, pause := range []time.Duration{0, 100 * time.Millisecond, 3 * time.Second} {
		onLoops(t, func(r *rig) {
			r.spec.Limits.MinSize = r.spec.Size
			clients := r.clientsWithPath("a", 3)
			r.sleep(5 * time.Second)
			done := repeat(clients, 200*time.Millisecond, pause, 15*time.Second)
			r.sleep(5 * time.Second)
			before := r.server.Logins()
			longest := slices.Max(done())
			r.sleep(5 * time.Second)
			if n := r.server.Logins() - before; n > 0 || longest > 80*time.Millisecond {
				r.t.Errorf("pauses of %v: %d logins under a steady load, and a wait of %v", pause, n, longest)
			}
		})
	}
}

func TestReadOnlyClientGivesTheShardNoEvidence(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		masked := primary(1)
		masked.ReadOnlyByClient = true
		r.hosts[hostA].server.SetIdentity(masked)
		p := r.with(ReadWrite)
		over := r.doubt()
		p.ask()
		r.served(hostA, p)
		over()
		connected, observed := toldOf[*shard.Connected](r), toldOf[*shard.Observed](r)
		if len(connected) != 1 || connected[0].Observation != nil || len(observed) > 0 {
			t.Errorf("the shard was told %+v and %+v", connected, observed)
		}
	})
}
