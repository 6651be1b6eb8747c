package cancel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// newCutOffLab has a server of its own whose synchronous standby is not there: every commit of a client waits.
func newCutOffLab(t *testing.T, lines ...string) *Lab {
	t.Helper()
	o := ServerOptions("18")
	o.Databases = []string{"e2e"}
	n := pgcluster.New(t, o).Primary()
	l := &Lab{T: t, Node: n, DB: "e2e"}
	l.SQL("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC", "ALTER DATABASE e2e SET client_min_messages = error")
	l.AwaitStandby("away")
	l.Pooler = StartPooler(t, Settings{Host: n.Addr(), DBName: l.DB, Lines: lines})
	t.Cleanup(func() { Must(t, n.Kill()) })
	return l
}

// commits are requests that commit one row of said each.
var commits = []Conversation{
	{{Script(Query("INSERT INTO said VALUES (1)")), ""}},
	{{Script(Run("INSERT INTO said VALUES (1)"), Sync), ""}},
	{Says("BEGIN; INSERT INTO said VALUES (1)", "C[BEGIN] C[INSERT 0 1] Z[T]"), Says("COMMIT", "")},
	{Says("WITH i AS (INSERT INTO said VALUES (1)) SELECT generate_series(1, 5000)", "T")},
}

func committers(l *Lab) (clients []*Raw) {
	l.T.Helper()
	for _, at := range []Place{l.Transaction(), l.Session()} {
		for _, talk := range commits {
			c := MustLogin(l.T, at)
			Must(l.T, c.Hold(talk))
			clients = append(clients, c)
		}
	}
	return clients
}

// goOnWaiting checks that n commits still wait for the standby, unseen, when all else that a client leaves behind has been ended, and
// that they finish.
func goOnWaiting(l *Lab, n int) {
	l.T.Helper()
	l.SQL("SELECT pg_sleep(3)")
	Same(l.T, "commits that wait", l.Backends("wait_event = 'SyncRep'"), n)
	Same(l.T, "rows that no standby has and everybody sees", l.Value(RowsSaid), "0")
	l.AwaitStandby("")
	l.AtRest()
	l.PoolsAtRest()
}

// cancelsWhatCannotCommit checks that the reads of clients that vanish are cancelled, and their writes inside a transaction.
func cancelsWhatCannotCommit(l *Lab) {
	l.T.Helper()
	const read = "SELECT pg_sleep(60), (SELECT count(*) FROM said)"
	talks := []Conversation{
		{Says(read, "")},
		{{Script(Run(read), Sync), ""}},
		{Says("BEGIN", "C[BEGIN] Z[T]"), Says("INSERT INTO said SELECT 1 FROM pg_sleep(60)", "")},
	}
	var clients []*Raw
	for _, at := range []Place{l.Transaction(), l.Session()} {
		for _, talk := range talks {
			c := MustLogin(l.T, at)
			Must(l.T, c.Hold(talk))
			clients = append(clients, c)
		}
	}
	prepared := MustLogin(l.T, l.Transaction())
	prepared.Says(l.T, "1 Z[I]", Parse("read", read), Sync)
	Must(l.T, prepared.Send(Script(RunNamed("read"), Sync)...))
	clients = append(clients, prepared)

	l.Eventually(len(clients), "wait_event = 'PgSleep'")
	for _, c := range clients {
		c.Reset()
	}
	l.Eventually(0, "wait_event = 'PgSleep'")
}

func TestCommitWaitsForItsStandby(t *testing.T) {
	t.Parallel()
	t.Run("its client leaves", func(t *testing.T) {
		t.Parallel()
		l := newCutOffLab(t, "default_pool_size = 20")
		n := 0
		for _, d := range Departures {
			clients := committers(l)
			n += len(clients)
			l.Eventually(n, "wait_event = 'SyncRep'")
			for _, c := range clients {
				d.Go(c)
			}
		}
		cancelsWhatCannotCommit(l)
		goOnWaiting(l, n)
	})
	for name, line := range map[string]string{"query_timeout": `query_timeout = "2s"`, "transaction_timeout": `transaction_timeout = "2s"`, "KILL": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newCutOffLab(t, `query_timeout = "1h"`, `transaction_timeout = "1h"`)
			clients := committers(l)
			l.Eventually(len(clients), "wait_event = 'SyncRep'")
			if line == "" {
				l.Command("KILL")
			} else {
				l.Set(line)
			}
			for i, c := range clients {
				// A long answer may end inside a row, where no error can follow.
				if got, err := c.Answers(1); err != nil || !strings.HasSuffix(got, "E[08007] EOF") && !strings.HasSuffix(got, "] EOF") || strings.Contains(got, "C[") {
					t.Errorf("client %d: %s, %v", i, got[max(len(got)-60, 0):], err)
				}
			}
			goOnWaiting(l, len(clients))
		})
	}
}

