package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
)

// checkup runs check --connect, and checks its exit status and parts of what it says. The settings have a database that does not exist,
// but no user for it.
func (l *lab) checkup(passes bool, want ...string) string {
	l.t.Helper()
	path, err := program()
	must(l.t, err)
	out, err := exec.Command(path, "check", "--connect", "-c", l.pooler.File).CombinedOutput()
	if (err == nil) != passes {
		l.t.Errorf("check --connect: %v\n%s", err, out)
	}
	for _, w := range want {
		if !strings.Contains(string(out), w) {
			l.t.Errorf("check --connect does not say %q:\n%s", w, out)
		}
	}
	return string(out)
}

func (g *group) hints(part string) {
	g.t.Helper()
	await(g.t, "a hint with "+part, func() bool { return strings.Contains(g.shard()["hint"], part) })
}

// A provider makes the only server read-only, because its disk is full. It is served, so that somebody can delete.
func TestOnlyServerIsReadOnly(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{shard: []string{`unhealthy_after = "2s"`}, lines: []string{"default_pool_size = 1"}}) // full: no server login corrects anything
	g.writes(g.node)
	must(t, g.node.Configure(map[string]string{"default_transaction_read_only": "on"}))
	g.hints("clients are still sent to it")
	g.elects(g.node, "healthy")
	for _, at := range []place{g.transaction(), g.session()} {
		c := mustLogin(t, at)
		g.by("a read", g.node)(c.where(false))
		if e, err := refused(c, "DELETE FROM written"); err != nil || !strings.Contains(string(e), "25006") {
			t.Errorf("a write: %q, %v; want the server's 25006", e, err)
		}
		for _, sql := range []string{"BEGIN READ WRITE", "DELETE FROM written", "COMMIT"} {
			_, err := c.query(sql)
			must(t, err, sql)
		}
	}
	same(t, "rows", g.value("SELECT count(*)::text FROM written"), "0")
	must(t, g.node.Configure(map[string]string{"default_transaction_read_only": "off"}))
	await(t, "the hint to end", func() bool { return g.shard()["hint"] == "NULL" })
	out, err := g.transaction().command(t, []string{"PGTARGETSESSIONATTRS=read-write"}, "psql", "-XAtc", "SELECT 1")
	check(t, "a driver that wants a writable server", strings.TrimSpace(out), err, "1")
	g.writes(g.node)
}

// Beside other hosts a read-only primary gets no writes, and serves reads that no standby can.
func TestReadOnlyPrimaryServesReads(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{})
	g.settings.shard = fmt.Sprintf("hosts = [%q, %q]\nunhealthy_after = \"2s\"", g.node.Addr(), freeAddr(t))
	g.pooler = startPooler(t, g.settings)
	g.writes(g.node)
	must(t, g.node.Configure(map[string]string{"default_transaction_read_only": "on"}))
	g.elects(nil, "unhealthy")
	g.reads("any", g.node)
	g.reads("prefer-standby", g.node)
	g.set(`query_wait_timeout = "300ms"`)
	g.noPrimary("read-only by its own settings")
}

// Servers that are never elected: the hint and check --connect say what to set, and that works.
func TestOnlyServerIsRefused(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1})
	try := func(n *pgcluster.Node, role string) {
		g.settings.shard = hosts(n)
		g.pooler = startPooler(t, g.settings)
		advice := fmt.Sprintf("role = %q", role)
		g.hints(advice)
		g.set(`query_wait_timeout = "300ms"`)
		g.loginRefused(advice)
		g.checkup(false, advice)
		g.settings.shard = fmt.Sprintf("hosts = [{addr = %q, %s}]", n.Addr(), advice)
		g.pooler = startPooler(t, g.settings)
		g.by("a read", n)(g.served(false))
		g.checkup(true)
	}
	try(g.nodes[1], "replica")
	for _, db := range []string{"postgres", g.db} {
		must(t, g.node.ExecIn(t.Context(), db, "ALTER FUNCTION pg_walfile_name RENAME TO gone"))
	}
	try(g.node, "any")
}

// Without CONNECT on postgres the monitor takes a configured database, before any client has come.
func TestMonitorWithoutPostgres(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{})
	g.sql("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
	g.pooler = startPooler(t, g.settings)
	g.elects(g.node, "healthy")
	same(t, "hint", g.shard()["hint"], "NULL")
	g.checkup(true)
}

// A smart shutdown waits for every session: Fencepost's end, but for the one in a transaction, which commits.
func TestSmartShutdown(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	old, standby := g.nodes[0], g.nodes[1]
	g.reads("standby", standby)
	idle, open, listener := mustLogin(t, g.session()), mustLogin(t, g.transaction()), mustLogin(t, g.transaction())
	g.by("a session", old)(idle.where(true))
	for c, sql := range map[*raw]string{open: "BEGIN; INSERT INTO written VALUES ('open', 1)", listener: "LISTEN news"} {
		_, err := c.query(sql)
		must(t, err, sql)
	}
	listener.does(t, afterHandover)
	g.writes(old)
	stopped := make(chan error, len(g.nodes))
	for _, n := range g.nodes {
		go func() { stopped <- n.Stop(t.Context(), pgcluster.Smart) }()
	}
	g.ends("idle, in session mode", idle, "", "57P01", "shutting down")
	g.elects(old, "unhealthy")
	open.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
	await(t, "both servers to stop", func() bool { return len(stopped) == len(g.nodes) })
}

// What a server says reaches the terminal as text.
func TestCheckupShowsText(t *testing.T) {
	t.Parallel()
	refusal, err := (&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: "no\x1b[2J\u009b1m\rentry\a"}).Encode(nil)
	must(t, err)
	f := startFake(t, func(c *fakeConn) error { return c.put(refusal) })
	l := &lab{t: t, pooler: startPooler(t, settings{host: f.addr, dbname: "x"})}
	if out := l.checkup(false, `no\x1b[2J\u009b1m entry\a`); strings.ContainsAny(out, "\x1b\u009b\r\a") {
		t.Errorf("%q", out)
	}
}
