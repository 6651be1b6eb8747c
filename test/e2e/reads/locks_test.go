package reads

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

func createLockingCode(g *Group) {
	g.SQL("CREATE FUNCTION for_transaction() RETURNS bool LANGUAGE sql AS 'SELECT pg_try_advisory_xact_lock(1)'",
		"CREATE FUNCTION for_session() RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN pg_try_advisory_lock(1); END'",
		"CREATE FUNCTION nested(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT for_transaction()'",
		"CREATE OPERATOR !!! (FUNCTION = nested, RIGHTARG = int)",
		"CREATE VIEW locking AS SELECT pg_try_advisory_xact_lock_shared(1)",
		"CREATE TABLE guarded AS SELECT 1 AS n", "ALTER TABLE guarded ENABLE ROW LEVEL SECURITY",
		"CREATE POLICY locks ON guarded USING (pg_try_advisory_xact_lock(n))", "GRANT SELECT ON locking, guarded TO PUBLIC",
		"CREATE FUNCTION run(sql text, OUT got bool) LANGUAGE plpgsql AS 'BEGIN EXECUTE sql INTO got; END'")
}

// Another client holds lock 1 on the primary, so each attempt must return false or fail.
func TestNoAdvisoryLockOnAStandby(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, createLockingCode)
	MustLogin(t, g.Direct()).Does(t, "SELECT pg_advisory_lock(1)")
	for mode, begin := range map[string]string{"fresh": beginReport, "lagging": "BEGIN READ ONLY"} {
		for name, test := range map[string]func(*testing.T, *readers, *Raw, string){
			"first": locksOfAFirstStatement, "later": locksOfALaterStatement, "unseen": locksThatNoCatalogShows, "none": codeWithoutLocks,
		} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				test(t, g, g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode), begin)
			})
		}
	}
}

// Without the privilege to list locks, only those that the catalog shows are refused.
func TestStandbyHidesItsLocks(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, createLockingCode, func(g *Group) { g.SQL("REVOKE EXECUTE ON FUNCTION pg_lock_status FROM PUBLIC") })
	c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads=lagging")
	codeWithoutLocks(t, g, c, "BEGIN READ ONLY")
	locksOfALaterStatement(t, g, c, "BEGIN READ ONLY")
}

var knownLocks = []string{
	"SELECT for_transaction()", "SELECT for_session()", "SELECT nested(1)", "SELECT !!! 1", "TABLE locking", "SELECT EXISTS (TABLE guarded)",
	"SELECT pg_try_advisory_lock(1)", `SELECT U&"pg_try_ad\0076isory_xact_lock"(1)`, "SELECT (1::int8).pg_try_advisory_xact_lock",
}

func locksOfAFirstStatement(t *testing.T, _ *readers, c *Raw, begin string) {
	for _, sql := range knownLocks {
		c.Asks(t, sql, "f")
		c.Says(t, "C[BEGIN] T D[f] C[SELECT 1] C[COMMIT] Z[I]", Query(begin+";"+sql+";COMMIT"))
		c.Does(t, begin)
		c.Asks(t, sql, "f")
		c.Does(t, "COMMIT", begin)
		c.Says(t, "1 t T Z[T]", Parse("", sql), DescribeStatement(""), Sync)
		c.Says(t, "2 D[f] C[SELECT 1] Z[T]", Script(RunNamed(""), Sync)...)
		c.Does(t, "COMMIT")
	}
	c.Asks(t, begin+"; SELECT run('TABLE locking'); COMMIT", "f")
}

func locksOfALaterStatement(t *testing.T, g *readers, c *Raw, begin string) {
	const tryTransactionLock = 3091 // the OID of pg_try_advisory_xact_lock(bigint)
	g.onStandbyAfter(t, c, begin)
	c.Does(t, "SAVEPOINT a")
	for _, sql := range append([]string{"DO 'BEGIN PERFORM pg_advisory_xact_lock(1); END'", "COPY (TABLE locking) TO STDOUT"}, knownLocks...) {
		c.Says(t, "E[0A000] Z[E]", Query(sql))
		c.Does(t, "ROLLBACK TO a")
		c.Says(t, "1 E[0A000] Z[E]", Script(Run(sql), Sync)...)
		c.Does(t, "ROLLBACK TO a")
	}
	c.Says(t, "E[0A000] EOF", &pgproto3.FunctionCall{Function: tryTransactionLock, Arguments: [][]byte{[]byte("1")}})
}

func locksThatNoCatalogShows(t *testing.T, g *readers, c *Raw, begin string) {
	g.SQL("CREATE OR REPLACE VIEW newer AS TABLE locking", "GRANT SELECT ON newer TO PUBLIC")
	Must(t, g.Cluster.CatchUp(t.Context()))
	for _, statements := range [][2]string{
		{"SELECT 1", "SELECT run('TABLE locking')"}, {"SELECT 1", "SELECT run('SELECT for_session()')"}, {"SELECT 1", "TABLE newer"},
		{"SELECT 1", "SELECT (n).nested FROM counter"},
		{"DECLARE c CURSOR FOR SELECT run('TABLE locking')", "FETCH c"},
	} {
		g.onStandbyAfter(t, c, begin)
		c.Does(t, statements[0])
		got, err := c.Exchange(2, Query(statements[1]), Query("COMMIT"))
		Must(t, err)
		if !strings.HasSuffix(got, "E[0A000] Z[E] C[ROLLBACK] Z[I]") {
			t.Fatalf("%s: got %s", statements[1], got)
		}
		Same(t, "a lock is left", g.Holds(g.Nodes[1], "EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory')"), false)
	}
	c.Asks(t, "SELECT 1", "1")
}

// The check for locks leaves the client's unnamed statement and portal alone.
func codeWithoutLocks(t *testing.T, g *readers, c *Raw, begin string) {
	g.onStandbyAfter(t, c, begin)
	c.Says(t, "1 2 D[t] s Z[T]", Parse("", "SELECT run('SELECT pg_is_in_recovery()') FROM generate_series(1, 2)"), Bind("", ""), Execute("", 1), Sync)
	c.Says(t, "D[t] C[SELECT 1] Z[T]", Execute("", 0), Sync)
	c.Says(t, "2 D[t] D[t] C[SELECT 2] Z[T] C[COMMIT] Z[I]", Script(RunNamed(""), Sync, Query("COMMIT"))...)

	g.onStandbyAfter(t, c, begin)
	c.Asks(t, "SELECT j.nested FROM (SELECT 7 AS nested) j", "7") // A column may have the name of a function that locks.
	c.Does(t, "COMMIT")
}
