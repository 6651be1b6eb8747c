package protocol

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// A predicament is where a client is when it goes. Row n of the table held belongs to it.
type predicament struct {
	name string
	talk func(n int) Conversation
	rest string // half a message, sent last

	// PostgreSQL finishes what was sent before a Terminate, however long that takes, and so does Fencepost.
	finishes bool
}

func talks(turns ...Turn) func(int) Conversation {
	return func(int) Conversation { return turns }
}

var predicaments = []predicament{
	{name: "idle", talk: talks()},
	{name: "idle, after a query", talk: talks(Turn{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"})},
	{name: "in a transaction", talk: func(n int) Conversation {
		return Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"},
			{Script(Query(fmt.Sprintf("UPDATE held SET n = n + 1 WHERE id = %d", n))), "C[UPDATE 1] Z[T]"}}
	}},
	{name: "in a failed transaction", talk: func(n int) Conversation {
		return Conversation{{Script(Query(fmt.Sprintf("BEGIN; UPDATE held SET n = n + 1 WHERE id = %d; SAVEPOINT s; SELECT 1/(random() * 0)::int", n))),
			"C[BEGIN] C[UPDATE 1] C[SAVEPOINT] T E[22012] Z[E]"}}
	}},
	{name: "in an implicit transaction of a pipeline", talk: func(n int) Conversation {
		return Conversation{{Script(Run(fmt.Sprintf("UPDATE held SET n = n + 1 WHERE id = %d", n)), Flush), "1 2 C[UPDATE 1]"}}
	}},
	{name: "in a pipeline, unanswered", talk: func(n int) Conversation {
		return Conversation{{Script(Run(fmt.Sprintf("UPDATE held SET n = n + 1 WHERE id = %d", n))), ""}}
	}},
	{name: "behind an error, before the Sync", talk: talks(Turn{Script(Parse("", "SELEC")), "E[42601]"})},
	{name: "in a portal", talk: talks(Turn{Script(Query("BEGIN"), Parse("", "SELECT generate_series(1, 5)"), Bind("", ""), Execute("", 2), Flush),
		"C[BEGIN] Z[T] 1 2 D[1] D[2] s"})},
	{name: "in COPY in", talk: talks(Turn{Script(Query("COPY copied FROM STDIN")), "G"}, Turn{Script(CopyData("1\ta\n")), ""})},
	{name: "in COPY in, in a transaction", talk: talks(Turn{Script(Query("BEGIN; COPY copied FROM STDIN")), "C[BEGIN] G"}, Turn{Script(CopyData("1\ta\n")), ""})},
	{name: "in COPY in, extended", talk: talks(Turn{Script(Run("COPY copied FROM STDIN"), Sync), "1 2 G"}, Turn{Script(CopyData("1\ta\n")), ""})},
	{name: "in COPY in, in the middle of a message", talk: talks(Turn{Script(Query("COPY copied FROM STDIN")), "G"}), rest: "d\x00\x00\x10\x00abc"},
	{name: "in COPY out, unread", talk: talks(Turn{Script(Query("COPY (SELECT repeat('x', 1000) FROM generate_series(1, 30000)) TO STDOUT")), "H"})},
	{name: "with unread rows", talk: talks(Turn{Script(Query("SELECT repeat('x', 1000) FROM generate_series(1, 30000)")), "T"})},
	{name: "with an endless answer", talk: talks(Turn{Script(Query("SELECT repeat('x', 1000), generate_series(1, 1000000000)")), "T"})},
	{name: "while its query runs", talk: talks(Turn{Script(Query("SELECT pg_sleep(0.3)")), ""})},
	{name: "while its query runs for ever", talk: talks(Turn{Script(Query("SELECT pg_sleep(600)")), ""}), finishes: true},
	{name: "in half a header", talk: talks(), rest: "Q\x00"},
	{name: "in half a query", talk: talks(), rest: "Q\x00\x00\x00\x20SELECT"},
	{name: "in half a query, in a transaction", talk: func(n int) Conversation {
		return Conversation{{Script(Query(fmt.Sprintf("BEGIN; UPDATE held SET n = n + 1 WHERE id = %d", n))), "C[BEGIN] C[UPDATE 1] Z[T]"}}
	}, rest: "Q\x00\x00\x00\x20SELECT"},
	{name: "with state of its session", talk: talks(Turn{Script(Query("CREATE TEMP TABLE mine (n int); LISTEN here; SET search_path = nowhere; SELECT pg_advisory_lock(1)"),
		Query("DISCARD ALL")), "C[CREATE TABLE] C[LISTEN] C[SET] T D[] C[SELECT 1] Z[I] C[DISCARD ALL] Z[I]"})},
}

// Whatever a client was doing when it went: what it held is free, what it began is undone, and the pool is whole.
func TestClientsThatVanish(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"session", "transaction"} {
		for _, d := range Departures {
			t.Run(mode+"/"+d.Name, func(t *testing.T) {
				t.Parallel()
				l := NewLab(t, "18", "default_pool_size = 30")
				l.SQL("CREATE TABLE held AS SELECT id, 0 AS n FROM generate_series(1, 100) id", "CREATE TABLE copied (n int, t text)", "GRANT ALL ON held, copied TO PUBLIC")
				vanish(t, l, l.Mode(mode), d)
			})
		}
	}
}

func vanish(t *testing.T, l *Lab, at Place, d Departure) {
	var clients []*Raw
	for i, p := range predicaments {
		if p.finishes && d.Name == "terminate" {
			continue
		}
		c := MustLogin(t, at)
		Must(t, c.Hold(p.talk(i+1)), p.name)
		Must(t, c.Write([]byte(p.rest)))
		clients = append(clients, c)
	}
	for _, c := range clients {
		d.Go(c)
	}
	l.AtRest()
	l.PoolsAtRest()
	c := MustLogin(t, at)
	c.Says(t, "C[UPDATE 100] T D[0] C[SELECT 1] T D[0] C[SELECT 1] C[UPDATE 100] Z[I]", Query("UPDATE held SET n = n + 1; SELECT count(*) FROM copied; SELECT count(*) FROM held WHERE n <> 1; UPDATE held SET n = 0"))
	c.Terminate()
	l.Whole(at, 30)
}

// What a client sends before it says goodbye is done, although nobody waits for the answer.
func TestLastWords(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	l.SQL("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	AtEach(t, l, func(t *testing.T, at Place) {
		l.SQL("TRUNCATE said")
		c := MustLogin(t, at)
		Must(t, c.Send(Script(Run("INSERT INTO said VALUES (1)"), Sync, Query("SELECT pg_sleep(3); INSERT INTO said VALUES (2)"), &pgproto3.Terminate{})...))
		c.Socket.Close()
		watcher := MustLogin(t, l.Direct())
		rows := ""
		err := poll.Eventually(func() (ok bool, err error) {
			rows, err = watcher.Query("SELECT coalesce(string_agg(n::text, ' ' ORDER BY n), '') FROM said")
			return rows == "1 2", err
		})
		if err != nil {
			t.Errorf("rows %q, want both: %v", rows, err)
		}
		l.AtRest()
		// And with somebody who listens, it is answered first.
		c = MustLogin(t, at)
		c.Says(t, "T D[1] C[SELECT 1] Z[I] T D[2] C[SELECT 1] Z[I] EOF", Script(Query("SELECT 1"), Query("SELECT 2"), &pgproto3.Terminate{})...)
	})
}

