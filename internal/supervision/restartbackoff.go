package supervision

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/guard"
)

// PropsWithBackoff replaces actor.PropsFromProducer. The props that it returns may spawn only one actor. That actor handles panics as with
// WithPanicHandling, its panics are logged with their stack, and its restarts back off.
//
// A failed instance gets Restarting at once, so that it releases its resources. Only the start of the next instance is delayed. The
// messages that arrive while the actor is down are buffered for the next instance, unless the actor is a DowntimeResponder and deals with
// them.
func PropsWithBackoff(produce actor.Producer, opts ...actor.PropsOption) *actor.Props {
	s := &supervisedActor{}
	return actor.PropsFromProducer(func() actor.Actor {
		s.isRestarting = false
		s.delayChild = nil
		logPanicWithStack(func() { s.instance = produce() })
		return s
	}, opts...)
}

// DowntimeResponder is an actor whose failed instance keeps answering messages until the next instance starts.
type DowntimeResponder interface {
	// ReceiveWhileDown is called with Restarting when the restart delay begins, and then with each message. It should refuse the requests
	// whose senders wait for a reply, and drop the reports that will be repeated. It returns true for a message that the next instance
	// needs.
	ReceiveWhileDown(ctx actor.Context) (keep bool)
}

// maxBufferedMessages limits the messages that are buffered while an actor is down, in case it never comes up again. The oldest are
// dropped.
const maxBufferedMessages = 1 << 14

// supervisedActor is the wrapper that protoactor runs in place of an actor. The same wrapper serves all instances of the actor, across
// restarts.
type supervisedActor struct {
	instance actor.Actor
	backoff  guard.RestartBackoff
	buffered []any

	isRestarting bool
	delayChild   *actor.PID // see delayRestart; nil unless the actor is down
	cancelDelay  context.CancelFunc
}

// Receive implements actor.Actor.
func (s *supervisedActor) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		s.handleStarted(ctx)
	case *actor.Restarting:
		s.handleRestarting(ctx)
	case *actor.Stopping, *actor.Stopped:
		if s.delayChild != nil {
			s.cancelDelay()
		}
		s.deliver(ctx)
	case *actor.Terminated:
		if s.delayChild == nil || !s.delayChild.Equal(m.Who) {
			s.deliver(ctx)
		}
	default:
		if s.delayChild == nil {
			s.deliver(ctx)
		} else {
			s.bufferMessage(ctx)
		}
	}
}

func (s *supervisedActor) deliver(ctx actor.Context) {
	logPanicWithStack(func() { deliverGuarded(ctx, s.instance) })
}

// logPanicWithStack runs work. If work panics, it logs the panic with its stack and panics again, because protoactor drops the stack.
func logPanicWithStack(work func()) {
	if p := guard.CatchPanic(work); p != nil {
		panic(p)
	}
}

func (s *supervisedActor) handleStarted(ctx actor.Context) {
	s.deliver(ctx)
	for len(s.buffered) > 0 {
		m := s.buffered[0]
		s.buffered = s.buffered[1:]
		s.deliver(bufferedMessageContext{ctx, m})
	}
	s.buffered = nil
}

// handleRestarting passes Restarting to the failed instance, and begins the restart delay. It may be called again during a restart, if the
// instance has failed twice.
func (s *supervisedActor) handleRestarting(ctx actor.Context) {
	s.deliver(ctx)
	if !s.isRestarting {
		s.isRestarting = true
		s.delayRestart(ctx, s.backoff.NextDelay(time.Now()))
	}
	if s.delayChild != nil {
		ctx.(actor.Supervisor).ResumeChildren(ctx.Self()) // A suspended mailbox would grow, and nobody would get an answer.
	}
}

// delayRestart delays the restart by d. It spawns a child that takes that long to stop, since protoactor waits for all children before a
// restart. A timer that ordered the restart later would revive an actor that has been told to stop meanwhile.
func (s *supervisedActor) delayRestart(ctx actor.Context, d time.Duration) {
	if d == 0 {
		return
	}
	pausing, end := context.WithTimeout(context.Background(), d)
	s.cancelDelay = end
	s.delayChild = ctx.Spawn(actor.PropsFromFunc(func(actor.Context) { <-pausing.Done() }))
	s.respondWhileDown(ctx)
}

func (s *supervisedActor) bufferMessage(ctx actor.Context) {
	if _, isOfFailedInstance := ctx.Message().(*guard.Panic); isOfFailedInstance || !s.respondWhileDown(ctx) {
		return
	}
	if len(s.buffered) == maxBufferedMessages {
		s.buffered = s.buffered[1:]
	}
	s.buffered = append(s.buffered, ctx.Message())
}

func (s *supervisedActor) respondWhileDown(ctx actor.Context) (keep bool) {
	responder, ok := s.instance.(DowntimeResponder)
	if !ok {
		return true
	}
	guard.LogPanicAndContinue(func() { keep = responder.ReceiveWhileDown(ctx) })
	return keep
}

// bufferedMessageContext is the actor.Context with which a buffered message is delivered to the new instance.
type bufferedMessageContext struct {
	actor.Context
	message any
}

// Message implements actor.Context.
func (c bufferedMessageContext) Message() any { return c.message }
