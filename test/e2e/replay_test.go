package e2e

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
)

// snare is a network that ends a connection in place of the server's answer to a certain request.
type snare struct {
	mu    sync.Mutex
	words []string     // of the requests to catch, in order; ^ is the beginning
	spare atomic.Int64 // so many bytes of the answer still pass
}

func (s *snare) set(words ...string) (left []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left, s.words = s.words, words
	return left
}

func (s *snare) catches(p []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	caught := len(s.words) > 0 && !bytes.Contains(p, []byte(lookMark)) && bytes.Contains(append([]byte("^"), p...), []byte(s.words[0]))
	if caught {
		s.words = s.words[1:]
	}
	return caught
}

func carry(from, to net.Conn, passes func([]byte) int) {
	defer to.Close()
	for p := make([]byte, 64<<10); ; {
		n, err := from.Read(p)
		if err != nil {
			return
		}
		k := passes(p[:n])
		to.Write(p[:k]) //nolint:errcheck // the other direction sees the end
		if k < n {
			return
		}
	}
}

// replaySchema hides a counter, which no rollback takes back, in each place from which a SELECT can call a function.
const replaySchema = `CREATE SEQUENCE runs; CREATE TABLE t (n int); INSERT INTO t VALUES (1); CREATE TABLE w (n int);
CREATE FUNCTION bump() RETURNS bool LANGUAGE plpgsql AS $$BEGIN RETURN nextval('runs') > 0; END$$;
CREATE FUNCTION stable() RETURNS bool STABLE LANGUAGE plpgsql AS $$BEGIN RETURN bump(); END$$;
CREATE FUNCTION liar(int, int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN bump()::int; END$$;
CREATE FUNCTION listed(b bool DEFAULT bump()) RETURNS int LANGUAGE sql AS 'SELECT b::int';
CREATE FUNCTION trusted(writes bool) RETURNS bool LANGUAGE plpgsql AS $$BEGIN IF writes THEN PERFORM bump(); END IF; RETURN true; END$$;
CREATE VIEW plain AS SELECT n FROM t; CREATE VIEW inside AS SELECT bump(); CREATE VIEW outside AS TABLE inside;
CREATE TABLE guarded AS TABLE t; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON guarded USING (bump());
CREATE OPERATOR ### (leftarg = int, rightarg = int, function = liar); CREATE AGGREGATE total(int) (sfunc = liar, stype = int, initcond = 0);
CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE odd AS ENUM ('ok');
CREATE FUNCTION as_json(odd) RETURNS json LANGUAGE plpgsql AS $$BEGIN RETURN to_json(bump()); END$$; CREATE CAST (odd AS json) WITH FUNCTION as_json;
CREATE DOMAIN checked AS int CHECK (bump()); CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE nest AS (c checked[]);
CREATE TABLE filled (b bool DEFAULT bump()); CREATE TABLE watched (n int);
CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM bump(); RETURN NEW; END$$;
CREATE TRIGGER fire BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION fire();
CREATE FOREIGN DATA WRAPPER nowhere; CREATE SERVER far FOREIGN DATA WRAPPER nowhere;
CREATE TABLE parent (n int); CREATE FOREIGN TABLE child () INHERITS (parent) SERVER far;
GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC; GRANT ALL ON runs TO PUBLIC; SELECT bump()`

// hiddenWrites each count once.
var hiddenWrites = []string{"SELECT nextval('runs')", "SELECT bump()", "SELECT stable()", "SELECT liar(n, n) FROM t", "SELECT listed()", "TABLE outside",
	"TABLE guarded", "SELECT n ### n FROM t", "SELECT total(n) FROM t", "SELECT 'ok'::odd::json", "SELECT to_json('ok'::odd)", "SELECT 1::checked",
	`SELECT json_populate_record(NULL::nest, '{"c":[1]}')`, "SELECT table_to_xml('outside', true, true, '')", `VALUES ((SELECT bump() AS ":funcid"))`,
	"WITH x AS (INSERT INTO filled DEFAULT VALUES) SELECT 1", "WITH x AS (SELECT) INSERT INTO watched VALUES (1)"}

// moreDatabases have the two replays that are off by default.
func moreDatabases(db string) string {
	return fmt.Sprintf(`[databases.moves]
shard = "main"
dbname = %[1]q
pool_mode = "session"
failover_replay_session_state = true
[databases.repeats]
shard = "main"
dbname = %[1]q
failover_replay_transactions = true
`, db)
}