// The cancel for one client that has left frees a lock, for which others that have left are waiting. They commit at once, so none of them
// may be cancelled, however its text hides the write.
func TestCancelFreesACommit(t *testing.T) {
	t.Parallel()
	l := newCutOffLab(t, CatalogStaysKnown)
	l.SQL("SET synchronous_commit = local",
		`CREATE FUNCTION says() RETURNS int LANGUAGE sql AS 'INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1) RETURNING n'`,
		"CREATE VIEW saying AS SELECT says()", "GRANT ALL ON saying TO PUBLIC")
	writes := []string{
		"INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)",
		"SELECT pg_advisory_xact_lock_shared(1); INSERT INTO said VALUES (1)",
		"WITH i AS (INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)) SELECT 1",
		"SELECT says()",
		"SELECT * FROM saying",
	}
	holder := MustLogin(t, l.Transaction())
	l.KnowsCatalog(holder)
	Must(t, holder.Send(Query("SELECT pg_advisory_xact_lock(1), pg_sleep(60)")))
	l.Eventually(1, "wait_event = 'PgSleep'")
	var writers []*Raw
	for _, sql := range writes {
		c := MustLogin(t, l.Transaction())
		Must(t, c.Send(Query(sql)))
		writers = append(writers, c)
	}
	l.Eventually(len(writes), "wait_event = 'advisory'")
	for _, c := range writers {
		c.Reset()
	}
	holder.Reset()
	l.Eventually(len(writes), "wait_event = 'SyncRep'")
	goOnWaiting(l, len(writes))
}

// Writes that are not cancelled do not keep other clients from the pool. PAUSE still waits for them, and KILL closes their connections.
func TestUncancelledWritesLeaveThePool(t *testing.T) {
	t.Parallel()
	l := newCutOffLab(t, "default_pool_size = 2")
	const writers = 4
	for i := range writers {
		c := MustLogin(t, l.Transaction())
		Must(t, c.Send(Query("INSERT INTO said VALUES (1)")))
		l.Eventually(i+1, "wait_event = 'SyncRep'")
		c.Reset()
	}
	l.Whole(l.Transaction(), 2)
	Await(t, "SHOW SERVERS lists the writes", func() bool { return l.ServersInState("used") == writers })

	Must(t, l.Console().Send(Query("PAUSE transaction")))
	Await(t, "PAUSE closes the idle connections", func() bool { return len(l.Rows("SHOW SERVERS")) == writers })
	l.Command("KILL transaction")
	Await(t, "KILL closes the others", func() bool { return len(l.Rows("SHOW SERVERS")) == 0 })
	Same(t, "rows that no standby has and everybody sees", l.Value(RowsSaid), "0")
}

// Writes that have left the pool still count against max_db_connections, and query_timeout still ends them.
func TestUncancelledWritesHaveLimits(t *testing.T) {
	t.Parallel()
	const limit = 3
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 2", fmt.Sprint("max_db_connections = ", limit), `query_timeout = "8s"`}})
	g.AwaitStandby("*")
	defer g.Hold()()
	waiting := MustLogin(t, g.Transaction())
	for i := range limit {
		c := MustLogin(t, g.Transaction())
		Must(t, c.Send(Query("INSERT INTO written SELECT 'left', pg_backend_pid() FROM pg_advisory_xact_lock_shared(1)")))
		g.Eventually(i+1, "wait_event = 'advisory'")
		c.Reset()
	}
	// The writes keep the limit that held when their clients left. The next client must not reach its own while it waits for them.
	Await(t, "all clients have left", func() bool { return g.ServersInState("active") == 0 })
	g.Set(`query_timeout = "1h"`)
	// The next client is served only when query_timeout has ended one of the writes.
	const others = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
	got, err := waiting.Query(others)
	Must(t, err)
	if got == fmt.Sprint(limit) {
		t.Errorf("a client was served beside %s writes, although max_db_connections is %d", got, limit)
	}
	g.Eventually(0, "wait_event = 'advisory'")
	Same(t, "rows of clients that left", g.Value("SELECT count(*)::text FROM written"), "0")
}

