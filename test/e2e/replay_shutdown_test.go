package e2e

import (
	"strconv"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// A server that shuts down may refuse the monitor with 57P03 before a session's own server process has reacted. An idle session that
// can move does so then too.
func TestSessionMovesFromAServerThatShutsDown(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{sections: moreDatabases("e2e")})
	c := mustLogin(t, g.mode("moves"))
	c.does(t, "SET work_mem = 77")
	text, err := c.query("SELECT pg_backend_pid()")
	must(t, err)
	pid, err := strconv.Atoi(text)
	must(t, err)
	g.eventually(1, "pid = "+text+" AND wait_event = 'ClientRead'")
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone

	stopped := make(chan error, 1)
	go func() { stopped <- g.node.Stop(t.Context(), pgcluster.Immediate) }()
	await(t, "the session has left its server connection", func() bool { return g.serversInState("active") == 0 })
	syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
	must(t, <-stopped)
	must(t, g.node.Start(t.Context()))
	c.says(t, "T D[77kB] C[SHOW] Z[I]", query("SHOW work_mem"))
}
