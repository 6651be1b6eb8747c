package e2e

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// lab is one test's own database, on a server it shares with other tests, and its own Fencepost in front.
type lab struct {
	t      testing.TB
	node   *pgcluster.Node
	db     string
	pooler *pooler
	tls    bool // the Fencepost takes clients with TLS alone
}

// place is somewhere to connect to: the server itself, or a database of Fencepost's.
type place struct {
	name     string // direct, session, transaction
	addr     string
	database string
}

// overTLS ends the names of places where drivers ask for TLS.
const overTLS = " over TLS"

func (p place) sslmode() string {
	if strings.HasSuffix(p.name, overTLS) {
		return "require"
	}
	return "disable"
}

func (p place) host() string { h, _, _ := net.SplitHostPort(p.addr); return h }

func (p place) port() int {
	_, s, _ := net.SplitHostPort(p.addr)
	n, _ := strconv.Atoi(s)
	return n
}

func (p place) login(params ...string) (*raw, error) { return login(p.addr, p.database, params...) }

var databases atomic.Int64

// newDatabase makes an empty database that is dropped when the test ends.
func newDatabase(t testing.TB, version string) (*pgcluster.Node, string) {
	t.Helper()
	n := server(t, version)
	name := fmt.Sprintf("e2e_%d", databases.Add(1))
	ctx := t.Context()
	must(t, n.Exec(ctx, n.CreateDatabase(name), "GRANT ALL ON DATABASE "+name+" TO PUBLIC"))
	t.Cleanup(func() {
		ctx := context.WithoutCancel(ctx)
		if err := n.Exec(ctx, terminateAll(name), "DROP DATABASE "+name); err != nil {
			t.Logf("clean up: %v", err)
		}
	})
	return n, name
}

func terminateAll(db string) string {
	return "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + db + "' AND pid <> pg_backend_pid()"
}

// newLab makes a database and starts Fencepost in front of it. Lines are settings of [fencepost].
func newLab(t testing.TB, version string, lines ...string) *lab {
	t.Helper()
	n, db := newDatabase(t, version)
	return &lab{t: t, node: n, db: db, pooler: startPooler(t, settings{host: n.Addr(), dbname: db, lines: lines})}
}

func (l *lab) direct() place { return place{"direct", l.node.Addr(), l.db} }
func (l *lab) mode(m string) place {
	if l.tls {
		return place{m + overTLS, l.pooler.addr, m}
	}
	return place{m, l.pooler.addr, m}
}
func (l *lab) transaction() place { return l.mode("transaction") }
func (l *lab) session() place     { return l.mode("session") }

// sql runs statements on the server itself, as superuser in the test's database.
func (l *lab) sql(sql ...string) {
	l.t.Helper()
	conn := l.admin()
	defer conn.Close(l.t.Context())
	for _, s := range sql {
		if _, err := conn.Exec(l.t.Context(), s); err != nil {
			l.t.Fatalf("%s: %v", s, err)
		}
	}
}

// value runs a query on the server itself, as superuser in the test's database.
func (l *lab) value(sql string) string {
	l.t.Helper()
	conn := l.admin()
	defer conn.Close(l.t.Context())
	var v string
	must(l.t, conn.QueryRow(l.t.Context(), sql).Scan(&v), sql)
	return v
}

func (l *lab) admin() *pgx.Conn {
	l.t.Helper()
	conn, err := l.node.Connect(l.t.Context(), l.db)
	must(l.t, err)
	return conn
}

// lookMark is in the queries by which Fencepost looks at a catalog. Tests that wait for a statement mean a client's.
const lookMark = "/* fencepost: catalog */"

// backends is how many server processes in the test's database meet a condition on pg_stat_activity.
func (l *lab) backends(where string) int {
	l.t.Helper()
	return l.countBackends(l.node.QueryRow, where)
}

func (l *lab) countBackends(ask func(context.Context, string, ...any) error, where string) (n int) {
	l.t.Helper()
	err := ask(l.t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE datname = '"+l.db+
		"' AND backend_type = 'client backend' AND "+isNoReader+" AND NOT (state = 'active' AND strpos(query, '"+lookMark+"') > 0) AND ("+where+")", &n)
	must(l.t, err)
	return n
}

// pids are the server processes that clients have in the test's database.
func (l *lab) pids() string {
	return l.value("SELECT coalesce(string_agg(pid::text, ' ' ORDER BY backend_start), '') FROM pg_stat_activity WHERE datname = current_database() AND usename <> 'postgres' AND backend_type = 'client backend' AND " + isNoReader)
}

// eventually waits until as many backends as wanted meet the condition.
func (l *lab) eventually(want int, where string) {
	l.t.Helper()
	var ask func(context.Context, string, ...any) error
	if w, shared := watchers.Load(l.node); shared {
		ask = w.(*watcher).look
	} else {
		// One connection serves the whole wait, because a login costs the server far more than a check.
		conn, err := l.node.Connect(l.t.Context(), "postgres")
		must(l.t, err)
		defer pgcluster.HangUp(conn)
		ask = func(ctx context.Context, sql string, into ...any) error { return conn.QueryRow(ctx, sql).Scan(into...) }
	}
	n := -1
	if err := poll.Eventually(func() (bool, error) { n = l.countBackends(ask, where); return n == want, nil }); err != nil {
		l.t.Errorf("%d backends with %s, want %d, %v; pg_stat_activity:\n%s", n, where, want, err, l.activity())
	}
}

func (l *lab) activity() string {
	return l.value(`SELECT coalesce(string_agg(format('%s %s %s %s: %s', pid, usename, state, wait_event, left(query, 80)), E'\n'), '')
		FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`)
}

// atRest waits until no backend of the test's database runs, waits or holds a transaction.
func (l *lab) atRest() {
	l.t.Helper()
	l.eventually(0, "state <> 'idle'")
}

