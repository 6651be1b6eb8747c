package diagnosis

import (
	"testing"
	"time"

	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

var app = lane.PoolKey{Database: "app", ServerUser: "app_owner"}

func activeHolder(wait *survey.ServerWait) survey.Holder {
	row := frontend.HolderRow{Pool: app, State: frontend.Active, Host: "db:5432", ServerPID: 7, Held: time.Minute, InState: time.Minute}
	return survey.Holder{HolderRow: row, Wait: wait}
}

// The blocker's idle time stands beside waits that go on growing, so the text says how old it is.
func TestBlockerOfAnEarlierCheck(t *testing.T) {
	t.Parallel()
	idle := &survey.LockRoot{HolderRow: frontend.HolderRow{State: frontend.IdleInTransaction, InState: time.Second, InTransaction: time.Second}}
	all := []survey.Holder{activeHolder(&survey.ServerWait{ForLock: true, Root: idle})}
	has(t, crowd(app, time.Minute, all).Cause(), "idle in transaction for 1", "!last check")
	idle.CheckAge = 1500 * time.Millisecond
	has(t, crowd(app, time.Minute, all).Cause(), "idle in transaction for 1", "at the last check, 1.5")
}

func TestCommandsThatTakeAStrongLock(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{"vacuum full t": "VACUUM FULL", "repack t": "REPACK", "select repack from t": "statement"} {
		waiter := blocker{&survey.LockRoot{}}
		waiter.Query = query
		if got := waiter.command(); got != want {
			t.Errorf("%s is called %s", query, got)
		}
	}
}

func TestUncheckedStatementsAreNotCalledSlow(t *testing.T) {
	t.Parallel()
	all := []survey.Holder{activeHolder(nil)}
	all[0].WhyUnchecked = "the server has not answered yet"
	has(t, crowd(app, time.Minute, all).Cause(), "slow or wait for a lock", "could not check")
}

// Nobody is told to end a session where that exposes a commit or does not help, and a few blocked holders do not hide many slow ones.
func TestAdviceOnServerWaits(t *testing.T) {
	t.Parallel()
	committing := &survey.LockRoot{Kind: survey.OwnClient, ForStandby: true}
	for want, waits := range map[string][]*survey.ServerWait{
		"Its commit waits for a synchronous standby": {{ForLock: true, Root: committing}},
		"held by commits that wait":                  {{ForStandby: true}},
		"A bigger pool does not help":                {{ForLock: true}, nil, nil},
		"the server's own processes":                 {{ForLock: true, Root: &survey.LockRoot{Kind: survey.ServerProcess}}},
	} {
		var all []survey.Holder
		for _, wait := range waits {
			all = append(all, activeHolder(wait))
		}
		c := crowd(app, time.Minute, all)
		has(t, c.Cause()+c.Advice(), want, "!KILL_CLIENT", "!pg_terminate_backend")
	}
	mostlySlow := []survey.Holder{activeHolder(&survey.ServerWait{ForLock: true}), activeHolder(&survey.ServerWait{}), activeHolder(&survey.ServerWait{})}
	has(t, crowd(app, time.Minute, mostlySlow).Cause(), "3 server connections in use. Of these, 2 are", "slow queries")
}

func TestOnlyLongLockWaitsAreReported(t *testing.T) {
	t.Parallel()
	long := activeHolder(&survey.ServerWait{ForLock: true})
	young := long
	young.InState = frontend.LongWait / 2
	slowStatement := activeHolder(&survey.ServerWait{ForLock: true, IsBrief: true})
	advisory := activeHolder(&survey.ServerWait{ForLock: true, IsAdvisory: true})
	for i, h := range []*survey.Holder{&long, &young, &slowStatement, &advisory} {
		if isBlocked(h) != (h == &long) {
			t.Errorf("holder %d: blocked is %t", i, isBlocked(h))
		}
	}
}
