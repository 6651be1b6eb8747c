package backend_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/guard"
	"fencepost/test/kit/actortest"
)

// panickingDialer stands for a login that meets a function whose source the analysis cannot cope with.
type panickingDialer struct{ backend.Dialer }

func (panickingDialer) Dial(context.Context, backend.Target) (*backend.Login, error) {
	panic(actortest.ErrInjected)
}

// A login runs on a goroutine of its own, where a panic would end the whole process. It must fail only its backend.
func TestPanicInALoginIsAFailedLogin(t *testing.T) {
	bubble(t, func(r *rig) {
		r.deps.Dialer = panickingDialer{}
		r.dial()

		p, ok := errors.AsType[*guard.Panic](hear[*backend.DialFailed](r).Cause)
		if !ok {
			r.t.Fatal("the cause is no panic")
		}
		reason := p.Error() + string(p.Stack)
		if !strings.Contains(reason, actortest.ErrInjected.Error()) {
			r.t.Errorf("the reason lacks the value of the panic: %s", reason)
		}
		if !strings.Contains(reason, "panickingDialer") {
			r.t.Errorf("the reason lacks the stack of the login's goroutine: %s", reason)
		}
		r.silent(time.Minute)
	})
}