// whole checks that a pool of n backends still has all of them: n clients at once each get one of their own.
func (l *lab) whole(at place, n int) {
	l.t.Helper()
	var mu sync.Mutex
	pids := map[string]bool{}
	l.clients(at, n, func(_ int, c *raw) error {
		got, err := c.exchange(1, &pgproto3.Query{String: "BEGIN"})
		if err != nil || got != "C[BEGIN] Z[T]" {
			return fmt.Errorf("BEGIN: %s, %w", got, err)
		}
		pid := try.Get(c.query("SELECT pg_backend_pid()"))
		mu.Lock()
		pids[pid] = true
		mu.Unlock()
		if err := poll.Eventually(func() (bool, error) { mu.Lock(); defer mu.Unlock(); return len(pids) == n, nil }); err != nil {
			return fmt.Errorf("the pool gives fewer than %d connections: %w", n, err)
		}
		_, err = c.query("COMMIT")
		return err
	})
}

// each runs f for 0 to n-1 at the same time.
func (l *lab) each(n int, f func(i int) error) {
	l.t.Helper()
	should(l.t, together(n, f))
}

// clients is each with a session for each.
func (l *lab) clients(at place, n int, f func(i int, c *raw) error) {
	l.t.Helper()
	l.each(n, func(i int) error { return at.with(func(c *raw) error { return f(i, c) }) })
}

// with logs in for as long as f takes.
func (p place) with(f func(*raw) error) error {
	c, err := p.login()
	if err != nil {
		return err
	}
	defer c.close()
	return f(c)
}

func together(n int, f func(i int) error) error {
	var g errgroup.Group
	for i := range n {
		g.Go(func() (err error) {
			defer func() {
				if err != nil {
					err = fmt.Errorf("client %d: %w", i, err)
				}
			}()
			defer try.Catch(&err)
			return f(i)
		})
	}
	return g.Wait()
}

// must ends the test at an error, should fails it and goes on. What says what failed, where the error does not.
func must(t testing.TB, err error, what ...any) {
	t.Helper()
	if err != nil {
		t.Fatal(append(what, err)...)
	}
}

func should(t testing.TB, err error, what ...any) {
	t.Helper()
	if err != nil {
		t.Error(append(what, err)...)
	}
}

// same compares two values.
func same[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// check compares what came back.
func check(t testing.TB, what, got string, err error, want string) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v; want %s", what, err, want)
	} else if got != want {
		t.Errorf("%s:\n got %s\nwant %s", what, short(got), short(want))
	}
}

// await waits until it is so.
func await(t testing.TB, what string, so func() bool) {
	t.Helper()
	poll.Await(t, what, so)
}

// says checks the answers to messages that are sent in one write, asks the first column of a query's first row.
func (c *raw) says(t testing.TB, want string, send ...pgproto3.FrontendMessage) {
	t.Helper()
	must(t, c.hold(conversation{{send, want}}))
}

func (c *raw) asks(t testing.TB, sql, want string) {
	t.Helper()
	got, err := c.query(sql)
	check(t, sql, got, err, want)
}

func short(s string) string {
	const most = 2000
	if len(s) > most {
		return s[:most/2] + " … " + s[len(s)-most/2:]
	}
	return s
}

// mustLogin ends the test if there is no login.
func mustLogin(t testing.TB, at place, params ...string) *raw {
	t.Helper()
	c, err := at.login(params...)
	must(t, err)
	t.Cleanup(func() { c.Socket.Close() })
	return c
}

// patientLogin tries until it is let in, for a test whose short timeouts are about what comes later.
func (l *lab) patientLogin() (c *raw) {
	l.t.Helper()
	must(l.t, poll.Eventually(func() (ok bool, err error) { c, err = l.transaction().login(); return err == nil, nil }))
	l.t.Cleanup(func() { c.Socket.Close() })
	return c
}

// console opens the console.
func (l *lab) console() *raw {
	l.t.Helper()
	c, err := dial(l.pooler.addr)
	must(l.t, err)
	if got, err := c.startup(version30, "user", "ops", "database", "fencepost"); err != nil || !strings.HasSuffix(got, "Z[I]") {
		l.t.Fatalf("console: %s %v", got, err)
	}
	return c
}

// command runs a command of the console.
func (l *lab) command(sql string) {
	l.t.Helper()
	l.rows(sql)
}

// set changes settings of [fencepost] and reloads. A test sets a short timeout this way once its clients are in place, so that the
// timeout cannot hit the preparations on a busy machine.
func (l *lab) set(lines ...string) {
	l.t.Helper()
	l.pooler.rewrite(l.t, func(text string) string {
		all := product.Settings{}
		must(l.t, all.Add(text))
		must(l.t, all.Add("[fencepost]\n"+strings.Join(lines, "\n")))
		return all.Text()
	})
	l.command("RELOAD")
}

// rows runs a command of the console and returns its rows.
func (l *lab) rows(sql string) []product.Row {
	l.t.Helper()
	c := &product.Console{Addr: l.pooler.addr, User: "ops", Password: "ops"}
	defer c.Close()
	rows, err := c.Run(l.t.Context(), sql)
	must(l.t, err)
	return rows
}

// waiting waits until n clients are in queues for a backend.
func (l *lab) waiting(n int) {
	l.t.Helper()
	err := poll.Eventually(func() (bool, error) {
		got := 0
		for _, row := range l.rows("SHOW POOLS") {
			waiting, err := strconv.Atoi(row["cl_waiting"])
			if err != nil {
				return false, err
			}
			got += waiting
		}
		return got == n, nil
	})
	if err != nil {
		l.t.Fatalf("waiting for %d clients to wait: %v", n, err)
	}
}
