package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"fencepost/actors/admin/locks"
)

// The blocker's idle time stands beside waits that go on growing, so the text says how old it is.
func TestBlockerOfAnEarlierCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		idle := &locks.Process{PID: 8, User: "billing", State: "idle in transaction", InState: time.Second, InTransaction: time.Second}
		all := []Holder{activeHolder(&serverWait{forLock: true, root: newLockRoot(idle, "db:5432")})}
		has(t, crowd(app, time.Minute, all).Cause(), "idle in transaction for 1", "!last check")
		time.Sleep(1500 * time.Millisecond)
		has(t, crowd(app, time.Minute, all).Cause(), "idle in transaction for 1", "at the last check, 1.5")
	})
}