// query_timeout cancels a migration that waits for a lock, and that frees the writes behind it. Their own cancels must not hit their
// commits, which wait for a standby that is connected and confirms nothing.
func TestTimedQueryTimeoutInALockQueue(t *testing.T) {
	const writers = 15
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{"default_pool_size = 20", `query_timeout = "2s"`}})
	g.AwaitStandby("*")
	Must(t, g.Nodes[1].Freeze())
	report := g.Admin()
	defer pgcluster.HangUp(report)
	_, err := report.Exec(t.Context(), "BEGIN; LOCK written IN ACCESS SHARE MODE")
	Must(t, err)
	var clients []*Raw
	for range writers + 1 {
		clients = append(clients, MustLogin(t, g.Transaction()))
	}
	Must(t, clients[0].Send(Query("DO $$BEGIN LOCK written; END$$")))
	g.Eventually(1, "wait_event_type = 'Lock'")
	for _, c := range clients[1:] {
		Must(t, c.Send(Query("INSERT INTO written SELECT 'queued', pg_backend_pid()")))
	}
	for i, c := range clients {
		got, err := c.Answers(1)
		if err != nil || got != "E[57014] Z[I]" && got != "E[08007] EOF" {
			t.Errorf("client %d: %s, %v", i, got, err)
		}
	}
	Same(t, "rows that no standby has and everybody sees", g.Value("SELECT count(*)::text FROM written"), "0")
	Must(t, g.Nodes[1].Thaw())
}

// Standbys count as connected only if enough of them have one of the listed names.
func TestQueryTimeoutNeedsTheNamedStandbys(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{`query_timeout = "1h"`}})
	defer g.Hold()()
	Await(t, "the standby is connected", func() bool { return g.Holds(g.Node, "EXISTS (SELECT FROM pg_stat_replication)") })
	name := g.Value("SELECT application_name FROM pg_stat_replication")
	for names, want := range map[string]string{
		`other, "NAME"`:           "E[57014] Z[I]",
		`FIRST 1 ("NAME", other)`: "E[57014] Z[I]",
		`"NAME0"`:                 "E[08007] EOF",
		`ANY 2 ("NAME", other)`:   "E[08007] EOF",
		`2 (*)`:                   "E[08007] EOF",
	} {
		g.AwaitStandby(strings.ReplaceAll(names, "NAME", name))
		c := MustLogin(t, g.Transaction())
		pid, err := c.Query("SELECT pg_backend_pid()") // opens a connection, so that the write need not wait for a login
		Must(t, err)
		Must(t, c.Send(Query("INSERT INTO written SELECT 'late', "+pid+" FROM pg_advisory_xact_lock_shared(1)")))
		g.Eventually(1, "wait_event = 'advisory' AND query LIKE '% "+pid+" %'")
		g.Set(`query_timeout = "100ms"`)
		if got, err := c.Answers(1); err != nil || got != want {
			t.Errorf("synchronous_standby_names = '%s': %s, %v; want %s", names, got, err, want)
		}
		g.Set(`query_timeout = "1h"`)
	}
	g.AwaitStandby("")
}

// With a healthy synchronous standby, query_timeout ends a crowd of statements that wait for one lock, reads and writes alike.
// It is a timed test because Fencepost ends a session whose statement is not cancelled within a few seconds.
func TestTimedQueryTimeoutOfACrowd(t *testing.T) {
	const clients = 50
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{fmt.Sprint("default_pool_size = ", clients), `query_timeout = "400ms"`}})
	g.AwaitStandby("*")
	locker := g.Admin()
	defer pgcluster.HangUp(locker)
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK written")
	Must(t, err)
	for _, sql := range []string{"SELECT * FROM written", "DELETE FROM written"} {
		began := time.Now()
		g.Clients(g.Transaction(), clients, func(_ int, c *Raw) error {
			return c.Hold(Conversation{Says(sql, "E[57014] Z[I]")})
		})
		t.Logf("%s: the last error came after %v", sql, time.Since(began))
	}
	g.Eventually(0, "wait_event_type = 'Lock'")
}

