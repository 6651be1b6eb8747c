package recovery

import (
	"strconv"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A server that shuts down may refuse the monitor with 57P03 before a session's own server process has reacted. An idle session that
// can move does so then too.
func TestSessionMovesFromAServerThatShutsDown(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Sections: MoreDatabases("e2e")})
	c := MustLogin(t, g.Mode("moves"))
	c.Does(t, "SET work_mem = 77")
	text, err := c.Query("SELECT pg_backend_pid()")
	Must(t, err)
	pid, err := strconv.Atoi(text)
	Must(t, err)
	g.Eventually(1, "pid = "+text+" AND wait_event = 'ClientRead'")
	Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone

	stopped := make(chan error, 1)
	go func() { stopped <- g.Node.Stop(t.Context(), pgcluster.Immediate) }()
	Await(t, "the session has left its server connection", func() bool { return g.ServersInState("active") == 0 })
	syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may be gone
	Must(t, <-stopped)
	Must(t, g.Node.Start(t.Context()))
	c.Says(t, "T D[77kB] C[SHOW] Z[I]", Query("SHOW work_mem"))
}
