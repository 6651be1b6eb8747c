package recovery

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// hiddenWrites each count once.
var hiddenWrites = []string{"SELECT nextval('runs')", "SELECT bump()", "SELECT stable()", "SELECT liar(n, n) FROM t", "SELECT listed()", "TABLE outside",
	"TABLE guarded", "SELECT n ### n FROM t", "SELECT total(n) FROM t", "SELECT 'ok'::odd::json", "SELECT to_json('ok'::odd)", "SELECT 1::checked",
	`SELECT json_populate_record(NULL::nest, '{"c":[1]}')`, "SELECT table_to_xml('outside', true, true, '')", `VALUES ((SELECT bump() AS ":funcid"))`,
	"WITH x AS (INSERT INTO filled DEFAULT VALUES) SELECT 1", "WITH x AS (SELECT) INSERT INTO watched VALUES (1)"}

func replayVersions(t *testing.T, test func(t *testing.T, version string), usual ...string) {
	t.Parallel()
	for _, v := range Versions(t, usual...) {
		t.Run(v, func(t *testing.T) { test(t, v) })
	}
}

// The server has run each statement when its connection ends. The proof alone keeps a write from its second run.
func TestReplayProof(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		c, direct := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
		for _, sql := range []string{"VALUES (1), (2)", "(TABLE plain) UNION SELECT 2 ORDER BY 1", "SELECT 'ok'::mood, 1::positive, trusted(false)", "SELECT 1/(n-1) FROM t",
			`WITH x AS (SELECT count(*), max(n) FROM t JOIN plain USING (n) GROUP BY ROLLUP (n)) SELECT rank() OVER (ORDER BY max), coalesce(max, 0)::text COLLATE "C",
			CASE max WHEN 1 THEN now() > current_date - 1 END, (ARRAY[g])[1] IN (1, 2), (g, g) < (2, 3), least(g, 2), ROW(g) IS NULL, EXISTS (TABLE pg_tables) FROM x, generate_series(1, 2) g`} {
			want, err := direct.Exchange(1, Query(sql))
			Must(t, err)
			s.Set(sql)
			got, err := c.Exchange(1, Query(sql))
			Check(t, sql, got, err, want)
			Same(t, sql+": snares left", len(s.Set()), 0)
		}
		for _, sql := range append([]string{"SELECT pg_notify('a', '')", "SELECT pg_advisory_xact_lock(1)", "SELECT set_config('a.b', 'c', true)", "SELECT pg_export_snapshot()",
			"SELECT * FROM (TABLE t FOR SHARE) x", "SELECT 1 INTO made", "TABLE parent"}, hiddenWrites...) {
			s.Set(sql)
			got, err := c.Exchange(1, Query(sql))
			Check(t, sql, got+" "+l.LastFailover(), err, "E[08007] Z[I] not_proved")
		}
		direct.Asks(t, "SELECT last_value - 1 FROM runs", fmt.Sprint(len(hiddenWrites)))
	}, "12", "18", "19")
}

// The connection ends at some byte of the answer; in a full run, at each. The client gets the server's own bytes, then the rest of
// them, an error at a boundary, or the end alone. A write runs once.
func TestReplayInsideAMessage(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		writes, results := 0, map[string]int{}
		for _, sql := range []string{"TABLE t", "TABLE outside"} {
			direct := MustLogin(t, l.Direct())
			Must(t, direct.Send(Query(sql)))
			whole, ends := ReadAnswer(t, direct)
			for cut := 1; cut < len(whole); cut++ {
				if !Full && cut%24 != 1 && cut != len(whole)-1 && !slices.Contains(ends, cut) {
					continue
				}
				c := MustLogin(t, l.Transaction())
				s.Spare.Store(int64(cut))
				s.Set(sql)
				Must(t, c.Send(Query(sql)))
				got, _ := ReadAnswer(t, c)
				switch {
				case bytes.Equal(got, whole) && sql == "TABLE t":
					results["replayed"]++
				case bytes.HasPrefix(whole[:cut], got) && !slices.Contains(ends, len(got)):
					results["the end alone"]++
				case slices.ContainsFunc(ends, func(n int) bool {
					return n <= cut && bytes.HasPrefix(got, append(whole[:n:n], 'E')) && Field(got[n+5:], 'C') == "08007"
				}):
					results["08007"]++
				default:
					t.Errorf("%s, cut at %d: %q", sql, cut, got)
				}
				Same(t, "snares left", len(s.Set()), 0)
				if c.Terminate(); sql != "TABLE t" {
					writes++
				}
			}
		}
		Same(t, "runs", l.Value("SELECT (last_value - 2)::text FROM runs"), fmt.Sprint(writes))
		t.Log(results)
	}, "18")
}

