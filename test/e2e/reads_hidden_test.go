package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// The primary of these tests names a synchronous standby that does not exist. Only a session that raises its synchronous_commit waits
// for it, so the test decides which commits are hidden, and for how long.
func (g *readers) nameAbsentStandby(t *testing.T) {
	must(t, g.node.Configure(map[string]string{"synchronous_commit": "local", "synchronous_standby_names": "absent"}))
	g.until(g.node, "SELECT current_setting('synchronous_standby_names') = 'absent'")
	g.sql("CHECKPOINT", "CHECKPOINT") // commits wait only once the checkpointer has read the setting
}

const raiseCounter = "UPDATE counter SET n = n + 1"

func (g *readers) directSession(t *testing.T) *raw {
	return mustLogin(t, place{"direct", g.node.Addr(), "e2e"})
}

// hide runs statements of which the last commits raiseCounter. It returns when the standby shows that, and the primary does not.
func (g *readers) hide(t *testing.T, sql ...string) (show func()) {
	t.Helper()
	writer := g.directSession(t)
	writer.does(t, sql[:len(sql)-1]...)
	writer.does(t, "SET synchronous_commit = on")
	must(t, writer.send(query(sql[len(sql)-1])))
	isShown := false
	show = func() {
		if isShown || !g.nodes[0].Running() {
			return
		}
		isShown = true
		g.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
		_, err := writer.answers(1)
		must(t, err)
		g.n++
	}
	t.Cleanup(show)
	g.until(g.node, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')")
	standby := mustLogin(t, place{"standby", g.nodes[1].Addr(), "e2e"})
	defer standby.close()
	await(t, "the standby shows the commit", func() bool {
		n, _ := standby.query("SELECT n FROM counter")
		return n == fmt.Sprint(g.n+1)
	})
	return show
}

// held sends a read of the counter, and returns the standby's process that has answered it.
func (g *readers) held(t *testing.T, c *raw, request func(sql string) []pgproto3.FrontendMessage) (pid int) {
	t.Helper()
	sql := fmt.Sprintf("%s AS held_%d", readCounter, g.n)
	stayed := func() int {
		return g.stayed("no_connection") + g.stayed("no_standby") + g.stayed("no_catalog") + g.stayed("catalog_due")
	}
	before := stayed()
	must(t, c.send(request(sql)...))
	await(t, "the standby has answered", func() bool {
		if stayed() > before { // on a busy machine the primary may serve it
			_, err := c.answers(1)
			must(t, err)
			before = stayed()
			must(t, c.send(request(sql)...))
		}
		return g.nodes[1].QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE state LIKE 'idle%' AND query = $$"+sql+"$$", &pid) == nil
	})
	return pid
}

func asQuery(sql string) []pgproto3.FrontendMessage { return script(query(sql)) }

func TestHiddenCommits(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "15") {
		t.Run(version, func(t *testing.T) {
			g := newReaders(t, front{version: version, standbys: 1})
			g.warm(t, g.transaction())
			if !g.holds(g.nodes[1], "NOT EXISTS (SELECT FROM pg_stat_activity WHERE query LIKE '%txid_status%' AND pid <> pg_backend_pid())") {
				t.Error("an answer was checked under asynchronous replication")
			}
			g.nameAbsentStandby(t)
			open := g.directSession(t) // this transaction must hold up no read
			open.does(t, "BEGIN", "SELECT txid_current()")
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
				g.fill(fmt.Sprint("later", g.n), 1)
			}
			before := g.stayed("hidden_commit")
			await(t, "a read stays for the hidden commit", func() bool {
				got, err := c.exchange(1, query(readCounter))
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
	for _, read := range []func(c *raw){
		func(c *raw) { c.asks(t, fmt.Sprintf("SELECT 1 / (%d - n) FROM counter", g.n+1), "1") },
		func(c *raw) {
			c.asks(t, fmt.Sprintf("SELECT true FROM counter WHERE n = %d", g.n), "t") // the standby has no such row
		},
		func(c *raw) { c.asks(t, "SELECT n FROM counter, generate_series(1, 20000)", fmt.Sprint(g.n)) },
		func(c *raw) {
			c.says(t, "1 2 "+g.row(atPrimary)+" s Z[I]", parse("", readCounter), bind("", ""), execute("", 1), sync_)
		},
	} {
		c := g.warm(t, g.database("brief"))
		show := g.hide(t, raiseCounter)
		read(c)
		show()
	}
}

func hiddenUntilShown(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	show := g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	show()
	must(t, c.expect(fmt.Sprintf(oneRow, g.row(atStandby))))
	c.asks(t, "SELECT n FROM counter, generate_series(1, 20000)", fmt.Sprint(g.n))
}

func hiddenAndCancelled(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	show := g.hide(t, raiseCounter)
	pid := g.held(t, c, func(sql string) []pgproto3.FrontendMessage {
		return script(closeStatement("s"), parse("s", sql), runNamed("s"), sync_)
	})
	must(t, c.cancel(g.pooler.addr))
	must(t, c.expect("E[57014] Z[I]"))
	show()
	c.says(t, "1 Z[I]", parse("s", readCounter), sync_)
	g.diverted(t, c, "2 %s C[SELECT 1] Z[I]", script(runNamed("s"), sync_)...)
	if !g.holds(g.nodes[1], fmt.Sprintf("EXISTS (SELECT FROM pg_stat_activity WHERE pid = %d)", pid)) {
		t.Error("the standby's connection was closed")
	}
}

func hiddenAndTimedOut(t *testing.T, g *readers) {
	if !full {
		t.Skip("waits for a time limit")
	}
	c := g.warm(t, g.transaction())
	g.set(`query_timeout = "2s"`)
	defer g.set(`query_timeout = "0s"`)
	g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	must(t, c.expect("E[57014] Z[I]"))
}

func hiddenInTransactions(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	g.inBlock(t, c)
	show := g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	must(t, c.cancel(g.pooler.addr))
	must(t, c.expect("E[57014] Z[E]"))
	c.does(t, "ROLLBACK")
	show()

	brief := g.warm(t, g.database("brief"))
	g.inBlock(t, brief)
	g.inBlock(t, c)
	g.hide(t, raiseCounter)
	brief.says(t, "T "+g.row(atPrimary)+" C[SELECT 1] Z[T]", query(readCounter))
	c.says(t, "C[COMMIT] Z[I]", query("COMMIT")) // that shows no data, and does not wait
}

// A report waits for the commits that its snapshot shows, even beyond reads_wait if it cannot move, and for no later ones.
func hiddenInReports(t *testing.T, g *readers) {
	c := g.warm(t, g.database("brief"))
	g.onStandbyAfter(t, c, beginReport)
	show := g.hide(t, raiseCounter)
	c.says(t, fmt.Sprintf(rowInBlock, g.row(atStandby)), query(readCounter))
	show()

	for _, cancels := range []bool{false, true} {
		await(t, "a report is on the standby, without a snapshot", func() bool {
			c.does(t, "ROLLBACK", beginReport, "SET LOCAL TimeZone = 'Asia/Tokyo'")
			format, err := c.query("SHOW bytea_output")
			must(t, err)
			return format == "escape"
		})
		show = g.hide(t, raiseCounter)
		g.held(t, c, asQuery)
		if cancels {
			must(t, c.cancel(g.pooler.addr))
			must(t, c.expect("E[57014] Z[E]"))
			continue
		}
		g.seen(g.node)
		g.seen(g.node) // two probes take longer than one round at the barrier
		show()
		must(t, c.expect(fmt.Sprintf(rowInBlock, g.row(atStandby))))
	}
	c.does(t, "ROLLBACK")
}

func hiddenWithLostStandby(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	g.hide(t, raiseCounter)
	must(t, g.nodes[1].Exec(t.Context(), fmt.Sprintf("SELECT pg_terminate_backend(%d)", g.held(t, c, asQuery))))
	must(t, c.expect(fmt.Sprintf(oneRow, g.row(atPrimary))))
}

func hiddenWithoutPrivilege(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	inBothDatabases := func(sql string) {
		g.sql(sql)
		must(t, g.node.Exec(t.Context(), sql))
	}
	inBothDatabases("REVOKE EXECUTE ON FUNCTION txid_status FROM PUBLIC")
	defer inBothDatabases("GRANT EXECUTE ON FUNCTION txid_status TO PUBLIC")
	g.stays(t, c, "no_position")
}

func hiddenWithLostPrimary(t *testing.T, g *readers) {
	c := g.warm(t, g.transaction())
	g.hide(t, raiseCounter)
	g.held(t, c, asQuery)
	must(t, g.node.Kill())
	await(t, "the read waits for a primary", func() bool { return strings.Contains(fmt.Sprint(g.rows("SHOW CLIENTS")), "state:waiting") })
	must(t, g.nodes[1].Configure(map[string]string{"default_transaction_read_only": "off"}))
	g.promote(g.nodes[1])
	g.n++
	g.fresh(t, c)
}
