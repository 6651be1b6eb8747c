package cancelkey

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/cluster"
	"fencepost/internal/wire"
)

func TestIDsAreHighAndDistinct(t *testing.T) {
	t.Parallel()
	ids, seen := new(ProcessIDSet), map[uint32]bool{}
	for range 3000 {
		id := ids.NewKey(1, wire.Version32).PID
		if id <= 1<<22 || seen[id] {
			t.Fatalf("ID %d is low, or was issued before", id)
		}
		seen[id] = true
		ids.add(id, 1)
	}
}

func TestFindNoticesASharedID(t *testing.T) {
	t.Parallel()
	found := func(client uint64) []byte { return encode(SignalResult{Flags: Done, ClientTag: client}) }
	for name, c := range map[string]struct {
		clientsHere byte
		replies     [][]byte
		want        SignalResultFlags
	}{
		"nobody":             {0, [][]byte{encode(SignalResult{})}, 0},
		"one here":           {1, [][]byte{encode(SignalResult{})}, Done},
		"two here":           {2, nil, Done | Ambiguous},
		"here and there":     {1, [][]byte{found(7)}, Done | Ambiguous},
		"one by two ways":    {0, [][]byte{found(7), found(7)}, Done},
		"a member is silent": {1, [][]byte{nil}, Done | Unconfirmed},
	} {
		system := actor.NewActorSystem()
		root := system.Root
		table := root.Spawn(actor.PropsFromFunc((&Registry{State: NewRegistryState(), SignalFleet: func(m *cluster.CancelFor) bool {
			for _, reply := range c.replies {
				m.Answer(reply)
			}
			m.Done()
			return true
		}}).Receive))
		session := root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if m, isSignal := ctx.Message().(*SignalRequest); isSignal {
				m.Answer(SignalResult{Flags: Done})
			}
		}))
		for i := range c.clientsHere {
			root.Send(table, &Register{Key: wire.CancelKey{PID: MinProcessID, Secret: []byte{i, 0, 0, 0}}, PID: session})
		}
		answer := make(chan SignalResult, 1)
		root.Send(table, &SignalRequest{Signal: Signal{ProcessID: MinProcessID}, Answer: func(r SignalResult) { answer <- r }})
		if got := <-answer; got.Flags != c.want {
			t.Errorf("%s: facts %b, want %b", name, got.Flags, c.want)
		}
		system.Shutdown()
	}
}
