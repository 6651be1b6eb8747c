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
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// Lab is one test's own database, on a server it shares with other tests, and its own Fencepost in front.
type Lab struct {
	T      testing.TB
	Node   *pgcluster.Node
	DB     string
	Pooler *Pooler
	TLS    bool // the Fencepost takes clients with TLS alone
}

// Place is somewhere to connect to: the server itself, or a database of Fencepost's.
type Place struct {
	Name     string // direct, session, transaction
	Addr     string
	Database string
}

// OverTLS ends the names of places where drivers ask for TLS.
const OverTLS = " over TLS"

func (p Place) sslmode() string {
	if strings.HasSuffix(p.Name, OverTLS) {
		return "require"
	}
	return "disable"
}

// Host is the host of the address.
func (p Place) Host() string { h, _, _ := net.SplitHostPort(p.Addr); return h }

// Port is the port of the address.
func (p Place) Port() int {
	_, s, _ := net.SplitHostPort(p.Addr)
	n, _ := strconv.Atoi(s)
	return n
}

// Login starts a session at the place.
func (p Place) Login(params ...string) (*Raw, error) { return Login(p.Addr, p.Database, params...) }

// Databases counts the tests' databases, so that each has its own name.
var Databases atomic.Int64

// NewDatabase makes an empty database that is dropped when the test ends.
func NewDatabase(t testing.TB, version string) (*pgcluster.Node, string) {
	t.Helper()
	n := Server(t, version)
	name := fmt.Sprintf("e2e_%d", Databases.Add(1))
	ctx := t.Context()
	Must(t, n.Exec(ctx, n.CreateDatabase(name), "GRANT ALL ON DATABASE "+name+" TO PUBLIC"))
	t.Cleanup(func() {
		ctx := context.WithoutCancel(ctx)
		if err := n.Exec(ctx, TerminateAll(name), "DROP DATABASE "+name); err != nil {
			t.Logf("clean up: %v", err)
		}
	})
	return n, name
}

// TerminateAll is a statement that ends all other sessions of a database.
func TerminateAll(db string) string {
	return "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + db + "' AND pid <> pg_backend_pid()"
}

// NewLab makes a database and starts Fencepost in front of it. Lines are settings of [fencepost].
func NewLab(t testing.TB, version string, lines ...string) *Lab {
	t.Helper()
	n, db := NewDatabase(t, version)
	return &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines})}
}

// Direct is the server itself.
func (l *Lab) Direct() Place { return Place{"direct", l.Node.Addr(), l.DB} }

// Mode is the database of Fencepost's that has this pool mode.
func (l *Lab) Mode(m string) Place {
	if l.TLS {
		return Place{m + OverTLS, l.Pooler.Addr, m}
	}
	return Place{m, l.Pooler.Addr, m}
}

// Transaction is Fencepost in transaction mode.
func (l *Lab) Transaction() Place { return l.Mode("transaction") }

// Session is Fencepost in session mode.
func (l *Lab) Session() Place { return l.Mode("session") }

// SQL runs statements on the server itself, as superuser in the test's database.
func (l *Lab) SQL(sql ...string) {
	l.T.Helper()
	conn := l.Admin()
	defer conn.Close(l.T.Context())
	for _, s := range sql {
		if _, err := conn.Exec(l.T.Context(), s); err != nil {
			l.T.Fatalf("%s: %v", s, err)
		}
	}
}

// Value runs a query on the server itself, as superuser in the test's database.
func (l *Lab) Value(sql string) string {
	l.T.Helper()
	conn := l.Admin()
	defer conn.Close(l.T.Context())
	var v string
	Must(l.T, conn.QueryRow(l.T.Context(), sql).Scan(&v), sql)
	return v
}

// Admin connects to the test's database as superuser. The caller closes the connection.
func (l *Lab) Admin() *pgx.Conn {
	l.T.Helper()
	conn, err := l.Node.Connect(l.T.Context(), l.DB)
	Must(l.T, err)
	return conn
}

// LookMark is in the queries by which Fencepost looks at a catalog. Tests that wait for a statement mean a client's.
const LookMark = "/* fencepost: catalog */"

// Backends is how many server processes in the test's database meet a condition on pg_stat_activity.
func (l *Lab) Backends(where string) int {
	l.T.Helper()
	return l.countBackends(l.Node.QueryRow, where)
}

