package introspect

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/admin/lockgraph"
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

func activeHolder() ConnectionHolder {
	row := frontend.HolderRow{State: frontend.Active, Host: "db:5432", ServerPID: 7, Held: time.Minute, InState: time.Minute}
	return ConnectionHolder{HolderRow: row, spec: &lane.PoolSpec{Shard: &shard.Shard{}}}
}

// However often the page is loaded, a frozen server gets few logins, and every caller keeps time for its other work.
func TestLockChecksOfAFrozenServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := &frozenServer{}
		checks := &LockWaitChecker{Dialer: server, MonitorLogin: func(string) (barrier.LoginCandidate, bool) { return barrier.LoginCandidate{}, false }}
		for began := time.Now(); time.Since(began) < 55*time.Second; time.Sleep(100 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			all := []ConnectionHolder{activeHolder()}
			checks.annotateLockWaits(ctx, nil, all, func(*ConnectionHolder) bool { return true })
			if ctx.Err() != nil {
				t.Error("the check has used up the caller's time")
			}
			cancel()
			if all[0].Wait != nil || all[0].WhyUnchecked == "" {
				t.Errorf("the holder counts as checked: %+v", all[0])
			}
		}
		if got := server.logins.Load(); got != 4 {
			t.Errorf("%d logins, want 4", got)
		}
	})
}

func TestRootSaysHowOldItsCheckIs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := activeHolder()
		report := &lockReport{waits: map[uint32]*StatementWait{h.ServerPID: {Root: newRootBlocker(&lockgraph.ServerProcess{PID: 8}, h.Host)}}}
		time.Sleep(time.Second)
		h.applyLockReport(report)
		if age := h.Root().CheckAge; age != time.Second {
			t.Errorf("the check is %v old", age)
		}
	})
}
