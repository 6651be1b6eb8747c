package sessions

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// newPlansLab returns a lab with one server connection. Its function first_row() returns 1 after an index scan, and 1000 otherwise.
func newPlansLab(t *testing.T, version string) *Lab {
	l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0", `catalog_interval = "1h"`)
	l.SQL("CREATE SCHEMA own", "ALTER DATABASE "+l.DB+" SET search_path = own, public", "GRANT ALL ON SCHEMA own TO PUBLIC",
		"ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC",
		"CREATE TABLE public.orders AS SELECT 'old' AS age",
		"CREATE FUNCTION public.age() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT age FROM orders); END'",
		"CREATE TABLE public.numbers (n int PRIMARY KEY) WITH (autovacuum_enabled = off)",
		"INSERT INTO public.numbers SELECT generate_series(1000, 1, -1)", "ANALYZE public.numbers",
		"CREATE FUNCTION public.first_row() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM numbers WHERE n > 0 LIMIT 1); END'",
		"CREATE FUNCTION public.runs(sql text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; END'")
	return l
}

// leavesPlans sends a request until the connection keeps its plans. A session check after earlier DDL would discard them, and hide a fault.
func leavesPlans(t *testing.T, l *Lab, c *Raw, request ...pgproto3.FrontendMessage) {
	t.Helper()
	l.KnowsCatalog(c)
	other := MustLogin(t, l.Transaction())
	defer other.Terminate()
	Await(t, "the request runs without a session check", func() bool {
		const checks = "pool_session_inspections_total"
		before := l.Measured(checks)
		for range 2 {
			other.Does(t, "SELECT 1")
			_, err := c.Exchange(1, request...)
			Must(t, err)
		}
		return l.Measured(checks) == before
	})
}

func TestFunctionIsPlannedUnderTheClientsSettings(t *testing.T) {
	t.Parallel()
	const call, set = "SELECT first_row()", "SET LOCAL enable_seqscan = off"
	simple := func(sql string) []pgproto3.FrontendMessage { return Script(Query(sql)) }
	extended := func(sql string) []pgproto3.FrontendMessage { return Script(Run(sql), Sync) }
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newPlansLab(t, version)
			for name, requests := range map[string][][]pgproto3.FrontendMessage{
				"SET":        {simple("SET enable_seqscan = off"), simple(call)},
				"pinned":     {simple("PREPARE p AS SELECT"), simple("SET enable_seqscan = off"), simple(call), simple("DEALLOCATE p")},
				"one text":   {simple(set + ";" + call)},
				"later":      {simple("BEGIN"), simple("SELECT 1"), simple(set), simple(call), simple("COMMIT")},
				"extended":   {extended("BEGIN"), extended("SELECT 1"), extended(set), extended(call), extended("COMMIT")},
				"set_config": {Script(Run("SELECT set_config($1, $2, true)", "enable_seqscan", "off"), Run(call), Sync)},
			} {
				t.Run(name, func(t *testing.T) {
					plain, direct, through := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
					leavesPlans(t, l, plain, Query(call))
					for _, request := range requests {
						answersAlike(t, direct, through, request...)
					}
					plain.Asks(t, call, "1000")
				})
			}
		})
	}
}

func TestNewClientsFunctionFindsNewTable(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newPlansLab(t, version)
			earlier := MustLogin(t, l.Transaction())
			leavesPlans(t, l, earlier, Query("SELECT public.age()"))
			l.SQL("CREATE TABLE own.orders AS SELECT 'new' AS age")
			answersAlike(t, MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), Query("SELECT public.age()"))
		})
	}
}

func TestFunctionFindsTableOfItsOwnTransaction(t *testing.T) {
	t.Parallel()
	const call, fill = "SELECT public.age()", "INSERT INTO orders VALUES ('new')"
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newPlansLab(t, version)
			for _, requests := range [][]string{
				{"BEGIN", "CREATE TABLE own.orders (age text)", fill, call, "ROLLBACK"},
				{"BEGIN; CREATE TABLE own.orders (age text);" + fill + ";" + call + "; ROLLBACK"},
				{"BEGIN", "CREATE TEMP TABLE orders (age text)", fill, call, "ROLLBACK"},
			} {
				other, direct, through := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
				through.Does(t, "CREATE TEMP TABLE first ()", "DROP TABLE first") // The server plans again by itself only for the first one.
				leavesPlans(t, l, other, Query(call))
				for _, c := range []*Raw{through, direct} { // One after the other, because both create the same table.
					var answers string
					for _, sql := range requests {
						answer, err := c.Exchange(1, Query(sql))
						Must(t, err)
						answers += answer
					}
					Mentions(t, requests[0]+" and what follows", answers, "D[new]")
				}
				other.Asks(t, call, "old")
			}
		})
	}
}

// The client was connected before the DDL, and changes its path in a way that Fencepost cannot follow.
func TestHiddenChangeOfPathFindsNewTable(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			for _, ddl := range []string{"CREATE TABLE own.orders AS SELECT 'new' AS age", "ALTER TABLE own.spare RENAME TO orders"} {
				l := newPlansLab(t, version)
				owner := MustLogin(t, l.Session())
				owner.Does(t, "CREATE TABLE own.spare AS SELECT 'new' AS age")
				direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
				for _, c := range []*Raw{direct, through} {
					c.Does(t, "SET search_path = public")
					c.Asks(t, "SELECT public.age()", "old")
				}
				leavesPlans(t, l, other, Query("SELECT public.age()"))

				owner.Does(t, ddl)
				for sql := range strings.SplitSeq("BEGIN;SELECT runs('SET LOCAL search_' || 'path = own, public');SELECT public.age();COMMIT", ";") {
					answersAlike(t, direct, through, Query(sql))
				}
			}
		})
	}
}