// Each conversation loses its server connection at the requests that have certain words. Then the session goes on, unless it has ended.
func TestReplayConversations(t *testing.T) {
	const one, lost, unknown = "T D[1] C[SELECT 1] Z[I]", "E[57P01] Z[E]", "E[08007] Z[I]"
	begin, rollback, read := Says("BEGIN", "C[BEGIN] Z[T]"), Says("ROLLBACK", "C[ROLLBACK] Z[I]"), Says("TABLE t", "T D[1] C[SELECT 1] Z[T]")
	use := func(name string, params ...string) []pgproto3.FrontendMessage {
		return Script(Bind("", name, params...), Execute("", 0), Sync)
	}
	prepare := Turn{Script(Parse("s", "SELECT $1::text"), Sync), "1 Z[I]"}
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		for _, c := range []struct {
			name, database, at, reason string
			talk                       Conversation
		}{
			{"BEGIN", "transaction", "BEGIN", "", Conversation{begin, read, rollback}},
			{"SET, SHOW", "transaction", "SET w|SHOW", "", Conversation{Says("SET work_mem = 77", "C[SET] Z[I]"), Says("SHOW work_mem", "T D[77kB] C[SHOW] Z[I]")}},
			{"settings", "statement", "'x'", "", Conversation{Says("SET work_mem = 77", "C[SET] Z[I]"), Says("SELECT 'x', current_setting('work_mem')", "T D[x|77kB] C[SELECT 1] Z[I]")}},
			{"Parse, then Bind", "transaction", "$1|here", "", Conversation{prepare, {use("s", "here"), "2 D[here] C[SELECT 1] Z[I]"}}},
			{"Parse with Bind", "transaction", "here", "", Conversation{{Script(Parse("s", "SELECT $1::text"), use("s", "here")), "1 2 D[here] C[SELECT 1] Z[I]"}}},
			{"unnamed", "moves", "here", "", Conversation{{Script(Parse("", "SELECT $1::text"), Sync), "1 Z[I]"}, {use("", "here"), "2 D[here] C[SELECT 1] Z[I]"}, {use("", "b"), "2 D[b] C[SELECT 1] Z[I]"}}},
			{"nothing that runs was sent", "transaction", "TABLE|$1", "", Conversation{prepare, Says("TABLE t", one),
				{Script(use("s", "a"), Query("DELETE FROM w")), "2 D[a] C[SELECT 1] Z[I] C[DELETE 0] Z[I]"}}},
			{"lost in each hidden step", "transaction", "TABLE|debug_print|pg_proc|ONLY\x00", "", Conversation{Says("TABLE t", one)}},
			{"lost behind the replay", "transaction", "TABLE|^Q\x00\x00\x00\x0dROLLBACK", "", Conversation{Says("TABLE t", one), Says("TABLE t", one)}},
			{"at most once", "transaction", "\x0cTABLE|\x0cTABLE", "lost_again", Conversation{Says("TABLE t", "E[08006] Z[I]")}},
			{"BEGIN at most once", "transaction", "BEGIN|BEGIN", "lost_again", Conversation{Says("BEGIN", "E[08006] Z[I]")}},
			{"a pipeline behind a refused BEGIN", "transaction", "TABLE|START|START", "lost_again", Conversation{{Script(Parse("b", "START TRANSACTION"), Sync), "1 Z[I]"}, Says("TABLE t", one),
				{Script(use("b"), Query("DELETE FROM w"), Query("ROLLBACK")), "E[08006] EOF"}}},
			{"a refused Parse drops the unnamed statement", "transaction", "TABLE|TABLE", "lost_again", Conversation{{Script(Run("DELETE FROM w"), Sync), "1 2 C[DELETE 0] Z[I]"},
				{Script(Parse("", "TABLE t"), Sync, use("")), "E[08006] Z[I] E[26000] Z[I]"}}},
			{"a notification behind the error", "transaction", "pg_sleep", "write", Conversation{Says("LISTEN a", "C[LISTEN] Z[I]"),
				Says("DO 'BEGIN NOTIFY a; COMMIT; PERFORM pg_sleep(0.1); END'", unknown+" A[a|]")}},
			{"a listed function writes", "transaction", "trusted", "write", Conversation{Says("SELECT trusted(true)", "T "+unknown)}},
			{"a write", "transaction", "DELETE", "write", Conversation{{Script(Parse("s", "DELETE FROM w"), use("s")), unknown}, prepare}},
			{"COMMIT", "transaction", "\x0bCOMMIT", "write", Conversation{begin, read, Says("COMMIT", unknown)}},
			{"ROLLBACK", "transaction", "ROLLBACK", "in_transaction", Conversation{begin, rollback}},
			{"a block", "transaction", "here", "in_transaction", Conversation{prepare, begin, {use("s", "here"), lost}, Says("INSERT INTO w VALUES (1)", "E[25P02] Z[E]"),
				Says("ROLLBACK TO a", lost), {Script(CloseStatement("s"), Sync), "3 Z[E]"}, Says("COMMIT", "C[ROLLBACK] Z[I]"), prepare}},
			{"a block as JDBC has it", "transaction", "INSERT", "in_transaction", Conversation{{Script(Run("BEGIN"), Run("INSERT INTO w VALUES (1)"), Sync), lost},
				{Script(Parse("r", "ROLLBACK"), DescribeStatement("r"), use("r")), "1 t n 2 C[ROLLBACK] Z[I]"}, begin, {use("r"), "2 C[ROLLBACK] Z[I]"}}},
			{"AND CHAIN", "transaction", "TABLE", "in_transaction", Conversation{begin, Says("TABLE t", lost), Says("ROLLBACK AND CHAIN", "E[57P01] EOF")}},
			{"a lock in a block", "transaction", "TABLE", "session_state", Conversation{begin, Says("SELECT pg_advisory_lock(7)", "T D[] C[SELECT 1] Z[T]"), Says("TABLE t", "E[57P01] EOF")}},
			{"pinned", "moves", "TABLE t", "session_state", Conversation{Says("CREATE TEMP TABLE x ()", "C[CREATE TABLE] Z[I]"), Says("TABLE t", "E[08007] EOF")}},
			{"a pipeline", "transaction", "TABLE", "unclassified", Conversation{{Script(Query("TABLE t"), Query("DELETE FROM w")), "E[08007] EOF"}}},
			{"too long", "transaction", "here", "too_long", Conversation{Says("SELECT "+strings.Repeat(" ", 17<<10)+"'here', 'here'", "E[08007] EOF")}},
			{"a block is repeated", "repeats", "here", "", Conversation{prepare, begin, read, {use("s", "a"), "2 D[a] C[SELECT 1] Z[T]"},
				{use("s", "here"), "2 D[here] C[SELECT 1] Z[T]"}, Says("DELETE FROM w", "C[DELETE 0] Z[T]"), Says("COMMIT", "C[COMMIT] Z[I]")}},
			{"… and lost again", "repeats", "plain|\x0cTABLE", "lost_again", Conversation{begin, read, Says("TABLE plain", lost), rollback}},
			{"… with a hidden write", "repeats", "TABLE t", "not_proved", Conversation{begin, Says("TABLE outside", "T D[t] C[SELECT 1] Z[T]"), Says("TABLE t", lost), rollback}},
			{"… with a snapshot", "repeats", "TABLE t", "in_transaction", Conversation{Says("BEGIN ISOLATION LEVEL REPEATABLE READ", "C[BEGIN] Z[T]"), Says("TABLE t", lost), rollback}},
		} {
			client := MustLogin(t, l.Mode(c.database))
			s.Set(strings.Split(c.at, "|")...)
			if !strings.HasSuffix(c.talk[len(c.talk)-1].Want, "EOF") {
				c.talk = append(c.talk, Says("DELETE FROM w", "C[DELETE 0] Z[I]"))
			}
			Should(t, client.Hold(c.talk), c.name)
			Same(t, c.name+": snares left", len(s.Set()), 0)
			Same(t, c.name, l.LastFailover(), c.reason)
			client.Terminate()
		}
		sender := MustLogin(t, l.Mode("moves"), "user", "postgres", "replication", "database")
		sender.Says(t, one, Query("TABLE t"))
		l.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'walsender' AND datname = current_database()")
		Should(t, sender.Expect("E[57P01] EOF"), "a replication client is not moved")

		c := MustLogin(t, l.Mode("repeats"))
		Must(t, c.Hold(Conversation{begin, read}))
		l.SQL("UPDATE t SET n = 2")
		s.Set("TABLE")
		Should(t, c.Hold(Conversation{Says("TABLE t", "E[40001] Z[E]"), rollback}), "other results")

		// The replay waits for a lock in its proof, with a write behind it that must stay out of the READ ONLY block.
		locks := MustLogin(t, l.Direct())
		for _, want := range []string{unknown, "T D[2] C[SELECT 1] Z[I]"} {
			locks.Says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", Query("BEGIN; LOCK t"))
			Must(t, c.Send(Query("TABLE t")))
			l.Eventually(1, "wait_event = 'relation'")
			pid := l.Value("SELECT pid::text FROM pg_stat_activity WHERE wait_event = 'relation' AND datname = current_database()")
			l.SQL("SELECT pg_terminate_backend(" + pid + ")")
			l.Eventually(1, "wait_event = 'relation' AND pid <> "+pid)
			Must(t, c.Send(Query("DELETE FROM w")))
			if want == unknown {
				Must(t, c.Cancel(l.Pooler.Addr))
			}
			Must(t, locks.Hold(Conversation{rollback}))
			Should(t, c.Expect(want+" C[DELETE 0] Z[I]"))
		}
	}, "18")
}

