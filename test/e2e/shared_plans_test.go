package e2e

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// The first row shows the plan: a sequential scan finds 5000, and an index scan finds 1.
const firstRowByPlan = "SELECT n FROM descending WHERE n = ANY ('{1,5000}') LIMIT 1"

func TestClientsDoNotGetEachOthersPlans(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", catalogStaysKnown, prepareUnnamed)
	l.sql("CREATE TABLE descending AS SELECT generate_series(5000, 1, -1) AS n", "CREATE INDEX ON descending (n)", "ANALYZE descending",
		"ALTER TABLE descending SET (autovacuum_enabled = off)", "GRANT ALL ON descending TO PUBLIC",
		"ALTER DATABASE "+l.db+" SET enable_bitmapscan = off")
	usual := mustLogin(t, l.transaction())
	l.knowsCatalog(usual)
	finds := func(t *testing.T, c *raw, row string, request []pgproto3.FrontendMessage) {
		t.Helper()
		got, err := c.exchange(1, request...)
		must(t, err)
		if !strings.Contains(got, "D["+row+"]") {
			t.Errorf("got %s, want the row %s", got, row)
		}
	}

	t.Run("unnamed", func(t *testing.T) {
		exact := mustLogin(t, l.transaction(), "enable_indexscan", "off")
		for range 4 {
			finds(t, usual, "1", unnamedRequest(firstRowByPlan))
			finds(t, exact, "5000", unnamedRequest(firstRowByPlan))
		}
	})

	prepare := script(parse("s", firstRowByPlan), sync_)
	named := script(bind("", "s"), execute("", 0), sync_)
	usual.verbatim(t, prepare...)
	for name, change := range map[string][]pgproto3.FrontendMessage{
		"SET":        script(query("SET enable_indexscan = off")),
		"SET LOCAL":  script(query("SET LOCAL enable_indexscan = off")),
		"set_config": unnamedRequest("SELECT set_config($1, 'off', true)", "Enable_IndexScan"),
	} {
		t.Run("named, "+name, func(t *testing.T) {
			exact := mustLogin(t, l.transaction())
			exact.verbatim(t, prepare...)
			for range 2 {
				exact.does(t, "BEGIN")
				exact.verbatim(t, change...)
				finds(t, exact, "5000", named)
				exact.does(t, "COMMIT")
				finds(t, usual, "1", named)
			}
			if name == "SET" {
				finds(t, exact, "5000", named)
			}
		})
	}
}

// The server locks every partition to build a generic plan, and only those that the parameters select to build a custom plan.
func TestReusedStatementsLockNoOtherPartition(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "18") {
		for _, isolation := range []string{"auto", "text"} {
			t.Run(version+", "+isolation, func(t *testing.T) {
				t.Parallel()
				l := newLab(t, version, "default_pool_size = 1", catalogStaysKnown, prepareUnnamed, `session_isolation = "`+isolation+`"`)
				l.sql("CREATE TABLE p (n int) PARTITION BY LIST (n)", "CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
					"CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2)", "CREATE VIEW v AS TABLE p",
					"CREATE TABLE parent (n int)", "CREATE TABLE child (CHECK (n = 2)) INHERITS (parent)", "CREATE INDEX ON child (n)",
					"GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC")
				direct, maintenance := mustLogin(t, l.direct(), "lock_timeout", "200"), mustLogin(t, l.direct())
				c := mustLogin(t, l.transaction(), "lock_timeout", "200")
				for _, relation := range []string{"p", "v", "parent"} {
					sql := "SELECT n FROM " + relation + " WHERE n = $1"
					c.warm(t, sql, "1")
					maintenance.does(t, "BEGIN", "LOCK p2")
					want := direct.verbatim(t, unnamedRequest(sql, "1")...)
					for range 12 {
						same(t, sql, c.verbatim(t, unnamedRequest(sql, "1")...), want)
						// Only PostgreSQL 14 and newer have this column.
						c.asks(t, "SELECT count(*) FROM pg_prepared_statements s WHERE statement LIKE 'SELECT n %' AND to_jsonb(s)->>'generic_plans' <> '0'", "0")
					}
					maintenance.does(t, "ROLLBACK")
				}
			})
		}
	}
}

func TestGenericPlansEndWithAnExtensionsIndexType(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1", catalogStaysKnown, prepareUnnamed)
	l.sql("GRANT ALL ON SCHEMA public TO PUBLIC")
	c := mustLogin(t, l.transaction())
	getsGenericPlan := func(sql string) bool {
		c.verbatim(t, unnamedRequest(sql, "1")...)
		plans, err := c.query("SELECT coalesce(sum(generic_plans), 0) FROM pg_prepared_statements WHERE statement = '" + sql + "'")
		must(t, err)
		return plans != "0"
	}
	await(t, "a generic plan", func() bool { return getsGenericPlan("SELECT $1::int") })

	l.sql("CREATE EXTENSION bloom")
	c.does(t, "CREATE TABLE outdates_the_catalog (n serial)")
	c.warm(t, "SELECT $1::bigint", "1")
	for range 12 {
		same(t, "a generic plan", getsGenericPlan("SELECT $1::bigint"), false)
	}
}

func TestLogSaysWherePrepareUnnamedHasNoEffect(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", prepareUnnamed)
	l.sql("CREATE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 - $2'",
		"CREATE OPERATOR CLASS own FOR TYPE int USING btree AS OPERATOR 3 =, FUNCTION 1 compare(int, int)")
	c := mustLogin(t, l.transaction())
	lines := func() int { return strings.Count(l.pooler.Log(), "prepare_unnamed has no effect") }
	await(t, "the line in the log", func() bool {
		c.verbatim(t, unnamedRequest("SELECT 1")...)
		c.verbatim(t, unnamedRequest("SELECT 2")...)
		return lines() > 0
	})
	same(t, "lines", lines(), 1)
}
