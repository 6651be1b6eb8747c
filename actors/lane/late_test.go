package lane

import (
	"testing"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/test/kit/fakepg"
)

// The pool's only connection is closed during a client's wait, and the login of its successor hangs. The client is told to check the
// server only if that login has taken a real part of its wait.
func TestLoginIsBlamedOnlyIfItIsSlow(t *testing.T) {
	for name, c := range map[string]struct {
		busyFor time.Duration // of a wait of five seconds
		code    string
	}{
		"the login has just begun": {4990 * time.Millisecond, pgerr.QueryWaitTimeout(0).Code},
		"the login is slow":        {4200 * time.Millisecond, pgerr.CannotConnect(nil).Code},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(r *rig) {
				r.spec = r.newSpec(1)
				holder, waiter := r.login(0), r.login(0)
				holder.ask()
				connection := holder.take()
				waiter.ask()
				r.sleep(c.busyFor)
				r.server.SetFaults(fakepg.Faults{LoginDelay: 1000 * time.Hour})
				holder.give(connection, pool.Broken)
				if e := get(r, waiter.denied).Err; e.Code != c.code {
					t.Errorf("refused with %v, want %s", e, c.code)
				}
			})
		})
	}
}
