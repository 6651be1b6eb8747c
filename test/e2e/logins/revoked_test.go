package logins

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// psqlAs returns what psql says when it logs in: the user's name, or the server's error.
func psqlAs(t *testing.T, at Place, user, password string) string {
	t.Helper()
	out, _ := at.Command(t, []string{"PGUSER=" + user, "PGPASSWORD=" + password}, "psql", "-XwAtc", "SELECT current_user")
	if _, refusal, isRefused := strings.Cut(out, "FATAL: "); isRefused {
		out, _, _ = strings.Cut(refusal, "\n")
	}
	return strings.TrimSpace(out)
}

// putRulesFirst puts lines in front of the server's pg_hba.conf. The server reads them soon afterwards.
func putRulesFirst(t *testing.T, g *Group, lines string) (undo func()) {
	path := filepath.Join(g.Node.DataDir, "pg_hba.conf")
	write := func(text string) {
		Must(t, os.WriteFile(path, []byte(text), 0o600))
		g.SQL("SELECT pg_reload_conf()")
	}
	before := File(t, path)
	write(lines + "\n" + before)
	return func() { write(before) }
}

func TestRevokedAccessRefusesNewClientsOnly(t *testing.T) {
	t.Parallel()
	users := []string{"changed", "expired", "rejected", "by_verifier"}
	g := StartGroup(t, Front{Lines: []string{`auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", scramExcept(t, "ops"))}})
	for _, user := range append(users, "limited") {
		g.SQL(fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD 'old' IN ROLE %s", user, SCRAMUsers))
		secret := "old"
		if user == "by_verifier" {
			secret = g.Value("SELECT rolpassword FROM pg_authid WHERE rolname = 'by_verifier'")
		}
		g.Settings.Sections += fmt.Sprintf("[users.%s]\npassword = %q\n", user, secret)
	}
	g.Settings.Sections += "[databases.postgres]\nshard = \"main\"\n"
	g.Pooler = StartPooler(t, g.Settings)
	otherDatabase := Place{Addr: g.Pooler.Addr, Database: "postgres"}
	Same(t, "the other database", psqlAs(t, otherDatabase, "rejected", "old"), "rejected")
	connected := map[string]*pgconn.PgConn{}
	for _, user := range append(users, "limited") {
		Same(t, "in session mode", psqlAs(t, g.Session(), user, "old"), user)
		conn, err := Connect(t.Context(), g.Transaction(), user, "old")
		Must(t, err)
		defer conn.Close(t.Context())
		connected[user] = conn
	}
	verifier := g.Value("SELECT rolpassword FROM pg_authid WHERE rolname = 'by_verifier'")

	g.SQL("ALTER ROLE changed PASSWORD 'new'", "ALTER ROLE by_verifier PASSWORD 'new'", "ALTER ROLE expired VALID UNTIL '2020-01-01'",
		"ALTER ROLE limited CONNECTION LIMIT 1")
	undoRule := putRulesFirst(t, g, "host e2e rejected all reject")
	for _, user := range users {
		Await(t, "the server refuses "+user, func() bool { return psqlAs(t, g.Direct(), user, "old") != user })
		want := psqlAs(t, g.Direct(), user, "old")
		if user == "by_verifier" { // Fencepost cannot even try the password.
			want = `the server has a different SCRAM verifier for user "by_verifier" from the one that clients log in with`
		}
		for _, at := range []Place{g.Transaction(), g.Session()} {
			Await(t, "Fencepost refuses "+user, func() bool { return psqlAs(t, at, user, "old") != user })
			Same(t, "the error", psqlAs(t, at, user, "old"), want)
		}
	}
	for range 2 { // The first client causes a check, and need not wait for it.
		Same(t, "a role that has used up its connections", psqlAs(t, g.Transaction(), "limited", "old"), "limited")
		Await(t, "the check", func() bool { return strings.Contains(g.Node.Log(), `too many connections for role "limited"`) })
	}
	Same(t, "a database that the rule does not name", psqlAs(t, otherDatabase, "rejected", "old"), "rejected")
	for user, conn := range connected {
		Should(t, conn.Exec(t.Context(), "SELECT 1").Close(), "the connected client of", user)
	}

	// A pool without connections could still answer a login from what it remembers.
	g.SQL("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'expired'")
	Await(t, "the pool is refused", func() bool {
		return strings.Contains(fmt.Sprint(connected["expired"].Exec(t.Context(), "SELECT 1").Close()), "28P01")
	})
	_, err := Connect(t.Context(), g.Transaction(), "expired", "old")
	Mentions(t, "a login to the empty pool", fmt.Sprint(err), "28P01")

	// The pools fill the limit of this role, so the server answers its check with 53300.
	g.SQL("ALTER ROLE changed PASSWORD 'old' CONNECTION LIMIT 1", "ALTER ROLE by_verifier PASSWORD '"+verifier+"'",
		"ALTER ROLE expired VALID UNTIL 'infinity'")
	undoRule()
	for _, user := range users {
		Await(t, "Fencepost admits "+user, func() bool { return psqlAs(t, g.Transaction(), user, "old") == user })
	}
}

// scramExcept writes an HBA file that asks everybody for a password except the test's own user of the console.
func scramExcept(t *testing.T, admin string) (path string) {
	path = filepath.Join(t.TempDir(), "hba")
	Must(t, os.WriteFile(path, []byte("host all "+admin+" all trust\nhost all all all scram-sha-256\n"), 0o600))
	return path
}

// The first client of an idle pool is refused too, however Fencepost was started. A connected client goes on writing, although the monitor
// has the same user.
func TestTimedRevokedPasswordStopsWithin15Seconds(t *testing.T) {
	g := StartGroup(t, Front{})
	connected := map[Place]*pgconn.PgConn{}
	for _, way := range WaysIn {
		at := Place{Name: string(way), Addr: way.Start(t, g.Node.Addr()).Addr, Database: "e2e"}
		conn, err := Connect(t.Context(), at, AppUser, AppPassword)
		Must(t, err)
		defer conn.Close(t.Context())
		connected[at] = conn
	}
	g.SQL("ALTER ROLE " + AppUser + " PASSWORD 'new'")
	want := psqlAs(t, g.Direct(), AppUser, AppPassword)
	Must(t, poll.For(t.Context(), 15*time.Second))
	for at, conn := range connected {
		began := time.Now()
		Same(t, at.Name, psqlAs(t, at, AppUser, AppPassword), want)
		AtMost(t, "the refusal", time.Since(began), 3*time.Second)
		Should(t, conn.Exec(t.Context(), "DELETE FROM written").Close(), "the connected client of", at.Name)
	}
}

func TestTimedLoginChecksOf500Pools(t *testing.T) {
	const pools, window = 500, 20 * time.Second
	g := StartGroup(t, Front{Lines: []string{"default_pool_size = 1"}, Conf: map[string]string{"max_connections": "600", "log_connections": "on"}})
	g.SQL(fmt.Sprintf("DO $$BEGIN FOR i IN 0..%d LOOP EXECUTE format('CREATE ROLE user_%%s LOGIN', i); END LOOP; END$$", pools))
	g.Pooler = StartPooler(t, g.Settings)
	var clients, slowest atomic.Int64
	visitAll := func(ctx context.Context) {
		for i := range pools {
			began := time.Now()
			_, err := whoIs(context.WithoutCancel(ctx), g.Transaction(), fmt.Sprint("user_", i), "")
			Should(t, err)
			clients.Add(1)
			slowest.Store(max(slowest.Load(), int64(time.Since(began))))
		}
	}
	visitAll(t.Context())
	stop := poll.Start(0, time.Millisecond, visitAll)
	defer stop()
	checks := func() int { return strings.Count(g.Node.Log(), "application_name=fencepost login check") }
	Await(t, "the first check", func() bool { return checks() > 0 })

	logins := func() int { return strings.Count(g.Node.Log(), "connection authorized: user=user_") }
	began, before := time.Now(), logins()
	Must(t, poll.For(t.Context(), window))
	more := logins() - before
	t.Logf("%d clients, the slowest in %s; %d more server logins in %s", clients.Load(), time.Duration(slowest.Load()), more, window)
	if most := int(time.Since(began).Seconds()) + 1; more > most || more < most/2 {
		t.Errorf("%d more server logins, want about %d and no more", more, most)
	}
	AtMost(t, "the slowest client", time.Duration(slowest.Load()), 4*time.Second)
}
