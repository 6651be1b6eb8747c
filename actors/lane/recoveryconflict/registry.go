package recoveryconflict

import (
	"context"
	"fmt"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/internal/supervision"
)

// Registry is the actor that holds each standby's ReplayBlockerWatch, which finds the reads that hold up WAL replay. It is the parent of
// the actors that do the checks for those watches. It runs on no event loop.
type Registry struct {
	Dialer backend.Dialer
	Log    zerolog.Logger

	byStandby sync.Map
	root      *actor.RootContext
	self      *actor.PID
	// lifetime ends when the actor stops.
	lifetime       context.Context
	cancelLifetime context.CancelFunc
}

// Spawn starts the actor. It must be called before any ReplayBlockerWatch is used.
func (ws *Registry) Spawn(parent actor.SpawnerContext) (*actor.PID, error) {
	props := supervision.PropsWithBackoff(func() actor.Actor { return ws }, actor.WithSupervisor(supervision.StopStrategy(ws.Log)))
	self, err := parent.SpawnNamed(props, "conflicts")
	if err != nil {
		return nil, fmt.Errorf("start the checks of standbys: %w", err)
	}
	ws.root = parent.ActorSystem().Root
	ws.self = self
	return self, nil
}

// Receive implements actor.Actor.
func (ws *Registry) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		ws.lifetime, ws.cancelLifetime = context.WithCancel(context.Background())
	case startChecker:
		if ws.lifetime.Err() == nil {
			ctx.Spawn(supervision.PropsWithBackoff(func() actor.Actor { return newStandbyChecker(m.watch) }))
		}
	case *actor.Stopping:
		ws.cancelLifetime()
	case *actor.Terminated, *actor.Stopped, *actor.Restarting:
	default:
		ws.Log.Error().Type("message_type", m).Msg("conflicts: unhandled message")
	}
}

// WatchFor returns the ReplayBlockerWatch that all lanes share for a host of a shard. It is safe for any goroutine, and returns nil if ws is nil.
func (ws *Registry) WatchFor(shard, host string) *ReplayBlockerWatch {
	if ws == nil {
		return nil
	}
	w := &ReplayBlockerWatch{registry: ws, host: host}
	w.readsToAbort.Store(new(ReadsToAbort))
	shared, _ := ws.byStandby.LoadOrStore([2]string{shard, host}, w)
	return shared.(*ReplayBlockerWatch)
}