// SWITCHOVER does not report a pause while the write of a client that has left still runs.
func TestSwitchoverWaitsForClientsThatLeft(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	g.AwaitStandby("*")
	release := g.Hold()
	const write = "INSERT INTO written SELECT 'left', pg_backend_pid() FROM pg_advisory_xact_lock_shared(1)"
	n := 0
	// No reset undoes setseed, so that such a connection is closed when its client leaves.
	for _, sql := range []string{write, "SELECT setseed(0); " + write} {
		for _, d := range Departures {
			c := MustLogin(t, g.Transaction())
			Must(t, c.Send(Query(sql)))
			n++
			g.Eventually(n, "wait_event = 'advisory'")
			d.Go(c)
		}
	}
	Await(t, "all clients have left", func() bool { return g.ServersInState("active") == 0 })
	console := g.Console()
	Await(t, "SWITCHOVER counts the writes", func() bool { // on a busy machine an attempt may end for another reason
		body, _ := Refused(console, "SWITCHOVER main 2")
		return strings.Contains(string(body), fmt.Sprintf("%d server connections to %s are still in use", n, g.Node.Addr()))
	})
	release()
	g.Lab.Holds(t, "SELECT count(*)::text FROM written", fmt.Sprint(n))
	g.PoolsAtRest()
}

// The server answers an interrupted wait for a standby with success, and so does a statement that traps the cancel.
func TestNoSuccessAfterOurCancel(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t)
	l.SQL(`CREATE FUNCTION traps() RETURNS int LANGUAGE plpgsql AS $$BEGIN
		BEGIN PERFORM pg_sleep(60); EXCEPTION WHEN query_canceled THEN END;
		BEGIN PERFORM pg_sleep(0.5); EXCEPTION WHEN query_canceled THEN END; RETURN 1; END$$`) // the signal may come twice
	insert := "INSERT INTO said VALUES (traps())"
	begin := Conversation{Says("BEGIN", "C[BEGIN] Z[T]")}
	cases := []struct {
		before    Conversation
		cancelled Turn
		after     Conversation
	}{
		{nil, Says(insert, "E[08007] EOF"), nil},
		{nil, Turn{Script(Run(insert), Sync), "1 2 E[08007] EOF"}, nil},
		{begin, Says(insert+"; COMMIT; SELECT 1/0", "C[INSERT 0 1] E[08007] EOF"), nil},
		{begin, Turn{Script(Query(insert), Query("COMMIT")), "C[INSERT 0 1] Z[T] E[08007] EOF"}, nil},
		// Nothing has committed.
		{begin, Says(insert, "C[INSERT 0 1] Z[T]"), Conversation{Says("COMMIT", "C[COMMIT] Z[I]")}},
		{nil, Turn{Script(Run(insert), Flush), "1 2 C[INSERT 0 1]"}, Conversation{{Script(Sync), "Z[I]"}}},
		{nil, Says("SELECT 1; SELECT pg_sleep(60)", "T D[1] C[SELECT 1] T E[57014] Z[I]"),
			Conversation{Says("INSERT INTO said VALUES (1)", "C[INSERT 0 1] Z[I]")}},
	}
	// The limit holds only while the statements sleep. It counts from each request, so no request may have waited for a login.
	places := []Place{l.Transaction(), l.Session()}
	for _, at := range places {
		l.Whole(at, len(cases))
	}
	clients := make([]*Raw, len(places)*len(cases))
	for i := range clients {
		clients[i] = MustLogin(t, places[i%2])
		Must(t, clients[i].Hold(cases[i/2].before))
	}
	for i, c := range clients {
		Must(t, c.Send(cases[i/2].cancelled.Send...))
	}
	l.Eventually(len(clients), "wait_event = 'PgSleep'")
	l.Set(`query_timeout = "100ms"`)
	for i, c := range clients {
		Should(t, c.Expect(cases[i/2].cancelled.Want), "case", i/2)
	}
	l.Set(`query_timeout = "1h"`)
	for i, c := range clients {
		Should(t, c.Hold(cases[i/2].after), "after case", i/2)
	}
}

// With cancel_on_disconnect = false a statement runs to its end, however long that takes.
func TestNoCancelOnDisconnect(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "cancel_on_disconnect = false")
	w.SQL("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	release := w.Hold()
	var clients []*Raw
	for _, rows := range []string{"", "SELECT repeat('x', 20000);"} {
		c := MustLogin(t, w.Transaction())
		Must(t, c.Send(Query("SELECT pg_advisory_xact_lock_shared(1);"+rows+"SELECT pg_sleep(4); INSERT INTO said VALUES (1)")))
		clients = append(clients, c)
	}
	w.Eventually(len(clients), "wait_event = 'advisory'")
	for _, c := range clients {
		c.Reset()
	}
	release()
	w.AtRest()
	Same(t, "rows", w.Value(RowsSaid), "2")
	w.counted("")
}

