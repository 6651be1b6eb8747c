package strategy

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/guard"
)

// Props replaces actor.PropsFromProducer, and is good for one actor. That actor is Guarded, its panics are logged with their stack, and
// its restarts back off.
//
// A failed instance gets Restarting at once, so that it releases what it has. Only the start of the next instance is delayed. The
// messages that arrive while the actor is down are kept for that instance, unless a Responder deals with them.
func Props(produce actor.Producer, opts ...actor.PropsOption) *actor.Props {
	s := &supervised{}
	return actor.PropsFromProducer(func() actor.Actor {
		s.isRestarting = false
		s.delay = nil
		withStack(func() { s.instance = produce() })
		return s
	}, opts...)
}

// Responder is an actor whose failed instance answers for it while it is down.
type Responder interface {
	// WhileDown is called with Restarting when the pause begins, and then with each message. It refuses the requests that somebody waits
	// for, and drops the reports that will be repeated. It returns true for a message that the next instance needs.
	WhileDown(ctx actor.Context) (keep bool)
}

// maxKept bounds the messages that wait for an actor which never comes up again. The oldest are dropped.
const maxKept = 1 << 14

// supervised is what the runtime sees of an actor. It outlives the instances.
type supervised struct {
	instance actor.Actor
	backoff  guard.Backoff
	kept     []any

	isRestarting bool
	delay        *actor.PID // see pause; nil unless the actor is down
	endPause     context.CancelFunc
}

// Receive implements actor.Actor.
func (s *supervised) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		s.started(ctx)
	case *actor.Restarting:
		s.restarting(ctx)
	case *actor.Stopping, *actor.Stopped:
		if s.delay != nil {
			s.endPause()
		}
		s.deliver(ctx)
	case *actor.Terminated:
		if s.delay == nil || !s.delay.Equal(m.Who) {
			s.deliver(ctx)
		}
	default:
		if s.delay == nil {
			s.deliver(ctx)
		} else {
			s.keep(ctx)
		}
	}
}

func (s *supervised) deliver(ctx actor.Context) {
	withStack(func() { deliver(ctx, s.instance) })
}

// withStack logs a panic before it passes it on, because the runtime drops the stack.
func withStack(work func()) {
	if p := guard.Run(work); p != nil {
		panic(p)
	}
}

func (s *supervised) started(ctx actor.Context) {
	s.deliver(ctx)
	for len(s.kept) > 0 {
		m := s.kept[0]
		s.kept = s.kept[1:]
		s.deliver(withMessage{ctx, m})
	}
	s.kept = nil
}

// restarting may be called again during a restart, if the instance has failed twice.
func (s *supervised) restarting(ctx actor.Context) {
	s.deliver(ctx)
	if !s.isRestarting {
		s.isRestarting = true
		s.pause(ctx, s.backoff.Next(time.Now()))
	}
	if s.delay != nil {
		ctx.(actor.Supervisor).ResumeChildren(ctx.Self()) // A suspended mailbox would grow, and nobody would get an answer.
	}
}

// pause delays the restart with a child that is slow to stop, since the runtime waits for all children. A timer that ordered the restart
// later would revive an actor that has been told to stop meanwhile.
func (s *supervised) pause(ctx actor.Context, d time.Duration) {
	if d == 0 {
		return
	}
	pausing, end := context.WithTimeout(context.Background(), d)
	s.endPause = end
	s.delay = ctx.Spawn(actor.PropsFromFunc(func(actor.Context) { <-pausing.Done() }))
	s.respond(ctx)
}

func (s *supervised) keep(ctx actor.Context) {
	if _, isOfFailedInstance := ctx.Message().(*guard.Panic); isOfFailedInstance || !s.respond(ctx) {
		return
	}
	if len(s.kept) == maxKept {
		s.kept = s.kept[1:]
	}
	s.kept = append(s.kept, ctx.Message())
}

func (s *supervised) respond(ctx actor.Context) (keep bool) {
	responder, ok := s.instance.(Responder)
	if !ok {
		return true
	}
	guard.Contain(func() { keep = responder.WhileDown(ctx) })
	return keep
}

// withMessage is a context for a message that was kept.
type withMessage struct {
	actor.Context
	message any
}

// Message implements actor.Context.
func (c withMessage) Message() any { return c.message }
