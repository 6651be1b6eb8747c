package diagnosis

import (
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

var app = lane.PoolKey{Database: "app", ServerUser: "app_owner"}

func activeHolder(wait *introspect.StatementWait) introspect.ConnectionHolder {
	row := frontend.HolderRow{Pool: app, State: frontend.Active, Host: "db:5432", ServerPID: 7, Held: time.Minute, InState: time.Minute}
	return introspect.ConnectionHolder{HolderRow: row, Wait: wait}
}

// The blocker's idle time stands beside waits that go on growing, so the text says how old it is.
func TestBlockerOfAnEarlierCheck(t *testing.T) {
	t.Parallel()
	idle := &introspect.RootBlocker{HolderRow: frontend.HolderRow{State: frontend.IdleInTransaction, InState: time.Second, InTransaction: time.Second}}
	all := []introspect.ConnectionHolder{activeHolder(&introspect.StatementWait{ForLock: true, Root: idle})}
	has(t, analyzeSaturatedPool(app, time.Minute, all).DescribeCause(), "idle in transaction for 1", "!last check")
	idle.CheckAge = 1500 * time.Millisecond
	has(t, analyzeSaturatedPool(app, time.Minute, all).DescribeCause(), "idle in transaction for 1", "at the last check, 1.5")
}

func TestCommandsThatTakeAStrongLock(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{"vacuum full t": "VACUUM FULL", "repack t": "REPACK", "select repack from t": "statement"} {
		waiter := blocker{&introspect.RootBlocker{}}
		waiter.Query = query
		if got := waiter.commandName(); got != want {
			t.Errorf("%s is called %s", query, got)
		}
	}
}

func TestUncheckedStatementsAreNotCalledSlow(t *testing.T) {
	t.Parallel()
	all := []introspect.ConnectionHolder{activeHolder(nil)}
	all[0].WhyUnchecked = "the server has not answered yet"
	has(t, analyzeSaturatedPool(app, time.Minute, all).DescribeCause(), "slow or wait for a lock", "could not check")
}

// Nobody is told to end a session where that exposes a commit or does not help, and a few blocked holders do not hide many slow ones.
func TestAdviceOnServerWaits(t *testing.T) {
	t.Parallel()
	committing := &introspect.RootBlocker{Kind: introspect.BlockerLocalClient, ForStandby: true}
	for want, waits := range map[string][]*introspect.StatementWait{
		"Its commit waits for a synchronous standby": {{ForLock: true, Root: committing}},
		"held by commits that wait":                  {{ForStandby: true}},
		"A bigger pool does not help":                {{ForLock: true}, nil, nil},
		"the server's own processes":                 {{ForLock: true, Root: &introspect.RootBlocker{Kind: introspect.BlockerBackgroundProcess}}},
	} {
		var all []introspect.ConnectionHolder
		for _, wait := range waits {
			all = append(all, activeHolder(wait))
		}
		c := analyzeSaturatedPool(app, time.Minute, all)
		has(t, c.DescribeCause()+c.AdviceText(), want, "!KILL_CLIENT", "!pg_terminate_backend")
	}
	mostlySlow := []introspect.ConnectionHolder{activeHolder(&introspect.StatementWait{ForLock: true}), activeHolder(&introspect.StatementWait{}), activeHolder(&introspect.StatementWait{})}
	has(t, analyzeSaturatedPool(app, time.Minute, mostlySlow).DescribeCause(), "3 server connections in use. Of these, 2 are", "slow queries")
}

func TestOnlyLongLockWaitsAreReported(t *testing.T) {
	t.Parallel()
	long := activeHolder(&introspect.StatementWait{ForLock: true})
	young := long
	young.InState = frontend.LongWaitThreshold / 2
	slowStatement := activeHolder(&introspect.StatementWait{ForLock: true, IsBrief: true})
	advisory := activeHolder(&introspect.StatementWait{ForLock: true, IsAdvisory: true})
	for i, h := range []*introspect.ConnectionHolder{&long, &young, &slowStatement, &advisory} {
		if isBlocked(h) != (h == &long) {
			t.Errorf("holder %d: blocked is %t", i, isBlocked(h))
		}
	}
}