// sleepTimesOut checks that query_timeout cancels a read. The limit is short only while that read runs.
func sleepTimesOut(l *Lab, c *Raw) {
	l.T.Helper()
	Must(l.T, c.Send(Query("SELECT pg_sleep(60)")))
	l.Eventually(1, "wait_event = 'PgSleep'")
	l.Set(`query_timeout = "100ms"`)
	Must(l.T, c.Expect("T E[57014] Z[I]"))
	l.Set(`query_timeout = "1h"`)
}

// Where the server has no room for the question and no synchronous standby, cancels go out all the same.
func TestCancelWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	c := MustLogin(t, l.Transaction())
	c.Asks(t, "SELECT 1", "1")
	l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 1")
	sleepTimesOut(l, c)
	Must(t, c.Begun("vanishes", time.Minute))
	c.Reset()
	l.AtRest()
	l.PoolsAtRest()
}

// With a synchronous standby only reads are cancelled then. The server's default for synchronous_commit does not matter, since a session
// can raise it.
func TestCommitWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	lines := []string{"default_pool_size = 1"}
	labs := map[string]func(t *testing.T) *Lab{
		"probed host":       func(t *testing.T) *Lab { return NewGroup(t, Front{Lines: lines}).Lab },
		"host without role": func(t *testing.T) *Lab { return newCutOffLab(t, lines...) },
	}
	for name, start := range labs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := start(t)
			l.SQL("ALTER SYSTEM SET synchronous_commit = local")
			l.AwaitStandby("away")
			l.SQL("CREATE TABLE IF NOT EXISTS said (n int)", "GRANT ALL ON said TO PUBLIC")
			c := MustLogin(t, l.Transaction())
			c.Says(t, "C[SET] Z[I]", Query("SET synchronous_commit = on"))
			l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 1")
			sleepTimesOut(l, c)
			Must(t, c.Send(Query("INSERT INTO said VALUES (1)")))
			l.Eventually(1, "wait_event = 'SyncRep'")
			l.Set(`query_timeout = "100ms"`)
			Must(t, c.Expect("E[08007] EOF"))
			goOnWaiting(l, 1)
		})
	}
}

// A migration on a direct connection has made a view write, which Fencepost's catalog does not show yet.
func TestSelectThatWritesWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	l := newCutOffLab(t, "default_pool_size = 1", CatalogStaysKnown)
	l.SQL("SET synchronous_commit = local", "CREATE VIEW v AS SELECT 1 AS n", "GRANT ALL ON v TO PUBLIC")
	c := MustLogin(t, l.Transaction())
	c.Asks(t, "TABLE v", "1")
	l.KnowsCatalog(c)
	l.SQL("SET synchronous_commit = local", "CREATE FUNCTION writes() RETURNS int LANGUAGE sql AS 'INSERT INTO said VALUES (1) RETURNING n'",
		"CREATE OR REPLACE VIEW v AS SELECT writes() AS n", "ALTER DATABASE "+l.DB+" CONNECTION LIMIT 1")
	Must(t, c.Send(Query("TABLE v")))
	l.Eventually(1, "wait_event = 'SyncRep'")
	l.Set(`query_timeout = "100ms"`)
	_, err := c.First("")
	Must(t, err)
	goOnWaiting(l, 1)
}

// The time of a request begins with what runs, not with a Parse whose answer the server has kept.
func TestQueryTimeoutBehindAnEarlyParse(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", `query_timeout = "10s"`)
	c := MustLogin(t, l.Transaction())
	Must(t, c.Send(Parse("", "SELECT 1 FROM pg_sleep(2.5)")))
	l.SQL("SELECT pg_sleep(9)") // together with the statement, this is longer than query_timeout
	c.Says(t, "1 2 D[1] C[SELECT 1] Z[I]", Once("")...)
}

// What a client has left running on a primary does not keep its connection when that server is deposed, in the pool or outside it.
func TestLeftoverOnADeposedPrimary(t *testing.T) {
	t.Parallel()
	for _, cancels := range []bool{false, true} {
		t.Run(fmt.Sprint("cancel_on_disconnect=", cancels), func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}, Lines: []string{fmt.Sprint("cancel_on_disconnect = ", cancels)}})
			g.AwaitStandby("*")
			c := MustLogin(t, g.Transaction())
			Must(t, c.Begun("left", 10*time.Minute))
			c.Reset()
			if cancels {
				g.Logs("request runs on outside the pool")
			}
			Await(t, "Fencepost waits for the statement", func() bool { return g.ServersInState("used") > 0 })
			g.Promote(g.Nodes[1])
			g.Elects(g.Node, "healthy")
			Await(t, "the connection is closed", func() bool { return g.ServersInState("used") == 0 })
		})
	}
}
