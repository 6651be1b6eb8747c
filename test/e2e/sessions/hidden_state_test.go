package sessions

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// newSharedConnection has two clients in a pool of one connection, so a client that is pinned makes the other one fail.
func newSharedConnection(t *testing.T, version string, schema ...string) (l *Lab, a, b *Raw) {
	l = NewLab(t, version, "default_pool_size = 1", `catalog_interval = "1h"`, `lastval_wait = "0s"`)
	l.SQL(schema...)
	a, b = MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(a)
	return l, a, b
}

func TestSpellingsOfCalls(t *testing.T) {
	t.Parallel()
	l, a, b := newSharedConnection(t, "", "CREATE TABLE t AS SELECT 1 AS setseed, 2 AS currval, 3 AS pg_advisory_lock, 4 AS pg_backup_start, 5 AS put",
		"GRANT ALL ON t TO PUBLIC", "CREATE FUNCTION put(k text) RETURNS text LANGUAGE sql AS $$SELECT set_config(k, '', false)$$")

	a.Does(t, "SELECT '' OPERATOR(pg_catalog.||) set_config('app.tenant', '1', false)")
	b.Asks(t, ShowTenant, ".")
	a.Asks(t, ShowTenant, "1.")

	seeded := l.Value("SELECT random()::text FROM setseed(0.5)")
	a.Does(t, "SELECT x.setseed FROM abs(0.5) x")
	b.Asks(t, "SELECT random() = "+seeded, "f")

	for _, lock := range []string{"(42).pg_advisory_lock", "x.pg_advisory_lock FROM abs(42) x", "TREAT(42 AS pg_advisory_lock)"} {
		owner := MustLogin(t, l.Transaction())
		owner.Does(t, "SELECT "+lock)
		owner.Terminate()
		b.Asks(t, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()", "0")
	}

	for _, noCall := range []string{"t.setseed, (t).setseed, t.currval, t.pg_advisory_lock, t.pg_backup_start, t.put FROM t",
		"1 FROM t setseed(a), t set_config(a, b, c), t put(a)"} {
		a.Does(t, "SELECT "+noCall)
		b.Asks(t, "SELECT 1", "1")
	}
}

const noonFunction = `CREATE FUNCTION noon() RETURNS text STABLE LANGUAGE plpgsql AS $$
	BEGIN RETURN to_char('2030-01-01 12:00'::timestamptz AT TIME ZONE 'UTC', 'HH24'); END$$`

func TestLiteralsFollowTheTimeZone(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "", noonFunction)
	a.Does(t, "SET TimeZone = 'UTC'")
	b.Does(t, "SET TimeZone = 'Asia/Tokyo'")
	for range 2 {
		a.Asks(t, "SELECT noon()", "12")
		b.Asks(t, "SELECT noon()", "03")
	}

	b.Does(t, "SET TimeZone = 'UTC'")
	a.Asks(t, "SELECT noon()", "12")
	for _, begin := range [][]string{{"BEGIN; SET LOCAL TimeZone = 'Asia/Tokyo'"}, {"BEGIN", "SELECT 1", "SET LOCAL TimeZone = 'Asia/Tokyo'"}} {
		b.Does(t, begin...)
		b.Asks(t, "SELECT noon()", "03")
		b.Does(t, "COMMIT")
		a.Asks(t, "SELECT noon()", "12")
	}
}

func TestSetClauseDoesNotStayInACalleesPlan(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "", noonFunction,
		"CREATE FUNCTION noon_in_tokyo() RETURNS text SET TimeZone = 'Asia/Tokyo' LANGUAGE sql AS 'SELECT noon()'")
	a.Does(t, "SET TimeZone = 'UTC'")
	b.Does(t, "SET TimeZone = 'UTC'")
	a.Asks(t, "SELECT noon_in_tokyo()", "03")
	b.Asks(t, "SELECT noon()", "12")
}

