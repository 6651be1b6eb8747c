package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

const administrator = "E[57P01] EOF"

// A client whose server process is terminated hears what became of its work, wherever it is; the pool replaces what it lost.
func TestTerminatedWhileHeld(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 20")
	l.sql("CREATE TABLE copied (n int, t text)", "GRANT ALL ON copied TO PUBLIC")
	const unknown, failed = "E[08007] EOF", "E[57P01] Z[E]"
	states := []struct {
		name                 string
		talk                 conversation
		session, transaction string
	}{
		{"in a query", conversation{{script(query("SELECT pg_sleep(60)")), ""}}, unknown, "E[08007] Z[I]"},
		{"in a query of a transaction", conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}, {script(query("SELECT pg_sleep(60)")), ""}}, administrator, failed},
		{"idle in a transaction", conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}, administrator, failed},
		{"idle in a failed transaction", conversation{{script(query("BEGIN; SELECT 1/(random() * 0)::int")), "C[BEGIN] T E[22012] Z[E]"}}, administrator, failed},
		{"in a pipeline", conversation{{script(run("SELECT 1"), flush), "1 2 D[1] C[SELECT 1]"}}, unknown, unknown},
		{"in COPY in", conversation{{script(query("COPY copied FROM STDIN")), "G"}, {script(copyData("1\ta\n")), ""}}, unknown, unknown},
		{"in COPY in, extended", conversation{{script(run("COPY copied FROM STDIN"), sync_), "1 2 G"}}, unknown, unknown},
	}
	for _, at := range []place{l.session(), l.transaction()} {
		var clients []*raw
		for _, s := range states {
			c := mustLogin(t, at)
			must(t, c.hold(s.talk), s.name)
			clients = append(clients, c)
		}
		l.eventually(2, "wait_event = 'PgSleep'")
		l.terminate()
		for i, s := range states {
			if strings.HasPrefix(s.name, "idle") {
				must(t, clients[i].send(query("SELECT 1")))
			}
			should(t, clients[i].expect(map[string]string{"session": s.session, "transaction": s.transaction}[at.name]), at.name, s.name)
			clients[i].close()
		}
		l.poolsAtRest()
		l.whole(at, 20)
	}
}

// Field case 6.04: backends that died while nobody held them are not given to anybody.
func TestTerminatedWhileIdle(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 10")
	for _, at := range []place{l.transaction(), l.session()} {
		l.whole(at, 10)
		for range 10 {
			l.terminate()
			l.each(30, func(int) error {
				return converse(at, conversation{{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}})
			})
		}
		l.whole(at, 10)
	}
}

// Clients that stay connected in transaction mode do not notice either.
func TestTerminatedBetweenTransactions(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 5")
	var clients []*raw
	for range 20 {
		clients = append(clients, mustLogin(t, l.transaction(), "application_name", "stays"))
	}
	for range 10 {
		l.each(len(clients), func(i int) error {
			return clients[i].hold(conversation{{script(query("BEGIN"), query("SHOW application_name"), query("COMMIT")), "C[BEGIN] Z[T] T D[stays] C[SHOW] Z[T] C[COMMIT] Z[I]"}})
		})
		l.terminate()
	}
}

// terminate ends all backends and returns when they are gone: one that has its signal and not yet acted on it may be given
// a query, which nobody can help.
func (l *lab) terminate() {
	l.t.Helper()
	pids := l.value(fmt.Sprintf(`SELECT coalesce(string_agg(pid::text, ','), '0') FROM
		(SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '%s' AND usename <> 'postgres') t`, l.db))
	l.eventually(0, "pid IN ("+pids+")")
}

// A database that takes no new connections any more: its clients hear that at once, not after query_wait_timeout, and go on when it does.
func TestServerRefusesLogins(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 2", `server_login_retry = "200ms"`, `query_wait_timeout = "1h"`)
	allow := func(yes bool) {
		must(t, l.node.Exec(t.Context(), fmt.Sprintf("ALTER DATABASE %s ALLOW_CONNECTIONS %v", l.db, yes)))
	}
	var clients []*raw
	for range 5 {
		clients = append(clients, mustLogin(t, l.transaction()))
	}
	l.whole(l.transaction(), 2)
	allow(false)
	// A login that the server admitted before the change appears in pg_stat_activity a little later, and would escape the
	// terminations. Until it appears, it holds a lock on the database.
	must(t, poll.Eventually(func() (noLogin bool, err error) {
		err = l.node.QueryRow(t.Context(), `SELECT NOT EXISTS (SELECT FROM pg_locks JOIN pg_database d ON d.oid = objid
		WHERE classid = 'pg_database'::regclass AND datname = '`+l.db+`')`, &noLogin)
		return noLogin, err
	}))
	must(t, l.node.Exec(t.Context(), terminateAll(l.db)))
	l.eventually(0, "true")
	l.each(len(clients), func(i int) error {
		return clients[i].hold(conversation{{script(query("SELECT 1")), "E[55000] Z[I]"}, {script(run("SELECT 1"), sync_), "E[55000] Z[I]"}})
	})
	// The first refused login answers all clients. The pool's second login may still be under way, and succeed from here on.
	allow(true)
	l.command("RECONNECT")
	l.each(len(clients), func(i int) error {
		return clients[i].hold(conversation{{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}})
	})
}

