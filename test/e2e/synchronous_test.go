package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
)

// newCutOffLab has a server of its own whose synchronous standby is not there: every commit of a client waits.
func newCutOffLab(t *testing.T, lines ...string) *lab {
	t.Helper()
	o := serverOptions("18")
	o.Databases = []string{"e2e"}
	n := pgcluster.New(t, o).Primary()
	l := &lab{t: t, node: n, db: "e2e"}
	l.sql("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC", "ALTER DATABASE e2e SET client_min_messages = error")
	l.awaitStandby("away")
	l.pooler = startPooler(t, settings{host: n.Addr(), dbname: l.db, lines: lines})
	t.Cleanup(func() { must(t, n.Kill()) })
	return l
}

// awaitStandby sets synchronous_standby_names, and returns when commits go by it.
func (l *lab) awaitStandby(name string) {
	l.t.Helper()
	l.sql("ALTER SYSTEM SET synchronous_standby_names = '"+name+"'", "SELECT pg_reload_conf()")
	l.holds(l.t, "SHOW synchronous_standby_names", name)
	l.sql("CHECKPOINT") // the checkpointer tells the other processes
}

// commits are requests that commit one row of said each.
var commits = []conversation{
	{{script(query("INSERT INTO said VALUES (1)")), ""}},
	{{script(run("INSERT INTO said VALUES (1)"), sync_), ""}},
	{says("BEGIN; INSERT INTO said VALUES (1)", "C[BEGIN] C[INSERT 0 1] Z[T]"), says("COMMIT", "")},
	{says("WITH i AS (INSERT INTO said VALUES (1)) SELECT generate_series(1, 5000)", "T")},
}

func (l *lab) committers() (clients []*raw) {
	l.t.Helper()
	for _, at := range []place{l.transaction(), l.session()} {
		for _, talk := range commits {
			c := mustLogin(l.t, at)
			must(l.t, c.hold(talk))
			clients = append(clients, c)
		}
	}
	return clients
}

// goOnWaiting checks that n commits still wait for the standby, unseen, when all else that a client leaves behind has been ended, and
// that they finish.
func (l *lab) goOnWaiting(n int) {
	l.t.Helper()
	l.sql("SELECT pg_sleep(3)")
	same(l.t, "commits that wait", l.backends("wait_event = 'SyncRep'"), n)
	same(l.t, "rows that no standby has and everybody sees", l.value(rowsSaid), "0")
	l.awaitStandby("")
	l.atRest()
	l.poolsAtRest()
}

// cancelsWhatCannotCommit checks that the reads of clients that vanish are cancelled, and their writes inside a transaction.
func (l *lab) cancelsWhatCannotCommit() {
	l.t.Helper()
	const read = "SELECT pg_sleep(60), (SELECT count(*) FROM said)"
	talks := []conversation{
		{says(read, "")},
		{{script(run(read), sync_), ""}},
		{says("BEGIN", "C[BEGIN] Z[T]"), says("INSERT INTO said SELECT 1 FROM pg_sleep(60)", "")},
	}
	var clients []*raw
	for _, at := range []place{l.transaction(), l.session()} {
		for _, talk := range talks {
			c := mustLogin(l.t, at)
			must(l.t, c.hold(talk))
			clients = append(clients, c)
		}
	}
	prepared := mustLogin(l.t, l.transaction())
	prepared.says(l.t, "1 Z[I]", parse("read", read), sync_)
	must(l.t, prepared.send(script(runNamed("read"), sync_)...))
	clients = append(clients, prepared)

	l.eventually(len(clients), "wait_event = 'PgSleep'")
	for _, c := range clients {
		c.Reset()
	}
	l.eventually(0, "wait_event = 'PgSleep'")
}

