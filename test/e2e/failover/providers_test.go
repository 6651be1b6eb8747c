package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func hints(g *Group, part string) {
	g.T.Helper()
	Await(g.T, "a hint with "+part, func() bool { return strings.Contains(g.Shard()["hint"], part) })
}

// A provider makes the only server read-only, because its disk is full. It is served, so that somebody can delete.
func TestOnlyServerIsReadOnly(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Shard: []string{`unhealthy_after = "2s"`}, Lines: []string{"default_pool_size = 1"}}) // full: no server login corrects anything
	g.Writes(g.Node)
	Must(t, g.Node.Configure(map[string]string{"default_transaction_read_only": "on"}))
	hints(g, "clients are still sent to it")
	g.Elects(g.Node, "healthy")
	for _, at := range []Place{g.Transaction(), g.Session()} {
		c := MustLogin(t, at)
		g.By("a read", g.Node)(c.Where(false))
		if e, err := Refused(c, "DELETE FROM written"); err != nil || !strings.Contains(string(e), "25006") {
			t.Errorf("a write: %q, %v; want the server's 25006", e, err)
		}
		for _, sql := range []string{"BEGIN READ WRITE", "DELETE FROM written", "COMMIT"} {
			_, err := c.Query(sql)
			Must(t, err, sql)
		}
	}
	Same(t, "rows", g.Value("SELECT count(*)::text FROM written"), "0")
	Must(t, g.Node.Configure(map[string]string{"default_transaction_read_only": "off"}))
	Await(t, "the hint to end", func() bool { return g.Shard()["hint"] == "NULL" })
	out, err := g.Transaction().Command(t, []string{"PGTARGETSESSIONATTRS=read-write"}, "psql", "-XAtc", "SELECT 1")
	Check(t, "a driver that wants a writable server", strings.TrimSpace(out), err, "1")
	g.Writes(g.Node)
}

// Beside other hosts a read-only primary gets no writes, and serves reads that no standby can.
func TestReadOnlyPrimaryServesReads(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]\nunhealthy_after = \"2s\"", g.Node.Addr(), FreeAddr(t))
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	Must(t, g.Node.Configure(map[string]string{"default_transaction_read_only": "on"}))
	g.Elects(nil, "unhealthy")
	g.Reads("any", g.Node)
	g.Reads("prefer-standby", g.Node)
	g.Set(`query_wait_timeout = "300ms"`)
	g.NoPrimary("read-only by its own settings")
}

// Servers that are never elected: the hint and check --connect say what to set, and that works.
func TestOnlyServerIsRefused(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	try := func(n *pgcluster.Node, role string) {
		g.Settings.Shard = Hosts(n)
		g.Pooler = StartPooler(t, g.Settings)
		advice := fmt.Sprintf("role = %q", role)
		hints(g, advice)
		g.Set(`query_wait_timeout = "300ms"`)
		g.LoginRefused(advice)
		g.Checkup(false, advice)
		g.Settings.Shard = fmt.Sprintf("hosts = [{addr = %q, %s}]", n.Addr(), advice)
		g.Pooler = StartPooler(t, g.Settings)
		g.By("a read", n)(g.Served(false))
		g.Checkup(true)
	}
	try(g.Nodes[1], "replica")
	for _, db := range []string{"postgres", g.DB} {
		Must(t, g.Node.ExecIn(t.Context(), db, "ALTER FUNCTION pg_walfile_name RENAME TO gone"))
	}
	try(g.Node, "any")
}

// Without CONNECT on postgres the monitor takes a configured database, before any client has come.
func TestMonitorWithoutPostgres(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	g.SQL("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	Same(t, "hint", g.Shard()["hint"], "NULL")
	g.Checkup(true)
}

// A smart shutdown waits for every session: Fencepost's end, but for the one in a transaction, which commits.
func TestSmartShutdown(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, standby := g.Nodes[0], g.Nodes[1]
	g.Reads("standby", standby)
	idle, open, listener := MustLogin(t, g.Session()), MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	g.By("a session", old)(idle.Where(true))
	for c, sql := range map[*Raw]string{open: "BEGIN; INSERT INTO written VALUES ('open', 1)", listener: "LISTEN news"} {
		_, err := c.Query(sql)
		Must(t, err, sql)
	}
	listener.Does(t, AfterHandover)
	g.Writes(old)
	stopped := make(chan error, len(g.Nodes))
	for _, n := range g.Nodes {
		go func() { stopped <- n.Stop(t.Context(), pgcluster.Smart) }()
	}
	ends(g, "idle, in session mode", idle, "", "57P01", "shutting down")
	g.Elects(old, "unhealthy")
	open.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	Await(t, "both servers to stop", func() bool { return len(stopped) == len(g.Nodes) })
}

// What a server says reaches the terminal as text.
func TestCheckupShowsText(t *testing.T) {
	t.Parallel()
	refusal, err := (&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: "no\x1b[2J\u009b1m\rentry\a"}).Encode(nil)
	Must(t, err)
	f := StartFake(t, func(c *FakeConn) error { return c.Put(refusal) })
	l := &Lab{T: t, Pooler: StartPooler(t, Settings{Host: f.Addr, DBName: "x"})}
	if out := l.Checkup(false, `no\x1b[2J\u009b1m entry\a`); strings.ContainsAny(out, "\x1b\u009b\r\a") {
		t.Errorf("%q", out)
	}
}
