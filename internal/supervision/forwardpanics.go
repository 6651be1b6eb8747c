package supervision

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/guard"
)

// PanicForwarder returns the panic handler for an actor's goroutines and timers. The handler sends a panic to the actor, which then fails
// with that panic.
func PanicForwarder(ctx actor.Context) guard.PanicHandler {
	return PanicForwarderTo(ctx.ActorSystem().Root, ctx.Self())
}

// PanicForwarderTo is like PanicForwarder, for code that has no actor.Context.
func PanicForwarderTo(root *actor.RootContext, pid *actor.PID) guard.PanicHandler {
	return func(p *guard.Panic) { root.Send(pid, p) }
}

// SendAfter sends message to the calling actor after the delay d.
func SendAfter(ctx actor.Context, d time.Duration, message any) *time.Timer {
	root, self := ctx.ActorSystem().Root, ctx.Self()
	return guard.AfterFunc(PanicForwarderTo(root, self), d, func() { root.Send(self, message) })
}

// WithPanicHandling wraps an actor so that it fails with the panics that its PanicForwarder sends, and so that a panic while it stops
// cannot keep it from stopping. It is for the actors of an eventloop.Spawner, which are never restarted. Other actors get the same handling
// from PropsWithBackoff. It allocates nothing if A is a pointer.
func WithPanicHandling[A actor.Actor](a A) actor.Actor { return panicHandlingActor[A]{a} }

type panicHandlingActor[A actor.Actor] struct{ instance A }

// Receive implements actor.Actor.
func (g panicHandlingActor[A]) Receive(ctx actor.Context) { deliverGuarded(ctx, g.instance) }

// deliverGuarded passes the current message to an actor, or panics if the message is a forwarded panic. It catches the actor's own panics
// in the messages that belong to a stop or a restart. If such a panic reached protoactor, the actor would stay half stopped for ever.
func deliverGuarded(ctx actor.Context, to actor.Actor) {
	switch m := ctx.Message().(type) {
	case *guard.Panic:
		panic(m)
	case *actor.Stopping, *actor.Stopped, *actor.Restarting:
		guard.LogPanicAndContinue(func() { to.Receive(ctx) })
	case *actor.Terminated: // An actor finishes stopping when its last child has terminated.
		PanicForwarder(ctx).Run(func() { to.Receive(ctx) })
	default:
		to.Receive(ctx)
	}
}