func TestCommitWaitsForItsStandby(t *testing.T) {
	t.Parallel()
	t.Run("its client leaves", func(t *testing.T) {
		t.Parallel()
		l := newCutOffLab(t, "default_pool_size = 20")
		n := 0
		for _, d := range departures {
			clients := l.committers()
			n += len(clients)
			l.eventually(n, "wait_event = 'SyncRep'")
			for _, c := range clients {
				d.go_(c)
			}
		}
		l.cancelsWhatCannotCommit()
		l.goOnWaiting(n)
	})
	for name, line := range map[string]string{"query_timeout": `query_timeout = "2s"`, "transaction_timeout": `transaction_timeout = "2s"`, "KILL": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newCutOffLab(t, `query_timeout = "1h"`, `transaction_timeout = "1h"`)
			clients := l.committers()
			l.eventually(len(clients), "wait_event = 'SyncRep'")
			if line == "" {
				l.command("KILL")
			} else {
				l.set(line)
			}
			for i, c := range clients {
				// A long answer may end inside a row, where no error can follow.
				if got, err := c.answers(1); err != nil || !strings.HasSuffix(got, "E[08007] EOF") && !strings.HasSuffix(got, "] EOF") || strings.Contains(got, "C[") {
					t.Errorf("client %d: %s, %v", i, got[max(len(got)-60, 0):], err)
				}
			}
			l.goOnWaiting(len(clients))
		})
	}
}

// The cancel for one client that has left frees a lock, for which others that have left are waiting. They commit at once, so none of them
// may be cancelled, however its text hides the write.
func TestCancelFreesACommit(t *testing.T) {
	t.Parallel()
	l := newCutOffLab(t, catalogStaysKnown)
	l.sql("SET synchronous_commit = local",
		`CREATE FUNCTION says() RETURNS int LANGUAGE sql AS 'INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1) RETURNING n'`,
		"CREATE VIEW saying AS SELECT says()", "GRANT ALL ON saying TO PUBLIC")
	writes := []string{
		"INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)",
		"SELECT pg_advisory_xact_lock_shared(1); INSERT INTO said VALUES (1)",
		"WITH i AS (INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)) SELECT 1",
		"SELECT says()",
		"SELECT * FROM saying",
	}
	holder := mustLogin(t, l.transaction())
	l.knowsCatalog(holder)
	must(t, holder.send(query("SELECT pg_advisory_xact_lock(1), pg_sleep(60)")))
	l.eventually(1, "wait_event = 'PgSleep'")
	var writers []*raw
	for _, sql := range writes {
		c := mustLogin(t, l.transaction())
		must(t, c.send(query(sql)))
		writers = append(writers, c)
	}
	l.eventually(len(writes), "wait_event = 'advisory'")
	for _, c := range writers {
		c.Reset()
	}
	holder.Reset()
	l.eventually(len(writes), "wait_event = 'SyncRep'")
	l.goOnWaiting(len(writes))
}

// Writes that are not cancelled do not keep other clients from the pool. PAUSE still waits for them, and KILL closes their connections.
func TestUncancelledWritesLeaveThePool(t *testing.T) {
	t.Parallel()
	l := newCutOffLab(t, "default_pool_size = 2")
	const writers = 4
	for i := range writers {
		c := mustLogin(t, l.transaction())
		must(t, c.send(query("INSERT INTO said VALUES (1)")))
		l.eventually(i+1, "wait_event = 'SyncRep'")
		c.Reset()
	}
	l.whole(l.transaction(), 2)
	await(t, "SHOW SERVERS lists the writes", func() bool { return l.serversInState("used") == writers })

	must(t, l.console().send(query("PAUSE transaction")))
	await(t, "PAUSE closes the idle connections", func() bool { return len(l.rows("SHOW SERVERS")) == writers })
	l.command("KILL transaction")
	await(t, "KILL closes the others", func() bool { return len(l.rows("SHOW SERVERS")) == 0 })
	same(t, "rows that no standby has and everybody sees", l.value(rowsSaid), "0")
}

// Writes that have left the pool still count against max_db_connections, and query_timeout still ends them.
func TestUncancelledWritesHaveLimits(t *testing.T) {
	t.Parallel()
	const limit = 3
	g := newGroup(t, front{standbys: 1, lines: []string{"default_pool_size = 2", fmt.Sprint("max_db_connections = ", limit), `query_timeout = "8s"`}})
	g.awaitStandby("*")
	defer g.hold()()
	waiting := mustLogin(t, g.transaction())
	for i := range limit {
		c := mustLogin(t, g.transaction())
		must(t, c.send(query("INSERT INTO written SELECT 'left', pg_backend_pid() FROM pg_advisory_xact_lock_shared(1)")))
		g.eventually(i+1, "wait_event = 'advisory'")
		c.Reset()
	}
	// The writes keep the limit that held when their clients left. The next client must not reach its own while it waits for them.
	await(t, "all clients have left", func() bool { return g.serversInState("active") == 0 })
	g.set(`query_timeout = "1h"`)
	// The next client is served only when query_timeout has ended one of the writes.
	const others = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
	got, err := waiting.query(others)
	must(t, err)
	if got == fmt.Sprint(limit) {
		t.Errorf("a client was served beside %s writes, although max_db_connections is %d", got, limit)
	}
	g.eventually(0, "wait_event = 'advisory'")
	same(t, "rows of clients that left", g.value("SELECT count(*)::text FROM written"), "0")
}