func snaredLab(t *testing.T, version string) (*lab, *snare) {
	n, db := newDatabase(t, version)
	return snaredLabOn(t, n, db)
}

// snaredLabOn is snaredLab for a server and database of the caller's choice.
func snaredLabOn(t *testing.T, n *pgcluster.Node, db string) (*lab, *snare) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { ln.Close() })
	s := new(snare)
	go func() { // ends with the listener, the others with their connections
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			if far, err := net.Dial("tcp", n.Addr()); err == nil {
				var caught atomic.Bool
				go carry(near, far, func(p []byte) int { caught.Store(caught.Load() || s.catches(p)); return len(p) })
				go carry(far, near, func(p []byte) int {
					if !caught.Load() {
						return len(p)
					}
					n := min(int64(len(p)), s.spare.Load())
					s.spare.Add(-n)
					return int(n)
				})
			}
		}
	}()
	l := &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: ln.Addr().String(), dbname: db, sections: moreDatabases(db), lines: []string{
		"default_pool_size = 1", `failover_max_reconnect = "1m"`, `failover_replay_functions = ["public.listed", "public.trusted", "pg_catalog.pg_notify"]`}})}
	l.sql(replaySchema)
	return l, s
}

func replayVersions(t *testing.T, test func(t *testing.T, version string), usual ...string) {
	t.Parallel()
	if full {
		usual = []string{"12", "13", "14", "15", "16", "17", "18"}
	}
	for _, v := range usual {
		t.Run(v, func(t *testing.T) { test(t, v) })
	}
}

func (l *lab) lastFailover() string {
	rows := l.rows("SHOW FAILOVERS")
	if len(rows) == 0 {
		return ""
	}
	return strings.Replace(rows[len(rows)-1]["reason"], "NULL", "", 1)
}

// The server has run each statement when its connection ends. The proof alone keeps a write from its second run.
func TestReplayProof(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := snaredLab(t, version)
		c, direct := mustLogin(t, l.transaction()), mustLogin(t, l.direct())
		for _, sql := range []string{"VALUES (1), (2)", "(TABLE plain) UNION SELECT 2 ORDER BY 1", "SELECT 'ok'::mood, 1::positive, trusted(false)", "SELECT 1/(n-1) FROM t",
			`WITH x AS (SELECT count(*), max(n) FROM t JOIN plain USING (n) GROUP BY ROLLUP (n)) SELECT rank() OVER (ORDER BY max), coalesce(max, 0)::text COLLATE "C",
			CASE max WHEN 1 THEN now() > current_date - 1 END, (ARRAY[g])[1] IN (1, 2), (g, g) < (2, 3), least(g, 2), ROW(g) IS NULL, EXISTS (TABLE pg_tables) FROM x, generate_series(1, 2) g`} {
			want, err := direct.exchange(1, query(sql))
			must(t, err)
			s.set(sql)
			got, err := c.exchange(1, query(sql))
			check(t, sql, got, err, want)
			same(t, sql+": snares left", len(s.set()), 0)
		}
		for _, sql := range append([]string{"SELECT pg_notify('a', '')", "SELECT pg_advisory_xact_lock(1)", "SELECT set_config('a.b', 'c', true)", "SELECT random()",
			"SELECT * FROM (TABLE t FOR SHARE) x", "SELECT 1 INTO made", "TABLE parent"}, hiddenWrites...) {
			s.set(sql)
			got, err := c.exchange(1, query(sql))
			check(t, sql, got+" "+l.lastFailover(), err, "E[08007] Z[I] not_proved")
		}
		direct.asks(t, "SELECT last_value - 1 FROM runs", fmt.Sprint(len(hiddenWrites)))
	}, "12", "18")
}