func (l *Lab) countBackends(ask func(context.Context, string, ...any) error, where string) (n int) {
	l.T.Helper()
	err := ask(l.T.Context(), "SELECT count(*) FROM pg_stat_activity WHERE datname = '"+l.DB+
		"' AND backend_type = 'client backend' AND "+IsNoReader+" AND NOT (state = 'active' AND strpos(query, '"+LookMark+"') > 0) AND ("+where+")", &n)
	Must(l.T, err)
	return n
}

// PIDs are the server processes that clients have in the test's database.
func (l *Lab) PIDs() string {
	return l.Value("SELECT coalesce(string_agg(pid::text, ' ' ORDER BY backend_start), '') FROM pg_stat_activity WHERE datname = current_database() AND usename <> 'postgres' AND backend_type = 'client backend' AND " + IsNoReader)
}

// Eventually waits until as many backends as wanted meet the condition.
func (l *Lab) Eventually(want int, where string) {
	l.T.Helper()
	var ask func(context.Context, string, ...any) error
	if w, shared := watchers.Load(l.Node); shared {
		ask = w.(*watcher).look
	} else {
		// One connection serves the whole wait, because a login costs the server far more than a check.
		conn, err := l.Node.Connect(l.T.Context(), "postgres")
		Must(l.T, err)
		defer pgcluster.HangUp(conn)
		ask = func(ctx context.Context, sql string, into ...any) error { return conn.QueryRow(ctx, sql).Scan(into...) }
	}
	n := -1
	if err := poll.Eventually(func() (bool, error) { n = l.countBackends(ask, where); return n == want, nil }); err != nil {
		l.T.Errorf("%d backends with %s, want %d, %v; pg_stat_activity:\n%s", n, where, want, err, l.activity())
	}
}

func (l *Lab) activity() string {
	return l.Value(`SELECT coalesce(string_agg(format('%s %s %s %s: %s', pid, usename, state, wait_event, left(query, 80)), E'\n'), '')
		FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`)
}

// AtRest waits until no backend of the test's database runs, waits or holds a transaction.
func (l *Lab) AtRest() {
	l.T.Helper()
	l.Eventually(0, "state <> 'idle'")
}

// Whole checks that a pool of n backends still has all of them: n clients at once each get one of their own.
func (l *Lab) Whole(at Place, n int) {
	l.T.Helper()
	var mu sync.Mutex
	pids := map[string]bool{}
	l.Clients(at, n, func(_ int, c *Raw) error {
		got, err := c.Exchange(1, &pgproto3.Query{String: "BEGIN"})
		if err != nil || got != "C[BEGIN] Z[T]" {
			return fmt.Errorf("BEGIN: %s, %w", got, err)
		}
		pid := try.Get(c.Query("SELECT pg_backend_pid()"))
		mu.Lock()
		pids[pid] = true
		mu.Unlock()
		if err := poll.Eventually(func() (bool, error) { mu.Lock(); defer mu.Unlock(); return len(pids) == n, nil }); err != nil {
			return fmt.Errorf("the pool gives fewer than %d connections: %w", n, err)
		}
		_, err = c.Query("COMMIT")
		return err
	})
}

// Each runs f for 0 to n-1 at the same time.
func (l *Lab) Each(n int, f func(i int) error) {
	l.T.Helper()
	Should(l.T, Together(n, f))
}

// Clients is Each with a session for each.
func (l *Lab) Clients(at Place, n int, f func(i int, c *Raw) error) {
	l.T.Helper()
	l.Each(n, func(i int) error { return at.With(func(c *Raw) error { return f(i, c) }) })
}

// With logs in for as long as f takes.
func (p Place) With(f func(*Raw) error) error {
	c, err := p.Login()
	if err != nil {
		return err
	}
	defer c.Terminate()
	return f(c)
}

