package statements

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The first row shows the plan: a sequential scan finds 5000, and an index scan finds 1.
const firstRowByPlan = "SELECT n FROM descending WHERE n = ANY ('{1,5000}') LIMIT 1"

func TestClientsDoNotGetEachOthersPlans(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
	l.SQL("CREATE TABLE descending AS SELECT generate_series(5000, 1, -1) AS n", "CREATE INDEX ON descending (n)", "ANALYZE descending",
		"ALTER TABLE descending SET (autovacuum_enabled = off)", "GRANT ALL ON descending TO PUBLIC",
		"ALTER DATABASE "+l.DB+" SET enable_bitmapscan = off")
	usual := MustLogin(t, l.Transaction())
	l.KnowsCatalog(usual)
	finds := func(t *testing.T, c *Raw, row string, request []pgproto3.FrontendMessage) {
		t.Helper()
		got, err := c.Exchange(1, request...)
		Must(t, err)
		if !strings.Contains(got, "D["+row+"]") {
			t.Errorf("got %s, want the row %s", got, row)
		}
	}

	t.Run("unnamed", func(t *testing.T) {
		exact := MustLogin(t, l.Transaction(), "enable_indexscan", "off")
		for range 4 {
			finds(t, usual, "1", UnnamedRequest(firstRowByPlan))
			finds(t, exact, "5000", UnnamedRequest(firstRowByPlan))
		}
	})

	prepare := Script(Parse("s", firstRowByPlan), Sync)
	named := Script(Bind("", "s"), Execute("", 0), Sync)
	verbatim(usual, t, prepare...)
	for name, change := range map[string][]pgproto3.FrontendMessage{
		"SET":        Script(Query("SET enable_indexscan = off")),
		"SET LOCAL":  Script(Query("SET LOCAL enable_indexscan = off")),
		"set_config": UnnamedRequest("SELECT set_config($1, 'off', true)", "Enable_IndexScan"),
	} {
		t.Run("named, "+name, func(t *testing.T) {
			exact := MustLogin(t, l.Transaction())
			verbatim(exact, t, prepare...)
			for range 2 {
				exact.Does(t, "BEGIN")
				verbatim(exact, t, change...)
				finds(t, exact, "5000", named)
				exact.Does(t, "COMMIT")
				finds(t, usual, "1", named)
			}
			if name == "SET" {
				finds(t, exact, "5000", named)
			}
		})
	}
}

func TestClientsDoNotGetEachOthersPlanAdvice(t *testing.T) {
	t.Parallel()
	pgcluster.NeedAtLeast(t, "19")
	l := NewLab(t, "19", "default_pool_size = 1", CatalogStaysKnown)
	l.SQL("CREATE TABLE descending AS SELECT generate_series(5000, 1, -1) AS n", "CREATE INDEX ON descending (n)", "ANALYZE descending",
		"GRANT ALL ON descending TO PUBLIC", "ALTER DATABASE "+l.DB+" SET enable_bitmapscan = off",
		"ALTER DATABASE "+l.DB+" SET session_preload_libraries = pg_plan_advice")
	usual, advised := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(usual)
	advised.Does(t, "SET pg_plan_advice.advice = 'SEQ_SCAN(descending)'")
	for _, c := range []*Raw{usual, advised} {
		c.Says(t, "1 Z[I]", Parse("s", firstRowByPlan), Sync)
	}
	for range 2 {
		usual.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
		advised.Says(t, "2 D[5000] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
	}
}

// The server locks every partition to build a generic plan, and only those that the parameters select to build a custom plan.
func TestReusedStatementsLockNoOtherPartition(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "18") {
		for _, isolation := range []string{"auto", "text"} {
			t.Run(version+", "+isolation, func(t *testing.T) {
				t.Parallel()
				l := NewLab(t, version, "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed, `session_isolation = "`+isolation+`"`)
				l.SQL("CREATE TABLE p (n int) PARTITION BY LIST (n)", "CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)",
					"CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2)", "CREATE VIEW v AS TABLE p",
					"CREATE TABLE parent (n int)", "CREATE TABLE child (CHECK (n = 2)) INHERITS (parent)", "CREATE INDEX ON child (n)",
					"GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC")
				direct, maintenance := MustLogin(t, l.Direct(), "lock_timeout", "200"), MustLogin(t, l.Direct())
				c := MustLogin(t, l.Transaction(), "lock_timeout", "200")
				for _, relation := range []string{"p", "v", "parent"} {
					sql := "SELECT n FROM " + relation + " WHERE n = $1"
					warm(c, t, sql, "1")
					maintenance.Does(t, "BEGIN", "LOCK p2")
					want := verbatim(direct, t, UnnamedRequest(sql, "1")...)
					for range 12 {
						Same(t, sql, verbatim(c, t, UnnamedRequest(sql, "1")...), want)
						// Only PostgreSQL 14 and newer have this column.
						c.Asks(t, "SELECT count(*) FROM "+sharedStatements+" WHERE statement LIKE 'SELECT n %' AND to_jsonb(s)->>'generic_plans' <> '0'", "0")
					}
					maintenance.Does(t, "ROLLBACK")
				}
			})
		}
	}
}

func TestGenericPlansEndWithAnExtensionsIndexType(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown, PrepareUnnamed)
	l.SQL("GRANT ALL ON SCHEMA public TO PUBLIC")
	c := MustLogin(t, l.Transaction())
	getsGenericPlan := func(sql string) bool {
		verbatim(c, t, UnnamedRequest(sql, "1")...)
		plans, err := c.Query("SELECT coalesce(sum(generic_plans), 0) FROM " + sharedStatements + " WHERE statement = '" + sql + "'")
		Must(t, err)
		return plans != "0"
	}
	Await(t, "a generic plan", func() bool { return getsGenericPlan("SELECT $1::int") })

	l.SQL("CREATE EXTENSION bloom")
	c.Does(t, "CREATE TABLE outdates_the_catalog (n serial)")
	warm(c, t, "SELECT $1::bigint", "1")
	for range 12 {
		Same(t, "a generic plan", getsGenericPlan("SELECT $1::bigint"), false)
	}
}

func TestLogSaysWherePrepareUnnamedHasNoEffect(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", PrepareUnnamed)
	l.SQL("CREATE FUNCTION compare(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 - $2'",
		"CREATE OPERATOR CLASS own FOR TYPE int USING btree AS OPERATOR 3 =, FUNCTION 1 compare(int, int)")
	c := MustLogin(t, l.Transaction())
	lines := func() int { return strings.Count(l.Pooler.Log(), "prepare_unnamed has no effect") }
	Await(t, "the line in the log", func() bool {
		verbatim(c, t, UnnamedRequest("SELECT 1")...)
		verbatim(c, t, UnnamedRequest("SELECT 2")...)
		return lines() > 0
	})
	Same(t, "lines", lines(), 1)
}