// The connection ends at some byte of the answer; in a full run, at each. The client gets the server's own bytes, then the rest of
// them, an error at a boundary, or the end alone. A write runs once.
func TestReplayInsideAMessage(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := snaredLab(t, version)
		writes, results := 0, map[string]int{}
		for _, sql := range []string{"TABLE t", "TABLE outside"} {
			direct := mustLogin(t, l.direct())
			must(t, direct.send(query(sql)))
			whole, ends := readAnswer(t, direct)
			for cut := 1; cut < len(whole); cut++ {
				if !full && cut%24 != 1 && cut != len(whole)-1 && !slices.Contains(ends, cut) {
					continue
				}
				c := mustLogin(t, l.transaction())
				s.spare.Store(int64(cut))
				s.set(sql)
				must(t, c.send(query(sql)))
				got, _ := readAnswer(t, c)
				switch {
				case bytes.Equal(got, whole) && sql == "TABLE t":
					results["replayed"]++
				case bytes.HasPrefix(whole[:cut], got) && !slices.Contains(ends, len(got)):
					results["the end alone"]++
				case slices.ContainsFunc(ends, func(n int) bool {
					return n <= cut && bytes.HasPrefix(got, append(whole[:n:n], 'E')) && field(got[n+5:], 'C') == "08007"
				}):
					results["08007"]++
				default:
					t.Errorf("%s, cut at %d: %q", sql, cut, got)
				}
				same(t, "snares left", len(s.set()), 0)
				if c.close(); sql != "TABLE t" {
					writes++
				}
			}
		}
		same(t, "runs", l.value("SELECT (last_value - 2)::text FROM runs"), fmt.Sprint(writes))
		t.Log(results)
	}, "18")
}

// readAnswer returns the bytes up to ReadyForQuery or the end of the connection, and the boundaries of their messages.
func readAnswer(t *testing.T, c *raw) (got []byte, ends []int) {
	var seen bytes.Buffer
	c.In, ends = bufio.NewReader(io.TeeReader(c.In, &seen)), []int{0}
	for {
		m, err := c.next()
		if gone(err) || m.Type == 'Z' {
			return seen.Bytes(), ends
		}
		must(t, err)
		ends = append(ends, ends[len(ends)-1]+5+len(m.Body))
	}
}

func says(sql, want string) turn { return turn{script(query(sql)), want} }

