package strategy

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/guard"
)

// Owner returns the owner of an actor's goroutines and timers. It sends their panic to the actor, which then fails with it.
func Owner(ctx actor.Context) guard.Owner { return OwnerAt(ctx.ActorSystem().Root, ctx.Self()) }

// OwnerAt is Owner for code that has no context.
func OwnerAt(root *actor.RootContext, pid *actor.PID) guard.Owner {
	return func(p *guard.Panic) { root.Send(pid, p) }
}

// SendAfter sends an actor a message of its own after a time.
func SendAfter(ctx actor.Context, d time.Duration, message any) *time.Timer {
	root, self := ctx.ActorSystem().Root, ctx.Self()
	return guard.AfterFunc(OwnerAt(root, self), d, func() { root.Send(self, message) })
}

// Guarded makes an actor fail with the panics that its Owner sends, and lets it stop whatever it panics in. It is for the actors of an
// eventloop.Spawner, which are never restarted; the others get the same from Props. It allocates nothing if A is a pointer.
func Guarded[A actor.Actor](a A) actor.Actor { return guarded[A]{a} }

type guarded[A actor.Actor] struct{ instance A }

// Receive implements actor.Actor.
func (g guarded[A]) Receive(ctx actor.Context) { deliver(ctx, g.instance) }

// deliver keeps a panic from the runtime where that would leave an actor half stopped for ever.
func deliver(ctx actor.Context, to actor.Actor) {
	switch m := ctx.Message().(type) {
	case *guard.Panic:
		panic(m)
	case *actor.Stopping, *actor.Stopped, *actor.Restarting:
		guard.Contain(func() { to.Receive(ctx) })
	case *actor.Terminated: // The end of its last child completes an actor's stop.
		Owner(ctx).Run(func() { to.Receive(ctx) })
	default:
		to.Receive(ctx)
	}
}
