package statements

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// verbatim returns the answers to a request, byte for byte.
func verbatim(c *Raw, t *testing.T, request ...pgproto3.FrontendMessage) string {
	t.Helper()
	Must(t, c.Send(request...))
	got, _ := ReadAnswer(t, c)
	return string(got)
}

// parsedAt is when the only server connection has parsed a text under a name; "" if it has none.
func parsedAt(c *Raw, t *testing.T, sql string) string {
	t.Helper()
	at, err := c.Query("SELECT coalesce(max(prepare_time)::text, '') FROM " + sharedStatements + " WHERE statement = $text$" + sql + "$text$")
	Must(t, err)
	return at
}

// warm repeats a request until its Parse has been left out.
func warm(c *Raw, t *testing.T, sql string, params ...string) {
	t.Helper()
	Await(t, "a Parse of "+sql+" is reused", func() bool {
		before := parsedAt(c, t, sql)
		verbatim(c, t, UnnamedRequest(sql, params...)...)
		return before != "" && parsedAt(c, t, sql) == before
	})
}

// Whatever becomes of a statement's meaning, behind Fencepost's back, a client gets the bytes that the server itself would send.
func TestReusedStatementsAnswerAsTheServer(t *testing.T) {
	t.Parallel()
	const all = "SELECT * FROM t WHERE n = $1"
	for _, version := range Versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, version, "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
			l.SQL("CREATE TABLE t AS SELECT 1 AS n", "CREATE SCHEMA s", "CREATE TABLE s.t AS SELECT '1'::text AS n, 2 AS m",
				"GRANT ALL ON t, s.t TO PUBLIC", "GRANT ALL ON SCHEMA s TO PUBLIC")
			direct, c, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction(), "application_name", "other")
			both := func(requests ...[]pgproto3.FrontendMessage) {
				t.Helper()
				for _, request := range requests {
					if got, want := verbatim(c, t, request...), verbatim(direct, t, request...); got != want {
						t.Fatalf("%+v:\n got %q\nwant %q", request[0], got, want)
					}
				}
			}
			q := func(sql string) []pgproto3.FrontendMessage { return Script(Query(sql)) }
			again := Script(Bind("", "", "1"), Execute("", 0), Sync)
			for i, requests := range [][][]pgproto3.FrontendMessage{
				{UnnamedRequest(all, "1"), again},
				{UnnamedRequest(all, "x"), again},
				{UnnamedRequest(all), UnnamedRequest(all, "1", "2")},
				{q("BEGIN"), UnnamedRequest(all, "1"), q("COMMIT")},
				{Script(Run("SELECT 1"), UnnamedRequest(all, "1"))},
				{Script(Run(all, "1"), UnnamedRequest(all, "1"))},
				{q("SET search_path = s"), UnnamedRequest(all, "1"), UnnamedRequest(all, "1"), UnnamedRequest(all, "x"), q("RESET search_path")},
			} {
				warm(c, t, all, "1")
				both(requests...)
				warm(c, t, all, "1")
				l.SQL(fmt.Sprintf("ALTER TABLE t ADD c%d int", i))
				other.Does(t, "SELECT 1") // so that a prelude travels in front
				both(requests...)
			}
			for _, ddl := range []string{"ALTER TABLE t ALTER n TYPE text", "ALTER TABLE t RENAME n TO gone"} {
				warm(c, t, all, "1")
				l.SQL(ddl)
				both(UnnamedRequest(all, "1"), again)
			}
			for range 4 {
				both(UnnamedRequest("SELECT 1 AS "+strings.Repeat("x", 70)), UnnamedRequest("SELECT '2020-01-01'::timestamp(7)"), UnnamedRequest("SELECT 1/0"), UnnamedRequest("SELEC"))
			}

			// A request that follows does not overtake the second attempt.
			warm(c, t, "TABLE s.t")
			l.SQL("ALTER TABLE s.t DROP m")
			c.Says(t, "1 2 T D[1] C[SELECT 1] Z[I] C[DELETE 1] Z[I]", Script(UnnamedRequest("TABLE s.t"), Query("DELETE FROM s.t"))...)
		})
	}
}

func TestWhichStatementsAreReused(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", "max_prepared_statements = 4", CatalogStaysKnown, PrepareUnnamed)
	l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "GRANT ALL ON SCHEMA public TO PUBLIC",
		"CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES (1) RETURNING 1'")
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	for _, sql := range []string{"INSERT INTO t VALUES (1)", "SELECT f()", "SELECT n FROM t FOR UPDATE", "SELECT 'now'::timestamptz",
		"WITH d AS (DELETE FROM t) SELECT 1"} {
		for range 4 {
			verbatim(c, t, UnnamedRequest(sql)...)
		}
	}
	for i := range 50 {
		verbatim(c, t, UnnamedRequest(fmt.Sprint("SELECT ", i))...)
	}
	c.Asks(t, "SELECT count(*) FROM "+sharedStatements+" WHERE statement NOT LIKE '%pg_catalog%'", "0")

	const sql = "SELECT count(*) FROM t"
	for _, event := range []string{"CREATE TABLE u ()", "ALTER TABLE u ADD n int", "GRANT ALL ON u TO PUBLIC", "DROP TABLE u", "SELECT pg_sleep(1)"} {
		warm(c, t, sql)
		before := parsedAt(c, t, sql)
		c.Does(t, event)
		l.KnowsCatalog(c)
		verbatim(c, t, UnnamedRequest(sql)...)
		if parsedAt(c, t, sql) == before {
			t.Errorf("the Parse is still in use after %s", event)
		}
	}
}

// A wait that ends in an error is not repeated.
func TestReusedStatementWaitsOnce(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
	l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC")
	c, locks := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
	warm(c, t, "TABLE t")
	locks.Does(t, "BEGIN", "LOCK t")
	Must(t, c.Send(UnnamedRequest("TABLE t")...))
	l.Eventually(1, "wait_event = 'relation'")
	Must(t, c.Cancel(l.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	c.Says(t, "E[26000] Z[I]", Bind("", ""), Execute("", 0), Sync)
	locks.Does(t, "ROLLBACK")

	c.Does(t, "SET lock_timeout = 50")
	warm(c, t, "TABLE t")
	locks.Does(t, "BEGIN", "LOCK t")
	began := time.Now()
	c.Says(t, "E[55P03] Z[I]", UnnamedRequest("TABLE t")...)
	NotBefore(t, "lock_timeout", began, 50*time.Millisecond)
}