// Each conversation loses its server connection at the requests that have certain words. Then the session goes on, unless it has ended.
func TestReplayConversations(t *testing.T) {
	const one, lost, unknown = "T D[1] C[SELECT 1] Z[I]", "E[57P01] Z[E]", "E[08007] Z[I]"
	begin, rollback, read := says("BEGIN", "C[BEGIN] Z[T]"), says("ROLLBACK", "C[ROLLBACK] Z[I]"), says("TABLE t", "T D[1] C[SELECT 1] Z[T]")
	use := func(name string, params ...string) []pgproto3.FrontendMessage {
		return script(bind("", name, params...), execute("", 0), sync_)
	}
	prepare := turn{script(parse("s", "SELECT $1::text"), sync_), "1 Z[I]"}
	replayVersions(t, func(t *testing.T, version string) {
		l, s := snaredLab(t, version)
		for _, c := range []struct {
			name, database, at, reason string
			talk                       conversation
		}{
			{"BEGIN", "transaction", "BEGIN", "", conversation{begin, read, rollback}},
			{"SET, SHOW", "transaction", "SET w|SHOW", "", conversation{says("SET work_mem = 77", "C[SET] Z[I]"), says("SHOW work_mem", "T D[77kB] C[SHOW] Z[I]")}},
			{"settings", "statement", "'x'", "", conversation{says("SET work_mem = 77", "C[SET] Z[I]"), says("SELECT 'x', current_setting('work_mem')", "T D[x|77kB] C[SELECT 1] Z[I]")}},
			{"Parse, then Bind", "transaction", "$1|here", "", conversation{prepare, {use("s", "here"), "2 D[here] C[SELECT 1] Z[I]"}}},
			{"Parse with Bind", "transaction", "here", "", conversation{{script(parse("s", "SELECT $1::text"), use("s", "here")), "1 2 D[here] C[SELECT 1] Z[I]"}}},
			{"unnamed", "moves", "here", "", conversation{{script(parse("", "SELECT $1::text"), sync_), "1 Z[I]"}, {use("", "here"), "2 D[here] C[SELECT 1] Z[I]"}, {use("", "b"), "2 D[b] C[SELECT 1] Z[I]"}}},
			{"nothing that runs was sent", "transaction", "TABLE|$1", "", conversation{prepare, says("TABLE t", one),
				{script(use("s", "a"), query("DELETE FROM w")), "2 D[a] C[SELECT 1] Z[I] C[DELETE 0] Z[I]"}}},
			{"lost in each hidden step", "transaction", "TABLE|debug_print|pg_proc|ONLY\x00", "", conversation{says("TABLE t", one)}},
			{"lost behind the replay", "transaction", "TABLE|^Q\x00\x00\x00\x0dROLLBACK", "", conversation{says("TABLE t", one), says("TABLE t", one)}},
			{"at most once", "transaction", "\x0cTABLE|\x0cTABLE", "lost_again", conversation{says("TABLE t", "E[08006] Z[I]")}},
			{"BEGIN at most once", "transaction", "BEGIN|BEGIN", "lost_again", conversation{says("BEGIN", "E[08006] Z[I]")}},
			{"a pipeline behind a refused BEGIN", "transaction", "TABLE|START|START", "lost_again", conversation{{script(parse("b", "START TRANSACTION"), sync_), "1 Z[I]"}, says("TABLE t", one),
				{script(use("b"), query("DELETE FROM w"), query("ROLLBACK")), "E[08006] EOF"}}},
			{"a refused Parse drops the unnamed statement", "transaction", "TABLE|TABLE", "lost_again", conversation{{script(run("DELETE FROM w"), sync_), "1 2 C[DELETE 0] Z[I]"},
				{script(parse("", "TABLE t"), sync_, use("")), "E[08006] Z[I] E[26000] Z[I]"}}},
			{"a notification behind the error", "transaction", "pg_sleep", "write", conversation{says("LISTEN a", "C[LISTEN] Z[I]"),
				says("DO 'BEGIN NOTIFY a; COMMIT; PERFORM pg_sleep(0.1); END'", unknown+" A[a|]")}},
			{"a listed function writes", "transaction", "trusted", "write", conversation{says("SELECT trusted(true)", "T "+unknown)}},
			{"a write", "transaction", "DELETE", "write", conversation{{script(parse("s", "DELETE FROM w"), use("s")), unknown}, prepare}},
			{"COMMIT", "transaction", "\x0bCOMMIT", "write", conversation{begin, says("COMMIT", unknown)}},
			{"ROLLBACK", "transaction", "ROLLBACK", "in_transaction", conversation{begin, rollback}},
			{"a block", "transaction", "here", "in_transaction", conversation{prepare, begin, {use("s", "here"), lost}, says("INSERT INTO w VALUES (1)", "E[25P02] Z[E]"),
				says("ROLLBACK TO a", lost), {script(closeStatement("s"), sync_), "3 Z[E]"}, says("COMMIT", "C[ROLLBACK] Z[I]"), prepare}},
			{"a block as JDBC has it", "transaction", "INSERT", "in_transaction", conversation{{script(run("BEGIN"), run("INSERT INTO w VALUES (1)"), sync_), lost},
				{script(parse("r", "ROLLBACK"), describeStatement("r"), use("r")), "1 t n 2 C[ROLLBACK] Z[I]"}, begin, {use("r"), "2 C[ROLLBACK] Z[I]"}}},
			{"AND CHAIN", "transaction", "TABLE", "in_transaction", conversation{begin, says("TABLE t", lost), says("ROLLBACK AND CHAIN", "E[57P01] EOF")}},
			{"a lock in a block", "transaction", "TABLE", "session_state", conversation{begin, says("SELECT pg_advisory_lock(7)", "T D[] C[SELECT 1] Z[T]"), says("TABLE t", "E[57P01] EOF")}},
			{"pinned", "moves", "TABLE t", "session_state", conversation{says("CREATE TEMP TABLE x ()", "C[CREATE TABLE] Z[I]"), says("TABLE t", "E[08007] EOF")}},
			{"a pipeline", "transaction", "TABLE", "unclassified", conversation{{script(query("TABLE t"), query("DELETE FROM w")), "E[08007] EOF"}}},
			{"too long", "transaction", "here", "too_long", conversation{says("SELECT "+strings.Repeat(" ", 17<<10)+"'here', 'here'", "E[08007] EOF")}},
			{"a block is repeated", "repeats", "here", "", conversation{prepare, begin, read, {use("s", "a"), "2 D[a] C[SELECT 1] Z[T]"},
				{use("s", "here"), "2 D[here] C[SELECT 1] Z[T]"}, says("DELETE FROM w", "C[DELETE 0] Z[T]"), says("COMMIT", "C[COMMIT] Z[I]")}},
			{"… and lost again", "repeats", "plain|\x0cTABLE", "lost_again", conversation{begin, read, says("TABLE plain", lost), rollback}},
			{"… with a hidden write", "repeats", "TABLE t", "not_proved", conversation{begin, says("TABLE outside", "T D[t] C[SELECT 1] Z[T]"), says("TABLE t", lost), rollback}},
			{"… with a snapshot", "repeats", "TABLE t", "in_transaction", conversation{says("BEGIN ISOLATION LEVEL REPEATABLE READ", "C[BEGIN] Z[T]"), says("TABLE t", lost), rollback}},
		} {
			client := mustLogin(t, l.mode(c.database))
			s.set(strings.Split(c.at, "|")...)
			if !strings.HasSuffix(c.talk[len(c.talk)-1].want, "EOF") {
				c.talk = append(c.talk, says("DELETE FROM w", "C[DELETE 0] Z[I]"))
			}
			should(t, client.hold(c.talk), c.name)
			same(t, c.name+": snares left", len(s.set()), 0)
			same(t, c.name, l.lastFailover(), c.reason)
			client.close()
		}
		sender := mustLogin(t, l.mode("moves"), "user", "postgres", "replication", "database")
		sender.says(t, one, query("TABLE t"))
		l.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'walsender' AND datname = current_database()")
		should(t, sender.expect("E[57P01] EOF"), "a replication client is not moved")

		c := mustLogin(t, l.mode("repeats"))
		must(t, c.hold(conversation{begin, read}))
		l.sql("UPDATE t SET n = 2")
		s.set("TABLE")
		should(t, c.hold(conversation{says("TABLE t", "E[40001] Z[E]"), rollback}), "other results")

		// The replay waits for a lock in its proof, with a write behind it that must stay out of the READ ONLY block.
		locks := mustLogin(t, l.direct())
		for _, want := range []string{unknown, "T D[2] C[SELECT 1] Z[I]"} {
			locks.says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", query("BEGIN; LOCK t"))
			must(t, c.send(query("TABLE t")))
			l.eventually(1, "wait_event = 'relation'")
			pid := l.value("SELECT pid::text FROM pg_stat_activity WHERE wait_event = 'relation' AND datname = current_database()")
			l.sql("SELECT pg_terminate_backend(" + pid + ")")
			l.eventually(1, "wait_event = 'relation' AND pid <> "+pid)
			must(t, c.send(query("DELETE FROM w")))
			if want == unknown {
				must(t, c.cancel(l.pooler.addr))
			}
			must(t, locks.hold(conversation{rollback}))
			should(t, c.expect(want+" C[DELETE 0] Z[I]"))
		}
	}, "18")
}

