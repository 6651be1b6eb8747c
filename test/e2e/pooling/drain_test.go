package pooling

import (
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// A drain waits for a statement; whoever sent it can cancel it, and admins on the Unix socket get in, until the end. Nobody
// else does, and a console that is open does not keep the process from ending.
func TestDrainServesCancelsAndAdmins(t *testing.T) {
	t.Parallel()
	node, db := NewDatabase(t, "15")
	p, at := StartOnUnix(t, Settings{Host: node.Addr(), DBName: db})
	dir, port, err := net.SplitHostPort(at)
	Must(t, err)
	unix := func(user, database string) (*Raw, string) {
		nc, err := net.Dial("unix", dir+"/.s.PGSQL."+port)
		Must(t, err)
		t.Cleanup(func() { nc.Close() })
		c := NewRaw(nc)
		got, err := c.Startup(Version30, "user", user, "database", database)
		if err != nil && !Gone(err) {
			t.Fatal(err)
		}
		return c, got
	}
	running := LoginKey(t, p.Addr, Version30)
	Must(t, running.Begun("held", time.Hour))
	Must(t, p.Signal(syscall.SIGTERM))
	if err := poll.Eventually(func() (bool, error) {
		c, err := Login(p.Addr, "transaction")
		if err == nil {
			c.Terminate()
		} else if !strings.Contains(err.Error(), "E[57P01]") {
			return false, err
		}
		return err != nil, nil
	}); err != nil {
		t.Fatalf("clients are let in while it drains, or find nobody: %v", err)
	}
	for _, who := range [][2]string{{AnyUser, "transaction"}, {AnyUser, "fencepost"}} {
		if _, got := unix(who[0], who[1]); !strings.HasPrefix(got, "E[57P01]") {
			t.Errorf("%s of %s: %s", who[0], who[1], got)
		}
	}
	if c, err := Dial(p.Addr); err != nil {
		t.Error(err)
	} else if got, _ := c.Startup(Version30, "user", "ops", "database", "fencepost"); !strings.HasPrefix(got, "E[57P01]") {
		t.Errorf("an admin over TCP: %s", got)
	}
	console, got := unix("ops", "fencepost")
	if !strings.HasSuffix(got, "Z[I]") {
		t.Fatalf("an admin on the Unix socket: %s", got)
	}
	if got, err := console.Query("SHOW VERSION"); err != nil || !strings.HasPrefix(got, "Fencepost") {
		t.Errorf("the console says %q, %v", got, err)
	}
	Must(t, running.Cancel(p.Addr))
	Should(t, running.Expect("E[57014] Z[I] "+Administrator))
	Await(t, "Fencepost ends", func() bool { return !p.Running() })
}
