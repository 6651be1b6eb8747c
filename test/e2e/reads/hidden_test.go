package reads

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// The primary of these tests names a synchronous standby that does not exist. Only a session that raises its synchronous_commit waits
// for it, so the test decides which commits are hidden, and for how long.
func (g *readers) nameAbsentStandby(t *testing.T) {
	Must(t, g.Node.Configure(map[string]string{"synchronous_commit": "local", "synchronous_standby_names": "absent"}))
	g.Until(g.Node, "SELECT current_setting('synchronous_standby_names') = 'absent'")
	g.SQL("CHECKPOINT", "CHECKPOINT") // commits wait only once the checkpointer has read the setting
}

const raiseCounter = "UPDATE counter SET n = n + 1"

func (g *readers) directSession(t *testing.T) *Raw {
	return MustLogin(t, Place{Name: "direct", Addr: g.Node.Addr(), Database: "e2e"})
}

// hide runs statements of which the last commits raiseCounter. It returns when the standby shows that, and the primary does not.
func (g *readers) hide(t *testing.T, sql ...string) (show func()) {
	t.Helper()
	writer := g.directSession(t)
	writer.Does(t, sql[:len(sql)-1]...)
	writer.Does(t, "SET synchronous_commit = on")
	Must(t, writer.Send(Query(sql[len(sql)-1])))
	isShown := false
	show = func() {
		if isShown || !g.Nodes[0].Running() {
			return
		}
		isShown = true
		g.SQL("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
		_, err := writer.Answers(1)
		Must(t, err)
		g.n++
	}
	t.Cleanup(show)
	g.Until(g.Node, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')")
	standby := MustLogin(t, Place{Name: "standby", Addr: g.Nodes[1].Addr(), Database: "e2e"})
	defer standby.Terminate()
	Await(t, "the standby shows the commit", func() bool {
		n, _ := standby.Query("SELECT n FROM counter")
		return n == fmt.Sprint(g.n+1)
	})
	return show
}

// held sends a read of the counter, and returns the standby's process that has answered it.
func (g *readers) held(t *testing.T, c *Raw, request func(sql string) []pgproto3.FrontendMessage) (pid int) {
	t.Helper()
	sql := fmt.Sprintf("%s AS held_%d", readCounter, g.n)
	stayed := func() int {
		return g.stayed("no_connection") + g.stayed("no_standby") + g.stayed("no_catalog") + g.stayed("catalog_due")
	}
	before, sent := stayed(), g.Value("SELECT now()::text")
	Must(t, c.Send(request(sql)...))
	Await(t, "the standby has answered", func() bool {
		if stayed() > before { // on a busy machine the primary may serve it
			_, err := c.Answers(1)
			Must(t, err)
			before = stayed()
			Must(t, c.Send(request(sql)...))
		}
		hasAnswered := "state LIKE 'idle%' AND (query = $$" + sql + "$$ OR " + GuardRanAfter(sent) + ")"
		return g.Nodes[1].QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE "+hasAnswered, &pid) == nil
	})
	return pid
}

func asQuery(sql string) []pgproto3.FrontendMessage { return Script(Query(sql)) }

func TestHiddenCommits(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "15") {
		t.Run(version, func(t *testing.T) {
			g := newReaders(t, Front{Version: version, Standbys: 1})
			g.warm(t, g.Transaction())
			const isCheck = "query LIKE '%THEN pg_catalog.txid_status(%'" // A monitor's probe calls that function too.
			if !g.Holds(g.Nodes[1], "NOT EXISTS (SELECT FROM pg_stat_activity WHERE "+isCheck+" AND pid <> pg_backend_pid())") {
				t.Error("an answer was checked under asynchronous replication")
			}
			g.nameAbsentStandby(t)
			open := g.directSession(t) // this transaction must hold up no read
			open.Does(t, "BEGIN", "SELECT txid_current()")
			for _, c := range []struct {
				name string
				test func(*testing.T, *readers)
			}{
				{"kinds of commits", hiddenKindsOfCommits}, {"kinds of answers", hiddenKindsOfAnswers}, {"waits", hiddenUntilShown},
				{"cancel", hiddenAndCancelled}, {"transactions", hiddenInTransactions}, {"lost standby", hiddenWithLostStandby},
				{"query_timeout", hiddenAndTimedOut}, {"reports", hiddenInReports},
				{"missing privilege", hiddenWithoutPrivilege}, {"lost primary", hiddenWithLostPrimary},
			} {
				t.Run(c.name, func(t *testing.T) { c.test(t, g) })
			}
		})
	}
}

func hiddenKindsOfCommits(t *testing.T, g *readers) {
	for _, commit := range [][]string{
		{raiseCounter},
		{"BEGIN", strings.Repeat("SAVEPOINT s; UPDATE counter SET n = n;", 100), raiseCounter, "COMMIT"},
		{"BEGIN", raiseCounter, "PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"},
	} {
		for _, isOvertaken := range []bool{false, true} {
			c := g.warm(t, g.database("brief"))
			show := g.hide(t, commit...)
			if isOvertaken { // the primary's xmax then lies above the hidden transaction
				g.Fill(fmt.Sprint("later", g.n), 1)
			}
			before := g.stayed("hidden_commit")
			Await(t, "a read stays for the hidden commit", func() bool {
				got, err := c.Exchange(1, Query(readCounter))
				if err != nil || got != fmt.Sprintf(oneRow, g.row(atPrimary)) {
					t.Fatalf("after %.40q: %s, %v", commit, got, err)
				}
				return g.stayed("hidden_commit") > before
			})
			show()
		}
	}
}

func hiddenKindsOfAnswers(t *testing.T, g *readers) {
	for _, read := range []func(c *Raw){
		func(c *Raw) { c.Asks(t, fmt.Sprintf("SELECT 1 / (%d - n) FROM counter", g.n+1), "1") },
		func(c *Raw) {
			c.Asks(t, fmt.Sprintf("SELECT true FROM counter WHERE n = %d", g.n), "t") // the standby has no such row
		},
		func(c *Raw) { c.Asks(t, "SELECT n FROM counter, generate_series(1, 20000)", fmt.Sprint(g.n)) },
		func(c *Raw) {
			c.Says(t, "1 2 "+g.row(atPrimary)+" s Z[I]", Parse("", readCounter), Bind("", ""), Execute("", 1), Sync)
		},
	} {
		c := g.warm(t, g.database("brief"))
		show := g.hide(t, raiseCounter)
		read(c)
		show()
	}
}

func hiddenUntilShown(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	show := g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	show()
	Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atStandby))))
	c.Asks(t, "SELECT n FROM counter, generate_series(1, 20000)", fmt.Sprint(g.n))
}

