package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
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
		c := mustLogin(t, l.transaction()) // what does not commit is cancelled all the same
		must(t, c.send(query("INSERT INTO said SELECT 1 FROM pg_sleep(60)")))
		l.eventually(1, "wait_event = 'PgSleep'")
		c.rst()
		l.eventually(0, "wait_event = 'PgSleep'")
		l.goOnWaiting(n)
	})
	for name, line := range map[string]string{"query_timeout": `query_timeout = "2s"`, "transaction_timeout": `transaction_timeout = "2s"`, "KILL": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newCutOffLab(t, line)
			clients := l.committers()
			l.eventually(len(clients), "wait_event = 'SyncRep'")
			if line == "" {
				l.command("KILL")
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

// The cancel for one client that has left frees a lock, for which another that has left is waiting. That one is cancelled before it commits, or not at all.
func TestCancelFreesACommit(t *testing.T) {
	if !full {
		t.Skip("beside the other tests a server process can be without a core for longer than the pause between two cancels: make test-quiet")
	}
	l := newCutOffLab(t)
	for round := range 8 {
		lock := fmt.Sprintf("INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock(%d)", round)
		holder, waiter := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
		must(t, holder.send(query(lock+"; SELECT pg_sleep(60)")))
		l.eventually(1, "wait_event = 'PgSleep'")
		must(t, waiter.send(query(lock)))
		l.eventually(1, "wait_event = 'advisory'")
		holder.rst()
		waiter.rst()
		l.eventually(0, "wait_event IN ('PgSleep', 'advisory')")
	}
	l.sql("SELECT pg_sleep(0.5)")
	same(t, "rows that no standby has and everybody sees", l.value(rowsSaid), "0")
}

// The server answers an interrupted wait for a standby with success, and so does a statement that traps the cancel.
func TestNoSuccessAfterOurCancel(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t, `query_timeout = "1s"`)
	l.sql(`CREATE FUNCTION traps() RETURNS int LANGUAGE plpgsql AS $$BEGIN
		BEGIN PERFORM pg_sleep(60); EXCEPTION WHEN query_canceled THEN END;
		BEGIN PERFORM pg_sleep(0.5); EXCEPTION WHEN query_canceled THEN END; RETURN 1; END$$`) // the signal may come twice
	insert := "INSERT INTO said VALUES (traps())"
	begin := says("BEGIN", "C[BEGIN] Z[T]")
	talks := []conversation{
		{says(insert, "E[08007] EOF")},
		{{script(run(insert), sync_), "1 2 E[08007] EOF"}},
		{begin, says(insert+"; COMMIT; SELECT 1/0", "C[INSERT 0 1] E[08007] EOF")},
		{begin, {script(query(insert), query("COMMIT")), "C[INSERT 0 1] Z[T] E[08007] EOF"}},
		// Nothing has committed.
		{begin, says(insert, "C[INSERT 0 1] Z[T]"), says("COMMIT", "C[COMMIT] Z[I]")},
		{{script(run(insert), flush), "1 2 C[INSERT 0 1]"}, {[]pgproto3.FrontendMessage{sync_}, "Z[I]"}},
		{says("SELECT 1; SELECT pg_sleep(60)", "T D[1] C[SELECT 1] T E[57014] Z[I]"), says("INSERT INTO said VALUES (1)", "C[INSERT 0 1] Z[I]")},
	}
	places := []place{l.transaction(), l.session()}
	l.each(2*len(talks), func(i int) error {
		err := places[i%2].with(func(c *raw) error { return c.hold(talks[i/2]) })
		should(t, err, "conversation", i/2)
		return nil
	})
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
		c.rst()
	}
	release()
	w.atRest()
	same(t, "rows", w.value(rowsSaid), "2")
	w.counted("")
}

// Where the server has no room for the question and no synchronous standby, cancels go out all the same.
func TestCancelWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", `query_timeout = "2s"`)
	c := mustLogin(t, l.transaction())
	c.asks(t, "SELECT 1", "1")
	l.sql("ALTER DATABASE " + l.db + " CONNECTION LIMIT 1")
	c.says(t, "T E[57014] Z[I]", query("SELECT pg_sleep(60)"))
	must(t, c.begun("vanishes", time.Minute))
	c.rst()
	l.atRest()
	l.poolsAtRest()
}

// With a synchronous standby, which the monitor has seen, they do not.
func TestCommitWithoutRoomToAsk(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{lines: []string{"default_pool_size = 1", `query_timeout = "2s"`}})
	g.sql("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	c := mustLogin(t, g.transaction())
	c.asks(t, "SELECT 1", "1")
	g.sql("ALTER DATABASE " + g.db + " CONNECTION LIMIT 1")
	g.awaitStandby("away")
	c.says(t, "E[08007] EOF", query("INSERT INTO said VALUES (1)"))
	g.goOnWaiting(1)
}

// The time of a request begins with what runs, not with a Parse whose answer the server has kept.
func TestQueryTimeoutBehindAnEarlyParse(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", `query_timeout = "4s"`)
	c := mustLogin(t, l.transaction())
	must(t, c.send(parse("", "SELECT 1 FROM pg_sleep(2.5)")))
	l.sql("SELECT pg_sleep(3)")
	c.says(t, "1 2 D[1] C[SELECT 1] Z[I]", once("")...)
}

// What a client has left running on a primary does not keep its connection when that server is deposed.
func TestLeftoverOnADeposedPrimary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, lines: []string{"cancel_on_disconnect = false"}})
	c := mustLogin(t, g.transaction())
	must(t, c.begun("left", 10*time.Minute))
	c.rst()
	cleaned := func() bool {
		return slices.ContainsFunc(g.rows("SHOW SERVERS"), func(r product.Row) bool { return r["state"] == "used" })
	}
	await(t, "the pool waits for the statement", cleaned)
	g.promote(g.nodes[1])
	g.elects(g.node, "healthy")
	await(t, "the connection is closed", func() bool { return !cleaned() })
}