// The server as a whole goes and comes back, in each of the ways it can.
func TestTimedServerRestarts(t *testing.T) {
	cluster := pgcluster.New(t, pgcluster.Options{Version: "15", Roles: []pgcluster.Role{{Name: anyUser}}})
	node := cluster.Primary()
	// The running client's two Queries must reach the server together. After a reset for an unknown catalog, the second would wait.
	lines := []string{`server_login_retry = "200ms"`, "default_pool_size = 5", `session_isolation = "text"`}
	p := startPooler(t, settings{host: node.Addr(), dbname: "postgres", lines: lines})
	at := func(mode string) place { return place{mode, p.addr, mode} }
	for name, stop := range map[string]func() error{
		"fast":      func() error { return node.Stop(t.Context(), pgcluster.Fast) },
		"immediate": func() error { return node.Stop(t.Context(), pgcluster.Immediate) },
		"kill":      node.Kill,
	} {
		stays := mustLogin(t, at("transaction"))
		stays.asks(t, "SELECT 1", "1")
		open, session, running := mustLogin(t, at("transaction")), mustLogin(t, at("session")), mustLogin(t, at("transaction"))
		for c, talk := range map[*raw]conversation{open: {{script(query("BEGIN")), "C[BEGIN] Z[T]"}}, session: {{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}},
			running: {{script(query("BEGIN"), query("SELECT pg_sleep(60)")), "C[BEGIN] Z[T]"}}} {
			must(t, c.hold(talk), name)
		}
		must(t, stop())
		should(t, open.hold(conversation{says("SELECT 1", "E[57P01] Z[E]"), says("ROLLBACK", "C[ROLLBACK] Z[I]")}), name, "open")
		should(t, session.expect(administrator), name, "session")
		endsWith(t, name+", running", running, "08007")
		// A client between transactions waits until the server is back.
		must(t, stays.send(query("SELECT 'back'")))
		must(t, node.Start(t.Context()))
		began := time.Now()
		should(t, stays.expect("T D[back] C[SELECT 1] Z[I]"), name, "after the restart")
		lasted(t, name+": the server was found back", began, 0)
		stays.close()
	}
}

// endsWith checks that a session ends with an error of one of these codes.
func endsWith(t testing.TB, what string, c *raw, codes string) {
	t.Helper()
	got, err := c.first("")
	got = strings.TrimPrefix(got, "T ")
	for code := range strings.FieldsSeq(codes) {
		if got == "E["+code+"] EOF" || strings.HasPrefix(got, "N[") && strings.HasSuffix(got, "E["+code+"] EOF") {
			return
		}
	}
	t.Errorf("%s: the session ended with %q, %v; want one of %s", what, got, err, codes)
}

// Field case 8.06: a reload that changes nothing about the servers keeps every connection to them, and the clients.
func TestReloadKeepsBackends(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 5", `log_level = "info"`)
	l.whole(l.transaction(), 5)
	client := mustLogin(t, l.session())
	client.asks(t, "SELECT 1", "1")
	before := l.pids()
	for i, level := range []string{"info", "warn", "info", "debug"} {
		l.pooler.rewrite(t, func(text string) string { return replaceLine(text, "log_level", fmt.Sprintf("log_level = %q", level)) })
		if i%2 == 0 {
			l.command("RELOAD")
		} else if err := l.pooler.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		mustServe(t, l, 5)
	}
	same(t, "the backends", l.pids(), before)
	client.asks(t, "SELECT 2", "2")
	// A broken file changes nothing either.
	l.pooler.Tolerate("reload failed")
	l.pooler.rewrite(t, func(text string) string { return text + "\nnonsense = 1\n" })
	c := l.console()
	defer c.close()
	c.says(t, "E[F0000] Z[I]", query("RELOAD"))
	mustServe(t, l, 5)
}
