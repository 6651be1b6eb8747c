package sessions

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// On a full server, another program would take the place of a connection that the pool closes.
func TestSlowCheckCostsThePoolNoConnection(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t, "default_pool_size = 2")
	g.client.Does(t, "BEGIN")
	pid, err := MustLogin(t, g.Transaction()).Query("SELECT pg_backend_pid()")
	Must(t, err)
	hasState := func(state string) bool {
		return slices.ContainsFunc(g.Rows("SHOW SERVERS"), func(r product.Row) bool { return r["remote_pid"] == pid && r["state"] == state })
	}
	Await(t, "the second connection is idle", func() bool { return hasState("idle") })
	g.client.Does(t, "COMMIT")
	g.awaitChecks(2)

	// Checks borrow the connection that is idle longest, and the client stays on the other one.
	Must(t, syscall.Kill(Atoi(t, pid), syscall.SIGSTOP))
	Await(t, "a check has borrowed the connection", func() bool {
		g.client.Does(t, "INSERT INTO t VALUES (1)")
		return hasState("active")
	})
	Same(t, "the pool waits for the check", poll.Stays(3*time.Second, func() bool { return hasState("active") }), true)
	Must(t, syscall.Kill(Atoi(t, pid), syscall.SIGCONT))
	Await(t, "the connection is back in the pool", func() bool { return hasState("idle") })
}