// Field case 4.11: the answer that opens a transaction meets a client that is gone.
func TestBeginAndGo(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5")
	for _, mode := range []string{"transaction", "session"} {
		l.Each(10, func(int) error {
			for i := range 50 {
				c := try.Get(l.Mode(mode).Login())
				try.To(c.Send(Script(Run("BEGIN"), Flush, Run("SELECT 1"), Flush)...))
				Departures[i%3].Go(c)
				c.Socket.Close()
			}
			return nil
		})
		l.AtRest()
		l.PoolsAtRest()
		l.Whole(l.Mode(mode), 5)
	}
}

// Field case 6.02: clients that go abruptly do not cost their backends.
func TestAbruptExitsKeepBackends(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 10", "max_client_conn = 300")
	l.Whole(l.Transaction(), 10)
	before := l.PIDs()
	var served atomic.Int64
	l.Each(200, func(i int) error {
		c := try.Get(l.Transaction().Login())
		if i%3 > 0 {
			sql := []string{"", "SELECT repeat('x', 1000) FROM generate_series(1, 3000)", "BEGIN"}[i%3]
			try.To(c.Send(Query(sql)))
			try.Get(c.Next())
		}
		c.Reset()
		served.Add(1)
		return nil
	})
	MustServe(t, l, 20)
	l.AtRest()
	after := l.PIDs()
	if replaced := 10 - Shared(before, after); replaced > 2 || served.Load() != 200 {
		t.Errorf("%d of 10 backends were replaced after %d abrupt exits", replaced, served.Load())
	}
}

