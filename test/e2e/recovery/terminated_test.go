package recovery

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// A client whose server process is terminated hears what became of its work, wherever it is; the pool replaces what it lost.
func TestTerminatedWhileHeld(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 20")
	l.SQL("CREATE TABLE copied (n int, t text)", "GRANT ALL ON copied TO PUBLIC")
	const unknown, failed = "E[08007] EOF", "E[57P01] Z[E]"
	states := []struct {
		name                 string
		talk                 Conversation
		session, transaction string
	}{
		{"in a query", Conversation{{Script(Query("SELECT pg_sleep(60), pg_notify('a', '')")), ""}}, unknown, "E[08007] Z[I]"},
		{"in a query of a transaction", Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}, {Script(Query("SELECT pg_sleep(60)")), ""}}, Administrator, failed},
		{"idle in a transaction", Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}, Administrator, failed},
		{"idle in a failed transaction", Conversation{{Script(Query("BEGIN; SELECT 1/(random() * 0)::int")), "C[BEGIN] T E[22012] Z[E]"}}, Administrator, failed},
		{"in a pipeline", Conversation{{Script(Run("DELETE FROM copied"), Flush), "1 2 C[DELETE 0]"}}, unknown, unknown},
		{"in COPY in", Conversation{{Script(Query("COPY copied FROM STDIN")), "G"}, {Script(CopyData("1\ta\n")), ""}}, unknown, unknown},
		{"in COPY in, extended", Conversation{{Script(Run("COPY copied FROM STDIN"), Sync), "1 2 G"}}, unknown, unknown},
	}
	for _, at := range []Place{l.Session(), l.Transaction()} {
		var clients []*Raw
		for _, s := range states {
			c := MustLogin(t, at)
			Must(t, c.Hold(s.talk), s.name)
			clients = append(clients, c)
		}
		l.Eventually(2, "wait_event = 'PgSleep'")
		l.Terminate()
		for i, s := range states {
			if strings.HasPrefix(s.name, "idle") {
				Must(t, clients[i].Send(Query("SELECT 1")))
			}
			Should(t, clients[i].Expect(map[string]string{"session": s.session, "transaction": s.transaction}[at.Name]), at.Name, s.name)
			clients[i].Terminate()
		}
		l.PoolsAtRest()
		l.Whole(at, 20)
	}
}

// Field case 6.04: backends that died while nobody held them are not given to anybody.
func TestTerminatedWhileIdle(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 10")
	for _, at := range []Place{l.Transaction(), l.Session()} {
		l.Whole(at, 10)
		for range 10 {
			l.Terminate()
			l.Each(30, func(int) error {
				return Converse(at, Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}})
			})
		}
		l.Whole(at, 10)
	}
}

// Clients that stay connected in transaction mode do not notice either.
func TestTerminatedBetweenTransactions(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5")
	var clients []*Raw
	for range 20 {
		clients = append(clients, MustLogin(t, l.Transaction(), "application_name", "stays"))
	}
	for range 10 {
		l.Each(len(clients), func(i int) error {
			return clients[i].Hold(Conversation{{Script(Query("BEGIN"), Query("SHOW application_name"), Query("COMMIT")), "C[BEGIN] Z[T] T D[stays] C[SHOW] Z[T] C[COMMIT] Z[I]"}})
		})
		l.Terminate()
	}
}

