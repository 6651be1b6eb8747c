package backend_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/strategy"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/test/kit/actortest"
)

// panickingDialer stands for a login that meets a function whose source the analysis cannot cope with.
type panickingDialer struct{ backend.Dialer }

func (panickingDialer) Dial(context.Context, backend.Target) (*backend.Login, error) {
	panic(actortest.ErrInjected)
}

// dialSupervised starts the backend under a parent that stops a child which fails, as a lane does. The parent reports the reason for
// the failure to r.heard, and then the end of the child.
func (r *rig) dialSupervised() (parent *actor.PID) {
	stopsChild := actor.NewOneForOneStrategy(0, 0, func(reason any) actor.Directive {
		r.heard <- reason
		return actor.StopDirective
	})
	produce := func(mb *eventloop.Mailbox) actor.Actor {
		return backend.New(1, r.deps, r.loop, mb, r.lane, nil, r.target, 7)
	}
	guarded := func(mb *eventloop.Mailbox) actor.Actor { return strategy.Guarded(produce(mb)) }
	receive := func(ctx actor.Context) {
		switch m := ctx.Message().(type) {
		case *actor.Started:
			if _, err := eventloop.NewSpawner(r.loop).SpawnNamed(ctx, "b1", guarded); err != nil {
				r.t.Error(err)
			}
		case *actor.Terminated:
			r.heard <- m
		}
	}
	newMailbox := func() actor.Mailbox { return r.loop.NewMailbox() }
	props := actor.PropsFromFunc(receive, actor.WithSupervisor(stopsChild), actor.WithDispatcher(r.loop), actor.WithMailbox(newMailbox))
	return r.system.Root.Spawn(props)
}

// A login runs on a goroutine of its own, where a panic would end the whole process. It must fail only its backend.
func TestPanicInALoginGoesToTheSupervisor(t *testing.T) {
	bubble(t, func(r *rig) {
		r.mayFail = true
		r.deps.Dialer = panickingDialer{}
		r.pid = r.dialSupervised()

		p := hear[*guard.Panic](r)
		reason := p.Error() + string(p.Stack)
		if !strings.Contains(reason, actortest.ErrInjected.Error()) {
			r.t.Errorf("the reason lacks the value of the panic: %s", reason)
		}
		if !strings.Contains(reason, "panickingDialer") {
			r.t.Errorf("the reason lacks the stack of the login's goroutine: %s", reason)
		}
		hear[*actor.Terminated](r)
		r.silent(time.Minute)
	})
}