// Field case 6.10: clients that gave up while they waited keep no place, and their statements do not run.
func TestWaitersThatGiveUp(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 4")
	l.SQL("CREATE TABLE late (n int)", "GRANT ALL ON late TO PUBLIC")
	var sleepers []*Raw
	release := l.Hold()
	for range 8 {
		c := MustLogin(t, l.Transaction())
		Must(t, c.Send(Query("SELECT pg_advisory_xact_lock_shared(1)")))
		sleepers = append(sleepers, c)
	}
	l.Waiting(4)
	l.Each(100, func(i int) error {
		c := try.Get(l.Transaction().Login())
		try.To(c.Send(Query("INSERT INTO late VALUES (1)")))
		Departures[1+i%2].Go(c) // with Terminate they would mean it
		return nil
	})
	l.Waiting(4)
	release()
	for _, c := range sleepers {
		Should(t, c.Expect("T D[] C[SELECT 1] Z[I]"))
		c.Terminate()
	}
	MustServe(t, l, 20)
	Same(t, "statements that were run for clients that had gone", l.Value("SELECT count(*)::text FROM late"), "0")
	l.PoolsAtRest()
}

// What a client has of its session does not outlive it in session mode.
func TestSessionsAreReset(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	for _, d := range Departures {
		c := MustLogin(t, l.Session())
		err := c.Hold(Conversation{
			{Script(Query("CREATE TEMP TABLE mine (n int)"), Query("LISTEN here"), Query("SET search_path = nowhere"), Query("PREPARE p AS SELECT 1"),
				Query("SELECT pg_advisory_lock(7)"), Query("SET work_mem = '7MB'"), Query("DECLARE c CURSOR WITH HOLD FOR SELECT 1")),
				"C[CREATE TABLE] Z[I] C[LISTEN] Z[I] C[SET] Z[I] C[PREPARE] Z[I] T D[] C[SELECT 1] Z[I] C[SET] Z[I] C[DECLARE CURSOR] Z[I]"},
			{[]pgproto3.FrontendMessage{Parse("named", "SELECT 1"), Sync}, "1 Z[I]"},
		})
		Must(t, err)
		d.Go(c)
		next := MustLogin(t, l.Session())
		err = next.Hold(Conversation{
			{Script(Query("CREATE TEMP TABLE mine (n int)"), Query("SHOW search_path"), Query("SHOW work_mem"), Query("SELECT count(*) FROM pg_prepared_statements"),
				Query("SELECT count(*) FROM pg_cursors"), Query("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"), Query("SELECT count(*) FROM pg_listening_channels()")),
				`C[CREATE TABLE] Z[I] T D["$user", public] C[SHOW] Z[I] T D[4MB] C[SHOW] Z[I] T D[0] C[SELECT 1] Z[I] T D[0] C[SELECT 1] Z[I] T D[0] C[SELECT 1] Z[I] T D[0] C[SELECT 1] Z[I]`},
		})
		if err != nil {
			t.Errorf("after %s: %v", d.Name, err)
		}
		next.Terminate()
	}
}