func TestPipelineAfterAResetInAFunction(t *testing.T) {
	t.Parallel()
	l, _, _ := newSharedConnection(t, "", "CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'RESET work_mem'")
	c := MustLogin(t, l.Transaction(), "work_mem", "2MB")
	c.Does(t, "SELECT 1") // The connection has the client's settings after this, so nothing else holds up the pipeline.
	got, err := c.Exchange(2, Query("SELECT FROM f()"), Query("SHOW work_mem"))
	Check(t, "the pipeline", got, err, "T D[] C[SELECT 1] Z[I] T D[2MB] C[SHOW] Z[I]")
	c.Does(t, "CREATE TEMP TABLE pins ()", "SELECT f()")
	c.Asks(t, "SHOW work_mem", "2MB")
}

func TestSetLocalAfterAResetInAFunction(t *testing.T) {
	t.Parallel()
	l, _, _ := newSharedConnection(t, "", "CREATE FUNCTION resets() RETURNS void LANGUAGE sql AS 'RESET work_mem'",
		"CREATE FUNCTION everything() RETURNS void LANGUAGE sql AS 'RESET ALL'",
		"CREATE FUNCTION sets() RETURNS void LANGUAGE sql AS 'SET work_mem = 4096'")
	const local = "SET LOCAL work_mem = '1MB'"
	for _, c := range []struct{ first, then, after string }{
		{"SELECT resets()", local, "2MB"},
		{"SELECT everything()", "SELECT set_config('work_mem', '1MB', true)", "2MB"},
		{"DO 'BEGIN RESET work_mem; END'", local, "2MB"},
		{"SET work_mem = '7MB'", "SELECT resets(); " + local, "2MB"},
		{"SELECT sets()", local, "4MB"},
		{"SELECT resets()", "SET work_mem = '4MB'; " + local, "4MB"},
	} {
		client := MustLogin(t, l.Transaction(), "work_mem", "2MB")
		client.Does(t, "BEGIN", c.first, c.then, "COMMIT")
		client.Asks(t, "SHOW work_mem", c.after)
	}
}

func TestOrdinaryFunctionsKeepTheirPlans(t *testing.T) {
	t.Parallel()
	// planned() returns the time at which its plan was made. Fencepost does not look for 'now' in an array.
	_, a, b := newSharedConnection(t, "", noonFunction,
		`CREATE FUNCTION planned() RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN '{now}'::timestamptz[]; END$$`,
		`CREATE FUNCTION pure(s text) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT format('%s', length(s))$$`)
	b.Does(t, "SET application_name = 'other'")
	const sql = "SELECT planned() || pure('a') || noon()"
	first, err := a.Query(sql)
	Must(t, err)
	b.Asks(t, sql, first)
	a.Asks(t, sql, first)
}

func TestPlainIndexKeepsTheCatalog(t *testing.T) {
	t.Parallel()
	l, a, _ := newSharedConnection(t, "")
	locker := MustLogin(t, l.Direct(), "user", "postgres")
	// A catalog that is outdated cannot be read again. blockCatalogReads would also block the DROP TABLE, and no login follows.
	locker.Does(t, "BEGIN", "LOCK pg_range")
	a.Does(t, "CREATE TEMP TABLE t (a int)", "CREATE INDEX ON t (a)", "ALTER TABLE t ADD PRIMARY KEY (a)", "DROP TABLE t")
	Same(t, "the catalog is known", l.CatalogIs("known"), true)
}

// A statement that is too long to be read is no RESET, even if the unnamed statement before it was one.
func TestLongStatementReplacesAReset(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	direct := MustLogin(t, l.Direct(), "options", "-c work_mem=2MB")
	through := MustLogin(t, l.Transaction(), "options", "-c work_mem=2MB")
	long := strings.Repeat(" ", 300<<10) + "SELECT current_setting('work_mem')"
	for _, request := range [][]pgproto3.FrontendMessage{
		Script(Query("SET work_mem = '3MB'")),
		Script(Parse("", "RESET work_mem"), Sync),
		Script(Run(long), Sync),
		Script(Parse("", "RESET work_mem"), Run(long), Sync),
		Script(Parse("", "RESET work_mem"), Sync),
		Script(Query(long)),
		Script(Bind("", ""), Execute("", 0), Sync),
		Script(Query("SHOW work_mem")),
	} {
		want, err := direct.Exchange(1, request...)
		Must(t, err)
		through.Says(t, want, request...)
	}
}
