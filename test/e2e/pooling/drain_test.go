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
		} else if !strings.Contains(err.Error(), "E[57P03]") {
			return false, err
		}
		return err != nil, nil
	}); err != nil {
		t.Fatalf("clients are let in while it drains, or find nobody: %v", err)
	}
	for _, who := range [][2]string{{AnyUser, "transaction"}, {AnyUser, "fencepost"}} {
		if _, got := unix(who[0], who[1]); !strings.HasPrefix(got, "E[57P03]") {
			t.Errorf("%s of %s: %s", who[0], who[1], got)
		}
	}
	if c, err := Dial(p.Addr); err != nil {
		t.Error(err)
	} else if got, _ := c.Startup(Version30, "user", "ops", "database", "fencepost"); !strings.HasPrefix(got, "E[57P03]") {
		t.Errorf("an admin over TCP: %s", got)
	}
	console, got := unix("ops", "fencepost")
	if !strings.HasSuffix(got, "Z[I]") {
		t.Fatalf("an admin on the Unix socket: %s", got)
	}
	if got, err := console.Query("SHOW VERSION"); err != nil || !strings.HasPrefix(got, "Fencepost") {
		t.Errorf("the console says %q, %v", got, err)
	}
	Mentions(t, "the status", LeadsWith(t, p.Fencepost, "This process is draining"), "It says: pooler is shutting down")
	Must(t, running.Cancel(p.Addr))
	Should(t, running.Expect("E[57014] Z[I] "+Administrator))
	Await(t, "Fencepost ends", func() bool { return !p.Running() })
}

// beginDrain returns when the order has reached the sessions, which the end of an idle one shows. The lab must have one event loop.
func beginDrain(t *testing.T, l *Lab) {
	t.Helper()
	witness := MustLogin(t, l.Transaction(), "application_name", "witness")
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	Must(t, witness.Expect(Administrator))
}

// A leader never releases its lock. The log then names it among those whose sessions had to be ended.
func TestAdvisoryLocksDoNotOutlastTheDrain(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{0, 2 * time.Second} {
		l := NewLab(t, "18", "drain_timeout = '"+timeout.String()+"'")
		MustLogin(t, l.Session(), "application_name", "web")
		MustLogin(t, l.Session(), "application_name", "web")
		leader := MustLogin(t, l.Transaction(), "application_name", "leader")
		leader.Does(t, "SELECT pg_advisory_lock(1)")
		began := time.Now()
		Must(t, l.Pooler.Signal(syscall.SIGTERM))
		Must(t, leader.Expect(Administrator))
		NotBefore(t, "the leader's end", began, timeout/2) // The rest is kept for open transactions.
		Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
		Mentions(t, "the log", l.Pooler.Log(),
			`"application_name":"web","user":"client","database":"session","sessions":2,"total":3`,
			`"application_name":"leader","user":"client","database":"transaction","sessions":1,"total":3`)
	}
}

// libpq takes an error that directly follows ReadyForQuery for a notice. So the error answers the next request, or comes after a pause.
func TestDrainErrorDoesNotFollowAnAnswer(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		l := NewLab(t, "18", "event_loops = 1")
		l.SQL("CREATE TABLE late (); GRANT ALL ON late TO PUBLIC")
		busy, silent := MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode))
		busy.Does(t, "BEGIN")
		silent.Does(t, "BEGIN")
		beginDrain(t, l)

		busy.Does(t, "COMMIT")
		busy.Says(t, Administrator, Query("INSERT INTO late DEFAULT VALUES"))
		Same(t, "rows of the refused request", l.Value("SELECT count(*)::text FROM late"), "0")

		began := time.Now()
		silent.Does(t, "COMMIT")
		Must(t, silent.Expect(Administrator))
		NotBefore(t, "an error that answers nothing", began, 200*time.Millisecond)
	}
}
