// Package actortest is for tests that run actors: a runtime that says nothing, a look at who lives in it, and failures
// made on purpose.
package actortest

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
)

// NewSystem makes an actor system that logs nothing, dead letters included.
func NewSystem() *actor.ActorSystem {
	return actor.NewActorSystem(actor.WithDeadLetterRequestLogging(false), actor.WithDeadLetterThrottleCount(0),
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
}

// Spawn makes a child of a root.
type Spawn func(name string, props *actor.Props) *actor.PID

// Tree spawns a root whose children are made by grow, as the supervisor's is, and returns when they are there.
func Tree(s *actor.ActorSystem, children actor.SupervisorStrategy, grow func(Spawn)) (root *actor.PID, err error) {
	grown := make(chan error, 1)
	root, err = s.Root.SpawnNamed(actor.PropsFromFunc(func(ctx actor.Context) {
		if _, ok := ctx.Message().(*actor.Started); !ok {
			return
		}
		var failed error
		grow(func(name string, props *actor.Props) *actor.PID {
			pid, err := ctx.SpawnNamed(props, name)
			failed = errors.Join(failed, err)
			return pid
		})
		grown <- failed
	}, actor.WithSupervisor(children)), "fencepost")
	if err == nil {
		err = <-grown
	}
	return root, err
}

// Names are those of all actors of a system, sorted.
func Names(s *actor.ActorSystem) (names []string) {
	for _, m := range s.ProcessRegistry.LocalPIDs.LocalPIDs { // not Keys: it starts 32 goroutines for each of 1024 maps
		m.IterCb(func(name string, _ any) { names = append(names, name) })
	}
	slices.Sort(names)
	return names
}

// ErrInjected is what an actor fails with when a test makes it fail.
var ErrInjected = errors.New("injected crash")

// Injected reports whether a panic was ErrInjected.
func Injected(reason any) bool {
	err, ok := reason.(error)
	return ok && errors.Is(err, ErrInjected)
}
