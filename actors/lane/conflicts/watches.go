package conflicts

import (
	"context"
	"fmt"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/strategy"
)

// Watches has the Watch of each standby, and is the parent of their checkers. It runs on no event loop.
type Watches struct {
	Dialer backend.Dialer
	Log    zerolog.Logger

	byStandby sync.Map
	root      *actor.RootContext
	self      *actor.PID
	// life ends when the actor stops.
	life    context.Context
	endLife context.CancelFunc
}

// Spawn starts the actor. It must be called before any Watch is used.
func (ws *Watches) Spawn(parent actor.SpawnerContext) (*actor.PID, error) {
	props := strategy.Props(func() actor.Actor { return ws }, actor.WithSupervisor(strategy.Stop(ws.Log)))
	self, err := parent.SpawnNamed(props, "conflicts")
	if err != nil {
		return nil, fmt.Errorf("start the checks of standbys: %w", err)
	}
	ws.root = parent.ActorSystem().Root
	ws.self = self
	return self, nil
}

// Receive implements actor.Actor.
func (ws *Watches) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		ws.life, ws.endLife = context.WithCancel(context.Background())
	case startChecker:
		if ws.life.Err() == nil {
			ctx.Spawn(strategy.Props(func() actor.Actor { return newChecker(m.watch) }))
		}
	case *actor.Stopping:
		ws.endLife()
	case *actor.Terminated, *actor.Stopped, *actor.Restarting:
	default:
		ws.Log.Error().Type("message_type", m).Msg("conflicts: unhandled message")
	}
}

// Of returns the Watch that all lanes share for a host of a shard. It is safe for any goroutine, and returns nil if ws is nil.
func (ws *Watches) Of(shard, host string) *Watch {
	if ws == nil {
		return nil
	}
	w := &Watch{watches: ws, host: host}
	w.verdict.Store(new(Verdict))
	shared, _ := ws.byStandby.LoadOrStore([2]string{shard, host}, w)
	return shared.(*Watch)
}