// Reloaded settings apply at the next loss, the limits hold for a replay and for a lost block, and each loss is counted.
func TestReplayLimits(t *testing.T) {
	t.Parallel()
	l, s := SnaredLab(t, "18")
	set := func(line string) {
		l.Pooler.Edit(t, func(text string) string {
			return regexp.MustCompile(`(?m)^failover_max_reconnect.*`).ReplaceAllString(text, line)
		})
		l.Command("RELOAD")
	}
	c := MustLogin(t, l.Transaction())
	s.Set("TABLE")
	c.Asks(t, "TABLE t", "1")

	set(`failover_max_reconnect = "100ms"`)
	locks := MustLogin(t, l.Direct())
	locks.Says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", Query("BEGIN; LOCK t"))
	Must(t, c.Send(Query("TABLE t")))
	l.Eventually(1, "wait_event = 'relation'")
	console := l.Console()
	Must(t, console.Send(Query("PAUSE transaction")))
	Await(t, "the pause", func() bool {
		return slices.ContainsFunc(l.Rows("SHOW DATABASES"), func(r product.Row) bool { return r["paused"] == "1" })
	})
	l.Value("SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'")
	Must(t, c.Expect("E[08007] Z[I]"))
	l.Terminate() // only now: without the lock the read might be answered
	Same(t, "reason", l.LastFailover(), "no_server")

	// A write that follows a refused BEGIN in a packet of its own would commit alone.
	eager := MustLogin(t, l.Transaction())
	Must(t, eager.Send(Query("BEGIN")))
	l.Waiting(1)
	Must(t, eager.Send(Query("INSERT INTO w VALUES (1)")))
	Must(t, eager.Cancel(l.Pooler.Addr))
	Should(t, eager.Expect("E[57014] EOF"))
	l.Command("RESUME transaction")

	s.Set("TABLE")
	Must(t, c.Hold(Conversation{Says("BEGIN", "C[BEGIN] Z[T]"), Says("TABLE t", "E[57P01] Z[E]")}))
	set(`idle_transaction_timeout = "100ms"`)
	Should(t, c.Expect("E[25P03] EOF"))
	for name, want := range map[string]int{"failovers_survived_total": 1, "failovers_failed_total": 2, "outcomes_unknown_total": 1} {
		Await(t, name, func() bool { return l.Measured(name) == want })
	}
}
