package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

const prepareUnnamed = "prepare_unnamed = true"

// catalogStaysKnown keeps the catalog from expiring during a test, because no Parse is reused without it.
const catalogStaysKnown = `catalog_interval = "1h"`

// unnamedRequest is a request as drivers send a statement with parameters.
func unnamedRequest(sql string, params ...string) []pgproto3.FrontendMessage {
	return script(parse("", sql), bind("", "", params...), describePortal(""), execute("", 0), sync_)
}

// verbatim returns the answers to a request, byte for byte.
func (c *raw) verbatim(t *testing.T, request ...pgproto3.FrontendMessage) string {
	t.Helper()
	must(t, c.send(request...))
	got, _ := readAnswer(t, c)
	return string(got)
}

// parsedAt is when the only server connection has parsed a text under a name; "" if it has none.
func (c *raw) parsedAt(t *testing.T, sql string) string {
	t.Helper()
	at, err := c.query("SELECT coalesce(max(prepare_time)::text, '') FROM pg_prepared_statements WHERE statement = $text$" + sql + "$text$")
	must(t, err)
	return at
}

// warm repeats a request until its Parse has been left out.
func (c *raw) warm(t *testing.T, sql string, params ...string) {
	t.Helper()
	await(t, "a Parse of "+sql+" is reused", func() bool {
		before := c.parsedAt(t, sql)
		c.verbatim(t, unnamedRequest(sql, params...)...)
		return before != "" && c.parsedAt(t, sql) == before
	})
}

// Whatever becomes of a statement's meaning, behind Fencepost's back, a client gets the bytes that the server itself would send.
func TestReusedStatementsAnswerAsTheServer(t *testing.T) {
	t.Parallel()
	const all = "SELECT * FROM t WHERE n = $1"
	for _, version := range versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, version, "default_pool_size = 1", catalogStaysKnown, prepareUnnamed)
			l.sql("CREATE TABLE t AS SELECT 1 AS n", "CREATE SCHEMA s", "CREATE TABLE s.t AS SELECT '1'::text AS n, 2 AS m",
				"GRANT ALL ON t, s.t TO PUBLIC", "GRANT ALL ON SCHEMA s TO PUBLIC")
			direct, c, other := mustLogin(t, l.direct()), mustLogin(t, l.transaction()), mustLogin(t, l.transaction(), "application_name", "other")
			both := func(requests ...[]pgproto3.FrontendMessage) {
				t.Helper()
				for _, request := range requests {
					if got, want := c.verbatim(t, request...), direct.verbatim(t, request...); got != want {
						t.Fatalf("%+v:\n got %q\nwant %q", request[0], got, want)
					}
				}
			}
			q := func(sql string) []pgproto3.FrontendMessage { return script(query(sql)) }
			again := script(bind("", "", "1"), execute("", 0), sync_)
			for i, requests := range [][][]pgproto3.FrontendMessage{
				{unnamedRequest(all, "1"), again},
				{unnamedRequest(all, "x"), again},
				{unnamedRequest(all), unnamedRequest(all, "1", "2")},
				{q("BEGIN"), unnamedRequest(all, "1"), q("COMMIT")},
				{script(run("SELECT 1"), unnamedRequest(all, "1"))},
				{script(run(all, "1"), unnamedRequest(all, "1"))},
				{q("SET search_path = s"), unnamedRequest(all, "1"), unnamedRequest(all, "1"), unnamedRequest(all, "x"), q("RESET search_path")},
			} {
				c.warm(t, all, "1")
				both(requests...)
				c.warm(t, all, "1")
				l.sql(fmt.Sprintf("ALTER TABLE t ADD c%d int", i))
				other.does(t, "SELECT 1") // so that a prelude travels in front
				both(requests...)
			}
			for _, ddl := range []string{"ALTER TABLE t ALTER n TYPE text", "ALTER TABLE t RENAME n TO gone"} {
				c.warm(t, all, "1")
				l.sql(ddl)
				both(unnamedRequest(all, "1"), again)
			}
			for range 4 {
				both(unnamedRequest("SELECT 1 AS "+strings.Repeat("x", 70)), unnamedRequest("SELECT '2020-01-01'::timestamp(7)"), unnamedRequest("SELECT 1/0"), unnamedRequest("SELEC"))
			}

			// A request that follows does not overtake the second attempt.
			c.warm(t, "TABLE s.t")
			l.sql("ALTER TABLE s.t DROP m")
			c.says(t, "1 2 T D[1] C[SELECT 1] Z[I] C[DELETE 1] Z[I]", script(unnamedRequest("TABLE s.t"), query("DELETE FROM s.t"))...)
		})
	}
}

func TestWhichStatementsAreReused(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", "max_prepared_statements = 4", catalogStaysKnown, prepareUnnamed)
	l.sql("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "GRANT ALL ON SCHEMA public TO PUBLIC",
		"CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES (1) RETURNING 1'")
	c := mustLogin(t, l.transaction())
	l.knowsCatalog(c)
	for _, sql := range []string{"INSERT INTO t VALUES (1)", "SELECT f()", "SELECT n FROM t FOR UPDATE", "SELECT 'now'::timestamptz",
		"WITH d AS (DELETE FROM t) SELECT 1"} {
		for range 4 {
			c.verbatim(t, unnamedRequest(sql)...)
		}
	}
	for i := range 50 {
		c.verbatim(t, unnamedRequest(fmt.Sprint("SELECT ", i))...)
	}
	c.asks(t, "SELECT count(*) FROM pg_prepared_statements WHERE statement NOT LIKE '%pg_catalog%'", "0")

	const sql = "SELECT count(*) FROM t"
	for _, event := range []string{"CREATE TABLE u ()", "ALTER TABLE u ADD n int", "GRANT ALL ON u TO PUBLIC", "DROP TABLE u", "SELECT pg_sleep(1)"} {
		c.warm(t, sql)
		before := c.parsedAt(t, sql)
		c.does(t, event)
		l.knowsCatalog(c)
		c.verbatim(t, unnamedRequest(sql)...)
		if c.parsedAt(t, sql) == before {
			t.Errorf("the Parse is still in use after %s", event)
		}
	}
}

// A wait that ends in an error is not repeated.
func TestReusedStatementWaitsOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", catalogStaysKnown, prepareUnnamed)
	l.sql("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC")
	c, locks := mustLogin(t, l.transaction()), mustLogin(t, l.direct())
	c.warm(t, "TABLE t")
	locks.does(t, "BEGIN", "LOCK t")
	must(t, c.send(unnamedRequest("TABLE t")...))
	l.eventually(1, "wait_event = 'relation'")
	must(t, c.cancel(l.pooler.addr))
	must(t, c.expect("E[57014] Z[I]"))
	c.says(t, "E[26000] Z[I]", bind("", ""), execute("", 0), sync_)
	locks.does(t, "ROLLBACK")

	c.does(t, "SET lock_timeout = 50")
	c.warm(t, "TABLE t")
	locks.does(t, "BEGIN", "LOCK t")
	began := time.Now()
	c.says(t, "E[55P03] Z[I]", unnamedRequest("TABLE t")...)
	notBefore(t, "lock_timeout", began, 50*time.Millisecond)
}