// query_timeout cancels a migration that waits for a lock, and that frees the writes behind it. Their own cancels must not hit their
// commits, which wait for a standby that is connected and confirms nothing.
func TestTimedQueryTimeoutInALockQueue(t *testing.T) {
	const writers = 15
	g := newGroup(t, front{standbys: 1, lines: []string{"default_pool_size = 20", `query_timeout = "2s"`}})
	g.awaitStandby("*")
	must(t, g.nodes[1].Freeze())
	report := g.admin()
	defer pgcluster.HangUp(report)
	_, err := report.Exec(t.Context(), "BEGIN; LOCK written IN ACCESS SHARE MODE")
	must(t, err)
	var clients []*raw
	for range writers + 1 {
		clients = append(clients, mustLogin(t, g.transaction()))
	}
	must(t, clients[0].send(query("DO $$BEGIN LOCK written; END$$")))
	g.eventually(1, "wait_event_type = 'Lock'")
	for _, c := range clients[1:] {
		must(t, c.send(query("INSERT INTO written SELECT 'queued', pg_backend_pid()")))
	}
	for i, c := range clients {
		got, err := c.answers(1)
		if err != nil || got != "E[57014] Z[I]" && got != "E[08007] EOF" {
			t.Errorf("client %d: %s, %v", i, got, err)
		}
	}
	same(t, "rows that no standby has and everybody sees", g.value("SELECT count(*)::text FROM written"), "0")
	must(t, g.nodes[1].Thaw())
}

// Standbys count as connected only if enough of them have one of the listed names.
func TestQueryTimeoutNeedsTheNamedStandbys(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, lines: []string{`query_timeout = "1h"`}})
	defer g.hold()()
	await(t, "the standby is connected", func() bool { return g.holds(g.node, "EXISTS (SELECT FROM pg_stat_replication)") })
	name := g.value("SELECT application_name FROM pg_stat_replication")
	for names, want := range map[string]string{
		`other, "NAME"`:           "E[57014] Z[I]",
		`FIRST 1 ("NAME", other)`: "E[57014] Z[I]",
		`"NAME0"`:                 "E[08007] EOF",
		`ANY 2 ("NAME", other)`:   "E[08007] EOF",
		`2 (*)`:                   "E[08007] EOF",
	} {
		g.awaitStandby(strings.ReplaceAll(names, "NAME", name))
		c := mustLogin(t, g.transaction())
		pid, err := c.query("SELECT pg_backend_pid()") // opens a connection, so that the write need not wait for a login
		must(t, err)
		must(t, c.send(query("INSERT INTO written SELECT 'late', "+pid+" FROM pg_advisory_xact_lock_shared(1)")))
		g.eventually(1, "wait_event = 'advisory' AND query LIKE '% "+pid+" %'")
		g.set(`query_timeout = "100ms"`)
		if got, err := c.answers(1); err != nil || got != want {
			t.Errorf("synchronous_standby_names = '%s': %s, %v; want %s", names, got, err, want)
		}
		g.set(`query_timeout = "1h"`)
	}
	g.awaitStandby("")
}

func (l *lab) serversInState(state string) (n int) {
	l.t.Helper()
	for _, row := range l.rows("SHOW SERVERS") {
		if row["state"] == state {
			n++
		}
	}
	return n
}

// With a healthy synchronous standby, query_timeout ends a crowd of statements that wait for one lock, reads and writes alike.
// It is a timed test because Fencepost ends a session whose statement is not cancelled within a few seconds.
func TestTimedQueryTimeoutOfACrowd(t *testing.T) {
	const clients = 50
	g := newGroup(t, front{standbys: 1, lines: []string{fmt.Sprint("default_pool_size = ", clients), `query_timeout = "400ms"`}})
	g.awaitStandby("*")
	locker := g.admin()
	defer pgcluster.HangUp(locker)
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK written")
	must(t, err)
	for _, sql := range []string{"SELECT * FROM written", "DELETE FROM written"} {
		began := time.Now()
		g.clients(g.transaction(), clients, func(_ int, c *raw) error {
			return c.hold(conversation{says(sql, "E[57014] Z[I]")})
		})
		t.Logf("%s: the last error came after %v", sql, time.Since(began))
	}
	g.eventually(0, "wait_event_type = 'Lock'")
}

