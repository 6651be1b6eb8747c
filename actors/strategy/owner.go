package strategy

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/guard"
)

// Owner returns the owner of an actor's goroutines and timers. It sends their panic to the actor, which then fails with it.
func Owner(ctx actor.Context) guard.Owner { return OwnerAt(ctx.ActorSystem().Root, ctx.Self()) }

// OwnerAt is Owner for code that has no context.
func OwnerAt(root *actor.RootContext, pid *actor.PID) guard.Owner {
	return func(p *guard.Panic) { root.Send(pid, p) }
}