// Together runs f for 0 to n-1 at the same time, and returns the first error.
func Together(n int, f func(i int) error) error {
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

// Must ends the test at an error. What says what failed, where the error does not.
func Must(t testing.TB, err error, what ...any) {
	t.Helper()
	if err != nil {
		t.Fatal(append(what, err)...)
	}
}

// Should fails the test at an error, and goes on.
func Should(t testing.TB, err error, what ...any) {
	t.Helper()
	if err != nil {
		t.Error(append(what, err)...)
	}
}

// Same compares two values.
func Same[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// Check compares what came back.
func Check(t testing.TB, what, got string, err error, want string) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v; want %s", what, err, want)
	} else if got != want {
		t.Errorf("%s:\n got %s\nwant %s", what, Short(got), Short(want))
	}
}

// Await waits until it is so.
func Await(t testing.TB, what string, so func() bool) {
	t.Helper()
	poll.Await(t, what, so)
}

// Says checks the answers to messages that are sent in one write.
func (c *Raw) Says(t testing.TB, want string, send ...pgproto3.FrontendMessage) {
	t.Helper()
	Must(t, c.Hold(Conversation{{send, want}}))
}

// Asks checks the first column of a query's first row.
func (c *Raw) Asks(t testing.TB, sql, want string) {
	t.Helper()
	got, err := c.Query(sql)
	Check(t, sql, got, err, want)
}

// Short leaves out the middle of a long text.
func Short(s string) string {
	const most = 2000
	if len(s) > most {
		return s[:most/2] + " … " + s[len(s)-most/2:]
	}
	return s
}

// MustLogin ends the test if there is no login.
func MustLogin(t testing.TB, at Place, params ...string) *Raw {
	t.Helper()
	c, err := at.Login(params...)
	Must(t, err)
	t.Cleanup(func() { c.Socket.Close() })
	return c
}

// PatientLogin tries until it is let in, for a test whose short timeouts are about what comes later.
func (l *Lab) PatientLogin() (c *Raw) {
	l.T.Helper()
	Must(l.T, poll.Eventually(func() (ok bool, err error) { c, err = l.Transaction().Login(); return err == nil, nil }))
	l.T.Cleanup(func() { c.Socket.Close() })
	return c
}

// Console opens the console.
func (l *Lab) Console() *Raw {
	l.T.Helper()
	c, err := Dial(l.Pooler.Addr)
	Must(l.T, err)
	if got, err := c.Startup(Version30, "user", "ops", "database", "fencepost"); err != nil || !strings.HasSuffix(got, "Z[I]") {
		l.T.Fatalf("console: %s %v", got, err)
	}
	return c
}

// Command runs a command of the console.
func (l *Lab) Command(sql string) {
	l.T.Helper()
	l.Rows(sql)
}

// Set changes settings of [fencepost] and reloads. A test sets a short timeout this way once its clients are in place, so that the
// timeout cannot hit the preparations on a busy machine.
func (l *Lab) Set(lines ...string) {
	l.T.Helper()
	l.Pooler.Edit(l.T, func(text string) string {
		all := product.Settings{}
		Must(l.T, all.Add(text))
		Must(l.T, all.Add("[fencepost]\n"+strings.Join(lines, "\n")))
		return all.Text()
	})
	l.Command("RELOAD")
}

// Rows runs a command of the console and returns its rows.
func (l *Lab) Rows(sql string) []product.Row {
	l.T.Helper()
	c := &product.Console{Addr: l.Pooler.Addr, User: "ops", Password: "ops"}
	defer c.Close()
	rows, err := c.Run(l.T.Context(), sql)
	Must(l.T, err)
	return rows
}

// Waiting waits until n clients are in queues for a backend.
func (l *Lab) Waiting(n int) {
	l.T.Helper()
	err := poll.Eventually(func() (bool, error) {
		got := 0
		for _, row := range l.Rows("SHOW POOLS") {
			waiting, err := strconv.Atoi(row["cl_waiting"])
			if err != nil {
				return false, err
			}
			got += waiting
		}
		return got == n, nil
	})
	if err != nil {
		l.T.Fatalf("waiting for %d clients to wait: %v", n, err)
	}
}

// MiB is a size in bytes.
const MiB = 1 << 20

// MustServe runs n small queries of a new client, and returns how long each took.
func MustServe(t testing.TB, l *Lab, n int) []time.Duration {
	t.Helper()
	c := l.PatientLogin()
	defer c.Terminate()
	took := make([]time.Duration, n)
	for i := range took {
		began := time.Now()
		c.Asks(t, "SELECT 'quick'", "quick")
		took[i] = time.Since(began)
	}
	return took
}