func hiddenAndCancelled(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	show := g.hide(t, raiseCounter)
	pid := g.held(t, c, func(sql string) []pgproto3.FrontendMessage {
		return Script(CloseStatement("s"), Parse("s", sql), RunNamed("s"), Sync)
	})
	Must(t, c.Cancel(g.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	show()
	c.Says(t, "1 Z[I]", Parse("s", readCounter), Sync)
	g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", Script(RunNamed("s"), Sync)...)
	if !g.Holds(g.Nodes[1], fmt.Sprintf("EXISTS (SELECT FROM pg_stat_activity WHERE pid = %d)", pid)) {
		t.Error("the standby's connection was closed")
	}
}

func hiddenAndTimedOut(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	g.Set(`query_timeout = "2s"`)
	defer g.Set(`query_timeout = "0s"`)
	g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	Must(t, c.Expect("E[57014] Z[I]"))
}

func hiddenInTransactions(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	g.inBlock(t, c)
	show := g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	Must(t, c.Cancel(g.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[E]"))
	c.Does(t, "ROLLBACK")
	show()

	brief := g.warm(t, g.database("brief"))
	g.inBlock(t, brief)
	g.inBlock(t, c)
	g.hide(t, raiseCounter)
	brief.Says(t, "T "+g.row(atPrimary)+" C[SELECT 1] Z[T]", Query(readCounter))
	c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT")) // that shows no data, and does not wait
}

// A report waits for the commits that its snapshot shows, even beyond reads_wait if it cannot move, and for no later ones.
func hiddenInReports(t *testing.T, g *readers) {
	c := g.warm(t, g.database("brief"))
	g.onStandbyAfter(t, c, beginReport)
	show := g.hide(t, raiseCounter)
	c.Says(t, fmt.Sprintf(rowInBlock, g.row(atStandby)), Query(readCounter))
	show()

	for _, cancels := range []bool{false, true} {
		Await(t, "a report is on the standby, without a snapshot", func() bool {
			c.Does(t, "ROLLBACK", beginReport, "SET LOCAL TimeZone = 'Asia/Tokyo'")
			at, err := c.Query("SHOW test.server")
			Must(t, err)
			return at == atStandby
		})
		show = g.hide(t, raiseCounter)
		g.held(t, c, asQuery)
		if cancels {
			Must(t, c.Cancel(g.Pooler.Addr))
			Must(t, c.Expect("E[57014] Z[E]"))
			continue
		}
		g.Seen(g.Node)
		g.Seen(g.Node) // two probes take longer than one round at the barrier
		show()
		Must(t, c.Expect(fmt.Sprintf(rowInBlock, g.row(atStandby))))
	}
	c.Does(t, "ROLLBACK")
}

func hiddenWithLostStandby(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	g.hide(t, raiseCounter)
	Must(t, g.Nodes[1].Exec(t.Context(), fmt.Sprintf("SELECT pg_terminate_backend(%d)", g.held(t, c, asQuery))))
	Must(t, c.Expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
}

func hiddenWithoutPrivilege(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	inBothDatabases := func(sql string) {
		g.SQL(sql)
		Must(t, g.Node.Exec(t.Context(), sql))
	}
	inBothDatabases("REVOKE EXECUTE ON FUNCTION txid_status FROM PUBLIC")
	defer inBothDatabases("GRANT EXECUTE ON FUNCTION txid_status TO PUBLIC")
	g.stays(t, c, "no_position")
}

func hiddenWithLostPrimary(t *testing.T, g *readers) {
	c := g.warm(t, g.Transaction())
	g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	Must(t, g.Node.Kill())
	Await(t, "the read waits for a primary", func() bool { return strings.Contains(fmt.Sprint(g.Rows("SHOW CLIENTS")), "state:waiting") })
	Must(t, g.Nodes[1].Configure(map[string]string{"default_transaction_read_only": "off"}))
	g.Promote(g.Nodes[1])
	g.n++
	g.fresh(t, c)
}