// A database that takes no new connections any more: its clients hear that at once, not after query_wait_timeout, and go on when it does.
func TestServerRefusesLogins(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2", `server_login_retry = "200ms"`, `query_wait_timeout = "1h"`)
	allow := func(yes bool) {
		Must(t, l.Node.Exec(t.Context(), fmt.Sprintf("ALTER DATABASE %s ALLOW_CONNECTIONS %v", l.DB, yes)))
	}
	var clients []*Raw
	for range 5 {
		clients = append(clients, MustLogin(t, l.Transaction()))
	}
	l.Whole(l.Transaction(), 2)
	allow(false)
	// A login that the server admitted before the change appears in pg_stat_activity a little later, and would escape the
	// terminations. Until it appears, it holds a lock on the database.
	Must(t, poll.Eventually(func() (noLogin bool, err error) {
		err = l.Node.QueryRow(t.Context(), `SELECT NOT EXISTS (SELECT FROM pg_locks JOIN pg_database d ON d.oid = objid
		WHERE classid = 'pg_database'::regclass AND datname = '`+l.DB+`')`, &noLogin)
		return noLogin, err
	}))
	Must(t, l.Node.Exec(t.Context(), TerminateAll(l.DB)))
	l.Eventually(0, "true")
	l.Each(len(clients), func(i int) error {
		return clients[i].Hold(Conversation{{Script(Query("SELECT 1")), "E[55000] Z[I]"}, {Script(Run("SELECT 1"), Sync), "E[55000] Z[I]"}})
	})
	// The first refused login answers all clients. The pool's second login may still be under way, and succeed from here on.
	allow(true)
	l.Command("RECONNECT")
	l.Each(len(clients), func(i int) error {
		return clients[i].Hold(Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}})
	})
}

// The server as a whole goes and comes back, in each of the ways it can.
func TestTimedServerRestarts(t *testing.T) {
	cluster := pgcluster.New(t, pgcluster.Options{Version: "15", Roles: []pgcluster.Role{{Name: AnyUser}}})
	node := cluster.Primary()
	// The running client's two Queries must reach the server together. After a reset for an unknown catalog, the second would wait.
	lines := []string{`server_login_retry = "200ms"`, "default_pool_size = 5", `session_isolation = "text"`}
	p := StartPooler(t, Settings{Host: node.Addr(), DBName: "postgres", Lines: lines})
	at := func(mode string) Place { return Place{Name: mode, Addr: p.Addr, Database: mode} }
	for name, stop := range map[string]func() error{
		"fast":      func() error { return node.Stop(t.Context(), pgcluster.Fast) },
		"immediate": func() error { return node.Stop(t.Context(), pgcluster.Immediate) },
		"kill":      node.Kill,
	} {
		stays := MustLogin(t, at("transaction"))
		stays.Asks(t, "SELECT 1", "1")
		open, session, running := MustLogin(t, at("transaction")), MustLogin(t, at("session")), MustLogin(t, at("transaction"))
		for c, talk := range map[*Raw]Conversation{open: {{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}, session: {{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}},
			running: {{Script(Query("BEGIN"), Query("SELECT pg_sleep(60)")), "C[BEGIN] Z[T]"}}} {
			Must(t, c.Hold(talk), name)
		}
		Must(t, stop())
		Should(t, open.Hold(Conversation{Says("SELECT 1", "E[57P01] Z[E]"), Says("ROLLBACK", "C[ROLLBACK] Z[I]")}), name, "open")
		Should(t, session.Expect(Administrator), name, "session")
		Should(t, running.Expect("E[57P01] Z[E]"), name, "running")
		// A client between transactions waits until the server is back.
		Must(t, stays.Send(Query("SELECT 'back'")))
		Must(t, node.Start(t.Context()))
		began := time.Now()
		Should(t, stays.Expect("T D[back] C[SELECT 1] Z[I]"), name, "after the restart")
		Lasted(t, name+": the server was found back", began, 0)
		stays.Terminate()
	}
}

// Field case 8.06: a reload that changes nothing about the servers keeps every connection to them, and the clients.
func TestReloadKeepsBackends(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 5", `log_level = "info"`)
	l.Whole(l.Transaction(), 5)
	client := MustLogin(t, l.Session())
	client.Asks(t, "SELECT 1", "1")
	before := l.PIDs()
	for i, level := range []string{"info", "warn", "info", "debug"} {
		l.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "log_level", fmt.Sprintf("log_level = %q", level)) })
		if i%2 == 0 {
			l.Command("RELOAD")
		} else if err := l.Pooler.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		MustServe(t, l, 5)
	}
	Same(t, "the backends", l.PIDs(), before)
	client.Asks(t, "SELECT 2", "2")
	// A broken file changes nothing either.
	l.Pooler.Tolerate("reload failed")
	l.Pooler.Edit(t, func(text string) string { return text + "\nnonsense = 1\n" })
	c := l.Console()
	defer c.Terminate()
	c.Says(t, "E[F0000] Z[I]", Query("RELOAD"))
	MustServe(t, l, 5)
}
