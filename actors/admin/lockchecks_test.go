package admin

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/barrier"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
)

type frozenServer struct {
	backend.Dialer
	logins atomic.Int32
}

func (s *frozenServer) Dial(ctx context.Context, _ backend.Target) (*backend.Login, error) {
	s.logins.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func activeHolder(wait *serverWait) Holder {
	row := frontend.HolderRow{Pool: app, State: frontend.Active, Host: "db:5432", ServerPID: 7, Held: time.Minute, InState: time.Minute}
	return Holder{HolderRow: row, spec: &lane.PoolSpec{Shard: &shard.Shard{}}, wait: wait}
}

// However often the page is loaded, a frozen server gets few logins, and every caller keeps time for its other work.
func TestLockChecksOfAFrozenServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := &frozenServer{}
		checks := &LockChecks{Dialer: server, MonitorLogin: func(string) (barrier.Login, bool) { return barrier.Login{}, false }}
		for began := time.Now(); time.Since(began) < 55*time.Second; time.Sleep(100 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			all := []Holder{activeHolder(nil)}
			checks.annotate(ctx, nil, all, func(*Holder) bool { return true })
			if ctx.Err() != nil {
				t.Error("the check has used up the caller's time")
			}
			cancel()
			has(t, crowd(app, time.Minute, all).Cause(), "slow or wait for a lock", "could not check")
		}
		if got := server.logins.Load(); got != 4 {
			t.Errorf("%d logins, want 4", got)
		}
	})
}

// Nobody is told to end a session where that exposes a commit or does not help, and a few blocked holders do not hide many slow ones.
func TestAdviceOnServerWaits(t *testing.T) {
	t.Parallel()
	committing := &lockRoot{kind: ownClient, forStandby: true}
	for want, waits := range map[string][]*serverWait{
		"Its commit waits for a synchronous standby": {{forLock: true, root: committing}},
		"held by commits that wait":                  {{forStandby: true}},
		"A bigger pool does not help":                {{forLock: true}, nil, nil},
		"the server's own processes":                 {{forLock: true, root: &lockRoot{kind: serverProcess}}},
	} {
		var all []Holder
		for _, wait := range waits {
			all = append(all, activeHolder(wait))
		}
		c := crowd(app, time.Minute, all)
		has(t, c.Cause()+c.Advice(), want, "!KILL_CLIENT", "!pg_terminate_backend")
	}
	mostlySlow := []Holder{activeHolder(&serverWait{forLock: true}), activeHolder(&serverWait{}), activeHolder(&serverWait{})}
	has(t, crowd(app, time.Minute, mostlySlow).Cause(), "3 server connections in use. Of these, 2 are", "slow queries")
}