// SWITCHOVER does not report a pause while the write of a client that has left still runs.
func TestSwitchoverWaitsForClientsThatLeft(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	g.awaitStandby("*")
	release := g.hold()
	const write = "INSERT INTO written SELECT 'left', pg_backend_pid() FROM pg_advisory_xact_lock_shared(1)"
	n := 0
	// No reset undoes setseed, so that such a connection is closed when its client leaves.
	for _, sql := range []string{write, "SELECT setseed(0); " + write} {
		for _, d := range departures {
			c := mustLogin(t, g.transaction())
			must(t, c.send(query(sql)))
			n++
			g.eventually(n, "wait_event = 'advisory'")
			d.go_(c)
		}
	}
	await(t, "all clients have left", func() bool { return g.serversInState("active") == 0 })
	console := g.console()
	await(t, "SWITCHOVER counts the writes", func() bool { // on a busy machine an attempt may end for another reason
		body, _ := refused(console, "SWITCHOVER main 2")
		return strings.Contains(string(body), fmt.Sprintf("%d server connections to %s are still in use", n, g.node.Addr()))
	})
	release()
	g.lab.holds(t, "SELECT count(*)::text FROM written", fmt.Sprint(n))
	g.poolsAtRest()
}

// The server answers an interrupted wait for a standby with success, and so does a statement that traps the cancel.
func TestNoSuccessAfterOurCancel(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t)
	l.sql(`CREATE FUNCTION traps() RETURNS int LANGUAGE plpgsql AS $$BEGIN
		BEGIN PERFORM pg_sleep(60); EXCEPTION WHEN query_canceled THEN END;
		BEGIN PERFORM pg_sleep(0.5); EXCEPTION WHEN query_canceled THEN END; RETURN 1; END$$`) // the signal may come twice
	insert := "INSERT INTO said VALUES (traps())"
	begin := conversation{says("BEGIN", "C[BEGIN] Z[T]")}
	cases := []struct {
		before    conversation
		cancelled turn
		after     conversation
	}{
		{nil, says(insert, "E[08007] EOF"), nil},
		{nil, turn{script(run(insert), sync_), "1 2 E[08007] EOF"}, nil},
		{begin, says(insert+"; COMMIT; SELECT 1/0", "C[INSERT 0 1] E[08007] EOF"), nil},
		{begin, turn{script(query(insert), query("COMMIT")), "C[INSERT 0 1] Z[T] E[08007] EOF"}, nil},
		// Nothing has committed.
		{begin, says(insert, "C[INSERT 0 1] Z[T]"), conversation{says("COMMIT", "C[COMMIT] Z[I]")}},
		{nil, turn{script(run(insert), flush), "1 2 C[INSERT 0 1]"}, conversation{{script(sync_), "Z[I]"}}},
		{nil, says("SELECT 1; SELECT pg_sleep(60)", "T D[1] C[SELECT 1] T E[57014] Z[I]"),
			conversation{says("INSERT INTO said VALUES (1)", "C[INSERT 0 1] Z[I]")}},
	}
	// The limit holds only while the statements sleep. It counts from each request, so no request may have waited for a login.
	places := []place{l.transaction(), l.session()}
	for _, at := range places {
		l.whole(at, len(cases))
	}
	clients := make([]*raw, len(places)*len(cases))
	for i := range clients {
		clients[i] = mustLogin(t, places[i%2])
		must(t, clients[i].hold(cases[i/2].before))
	}
	for i, c := range clients {
		must(t, c.send(cases[i/2].cancelled.send...))
	}
	l.eventually(len(clients), "wait_event = 'PgSleep'")
	l.set(`query_timeout = "100ms"`)
	for i, c := range clients {
		should(t, c.expect(cases[i/2].cancelled.want), "case", i/2)
	}
	l.set(`query_timeout = "1h"`)
	for i, c := range clients {
		should(t, c.hold(cases[i/2].after), "after case", i/2)
	}
}

