package recovery

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// endlessRead would be replayed, and would then keep its client waiting.
const endlessRead = "SELECT count(*) FROM t, (SELECT generate_series(1, 1e15)) AS endless"

// killEndlessRead does to the read's process what the kernel does when the machine is out of memory. On a busy machine, the server can
// need longer to warn its other sessions than Fencepost waits for that. So Fencepost is frozen until the warnings are sent. The result is
// the time at which it continued.
func killEndlessRead(t *testing.T, g *Group, n *pgcluster.Node) time.Time {
	t.Helper()
	var pid int
	Await(t, "the read runs", func() bool {
		const find = "SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query LIKE '%AS endless' AND query_start < now() - '50ms'::interval"
		return n.QueryRow(t.Context(), find, &pid) == nil
	})

	const sessionsEnded = "all server processes terminated"
	earlierCrashes := strings.Count(n.Log(), sessionsEnded)
	Freeze(t, g.Pooler)
	Must(t, syscall.Kill(pid, syscall.SIGKILL))
	Await(t, "the server has ended its sessions", func() bool { return strings.Count(n.Log(), sessionsEnded) > earlierCrashes })
	continued := time.Now()
	Must(t, g.Pooler.Signal(syscall.SIGCONT))
	return continued
}

// hearsOfCrash reads the error for a killed request, up to the next ReadyForQuery.
func hearsOfCrash(t *testing.T, g *Group, c *Raw, code string) {
	t.Helper()
	m, err := c.Next()
	Must(t, err)
	text := string(m.Body)
	Mentions(t, "the error", text, "C"+code, "restarted all", "server's log")
	Same(t, "a retry is called safe", strings.Contains(text, "safe"), false)
	_, err = c.Answers(1)
	Must(t, err)
	isListed := slices.ContainsFunc(g.Rows("SHOW FAILOVERS"), func(r product.Row) bool { return r["reason"] == "crashed_server" && r["code"] == code })
	Same(t, "SHOW FAILOVERS gives the reason", isListed, true)
}

func TestRequestThatCrashedItsServerIsNotReplayed(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Sections: MoreDatabases("e2e"), Lines: []string{`failover_max_reconnect = "1m"`, `server_login_retry = "100ms"`}})
	g.SQL("CREATE TABLE t AS SELECT 1 AS n", "CREATE TABLE locked AS TABLE t", "GRANT ALL ON t, locked TO PUBLIC")
	g.SQL("ALTER ROLE " + AppUser + " SET client_min_messages = error")

	// The reads beside the killed one are replayed, also if their sessions hide the server's warning.
	bystanders := map[string]*Raw{
		"a warned read":              MustLogin(t, g.Transaction()),
		"a session without warnings": MustLogin(t, g.Transaction(), "client_min_messages", "error"),
		"a role without warnings":    MustLogin(t, g.Transaction(), "user", AppUser),
	}
	holder, c := MustLogin(t, g.Direct()), MustLogin(t, g.Transaction())
	holder.Does(t, "BEGIN", "LOCK locked")
	for _, bystander := range bystanders {
		Must(t, bystander.Send(Query("TABLE locked")))
	}
	g.Eventually(len(bystanders), "wait_event_type = 'Lock'")
	Must(t, c.Send(Query(endlessRead)))
	killEndlessRead(t, g, g.Node)
	hearsOfCrash(t, g, c, "08007")
	for name, bystander := range bystanders {
		bystander.Hears(t, name, "T D[1] C[SELECT 1] Z[I]")
	}
	c.Asks(t, "TABLE t", "1")

	g.Whole(g.Transaction(), 2) // A busy connection can miss its warning, so the crash gets idle witnesses.
	c = MustLogin(t, g.Mode("repeats"))
	c.Does(t, "BEGIN READ ONLY", "TABLE t")
	Must(t, c.Send(Query(endlessRead)))
	killEndlessRead(t, g, g.Node)
	hearsOfCrash(t, g, c, "57P01")
	c.Does(t, "ROLLBACK")
	c.Asks(t, "TABLE t", "1")
}

func TestReadThatCrashedAStandbySparesThePrimary(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{`reads = "fresh"`, `reads_wait = "1m"`, CatalogStaysKnown}})
	g.SQL("CREATE TABLE t AS SELECT 1 AS n", "GRANT ALL ON t TO PUBLIC")
	standby := g.Nodes[1]

	// A busy connection, such as the monitor's, can miss its warning, so the crash gets an idle witness. A read that finds no open
	// connection to the standby may go to the primary, so both connections are opened first.
	c, witness := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	Await(t, "two connections to the standby are open", func() bool {
		c.Does(t, "ROLLBACK", "BEGIN READ ONLY", "TABLE t")
		witness.Does(t, "ROLLBACK", "BEGIN READ ONLY", "TABLE t")
		return g.Holds(standby, "count(*) = 2 FROM pg_stat_activity WHERE state = 'idle in transaction'")
	})
	c.Does(t, "ROLLBACK")
	Await(t, "the standby serves reads", func() bool {
		sent := g.Value("SELECT now()::text")
		c.Asks(t, "SELECT count(*) FROM t", "1")
		return g.Holds(standby, "EXISTS (SELECT FROM pg_stat_activity WHERE "+GuardRanAfter(sent)+")")
	})
	Must(t, c.Send(Query(endlessRead)))
	continued := killEndlessRead(t, g, standby)
	hearsOfCrash(t, g, c, "08007")
	NotBefore(t, "the wait for the warnings", continued, 100*time.Millisecond)
	c.Asks(t, "TABLE t", "1")
}