// Reloaded settings apply at the next loss, the limits hold for a replay and for a lost block, and each loss is counted.
func TestReplayLimits(t *testing.T) {
	t.Parallel()
	l, s := snaredLab(t, "18")
	set := func(line string) {
		l.pooler.rewrite(t, func(text string) string {
			return regexp.MustCompile(`(?m)^failover_max_reconnect.*`).ReplaceAllString(text, line)
		})
		l.command("RELOAD")
	}
	c := mustLogin(t, l.transaction())
	s.set("TABLE")
	c.asks(t, "TABLE t", "1")

	set(`failover_max_reconnect = "100ms"`)
	locks := mustLogin(t, l.direct())
	locks.says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", query("BEGIN; LOCK t"))
	must(t, c.send(query("TABLE t")))
	l.eventually(1, "wait_event = 'relation'")
	console := l.console()
	must(t, console.send(query("PAUSE transaction")))
	await(t, "the pause", func() bool {
		return slices.ContainsFunc(l.rows("SHOW DATABASES"), func(r product.Row) bool { return r["paused"] == "1" })
	})
	l.value("SELECT pg_terminate_backend(pid)::text FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'")
	must(t, c.expect("E[08007] Z[I]"))
	l.terminate() // only now: without the lock the read might be answered
	same(t, "reason", l.lastFailover(), "no_server")

	// A write that follows a refused BEGIN in a packet of its own would commit alone.
	eager := mustLogin(t, l.transaction())
	must(t, eager.send(query("BEGIN")))
	l.waiting(1)
	must(t, eager.send(query("INSERT INTO w VALUES (1)")))
	must(t, eager.cancel(l.pooler.addr))
	should(t, eager.expect("E[57014] EOF"))
	l.command("RESUME transaction")

	s.set("TABLE")
	must(t, c.hold(conversation{says("BEGIN", "C[BEGIN] Z[T]"), says("TABLE t", "E[57P01] Z[E]")}))
	set(`idle_transaction_timeout = "100ms"`)
	should(t, c.expect("E[25P03] EOF"))
	for name, want := range map[string]int{"failovers_survived_total": 1, "failovers_failed_total": 2, "outcomes_unknown_total": 1} {
		await(t, name, func() bool { return l.measured(name) == want })
	}
}