// With cancel_on_disconnect = false a statement runs to its end, however long that takes.
func TestNoCancelOnDisconnect(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "cancel_on_disconnect = false")
	w.sql("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	release := w.hold()
	var clients []*raw
	for _, rows := range []string{"", "SELECT repeat('x', 20000);"} {
		c := mustLogin(t, w.transaction())
		must(t, c.send(query("SELECT pg_advisory_xact_lock_shared(1);"+rows+"SELECT pg_sleep(4); INSERT INTO said VALUES (1)")))
		clients = append(clients, c)
	}
	w.eventually(len(clients), "wait_event = 'advisory'")
	for _, c := range clients {
		c.Reset()
	}
	release()
	w.atRest()
	same(t, "rows", w.value(rowsSaid), "2")
	w.counted("")
}

// sleepTimesOut checks that query_timeout cancels a read. The limit is short only while that read runs.
func (l *lab) sleepTimesOut(c *raw) {
	l.t.Helper()
	must(l.t, c.send(query("SELECT pg_sleep(60)")))
	l.eventually(1, "wait_event = 'PgSleep'")
	l.set(`query_timeout = "100ms"`)
	must(l.t, c.expect("T E[57014] Z[I]"))
	l.set(`query_timeout = "1h"`)
}

// Where the server has no room for the question and no synchronous standby, cancels go out all the same.
func TestCancelWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	c := mustLogin(t, l.transaction())
	c.asks(t, "SELECT 1", "1")
	l.sql("ALTER DATABASE " + l.db + " CONNECTION LIMIT 1")
	l.sleepTimesOut(c)
	must(t, c.begun("vanishes", time.Minute))
	c.Reset()
	l.atRest()
	l.poolsAtRest()
}

// With a synchronous standby only reads are cancelled then. The server's default for synchronous_commit does not matter, since a session
// can raise it.
func TestCommitWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	lines := []string{"default_pool_size = 1"}
	labs := map[string]func(t *testing.T) *lab{
		"probed host":       func(t *testing.T) *lab { return newGroup(t, front{lines: lines}).lab },
		"host without role": func(t *testing.T) *lab { return newCutOffLab(t, lines...) },
	}
	for name, start := range labs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := start(t)
			l.sql("ALTER SYSTEM SET synchronous_commit = local")
			l.awaitStandby("away")
			l.sql("CREATE TABLE IF NOT EXISTS said (n int)", "GRANT ALL ON said TO PUBLIC")
			c := mustLogin(t, l.transaction())
			c.says(t, "C[SET] Z[I]", query("SET synchronous_commit = on"))
			l.sql("ALTER DATABASE " + l.db + " CONNECTION LIMIT 1")
			l.sleepTimesOut(c)
			must(t, c.send(query("INSERT INTO said VALUES (1)")))
			l.eventually(1, "wait_event = 'SyncRep'")
			l.set(`query_timeout = "100ms"`)
			must(t, c.expect("E[08007] EOF"))
			l.goOnWaiting(1)
		})
	}
}

// The time of a request begins with what runs, not with a Parse whose answer the server has kept.
func TestQueryTimeoutBehindAnEarlyParse(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", `query_timeout = "10s"`)
	c := mustLogin(t, l.transaction())
	must(t, c.send(parse("", "SELECT 1 FROM pg_sleep(2.5)")))
	l.sql("SELECT pg_sleep(9)") // together with the statement, this is longer than query_timeout
	c.says(t, "1 2 D[1] C[SELECT 1] Z[I]", once("")...)
}

// What a client has left running on a primary does not keep its connection when that server is deposed, in the pool or outside it.
func TestLeftoverOnADeposedPrimary(t *testing.T) {
	t.Parallel()
	for _, cancels := range []bool{false, true} {
		t.Run(fmt.Sprint("cancel_on_disconnect=", cancels), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, front{standbys: 1, lines: []string{fmt.Sprint("cancel_on_disconnect = ", cancels)}})
			g.awaitStandby("*")
			c := mustLogin(t, g.transaction())
			must(t, c.begun("left", 10*time.Minute))
			c.Reset()
			if cancels {
				g.logs("request runs on outside the pool")
			}
			await(t, "Fencepost waits for the statement", func() bool { return g.serversInState("used") > 0 })
			g.promote(g.nodes[1])
			g.elects(g.node, "healthy")
			await(t, "the connection is closed", func() bool { return g.serversInState("used") == 0 })
		})
	}
}
