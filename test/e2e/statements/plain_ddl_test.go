package statements

import (
	"testing"

	. "fencepost/test/e2e"
)

// An ALTER TABLE that leaves the catalog current can still give a column's name another type. A reused Parse would keep the old type for
// its parameter, and round the value.
func TestReusedStatementAfterAReplacedColumn(t *testing.T) {
	t.Parallel()
	const (
		query   = "SELECT count(*) FROM t WHERE n = $1"
		value   = "16777217"
		replace = "ALTER TABLE t DROP n, ADD n double precision DEFAULT " + value
		found   = "1 2 T D[1] C[SELECT 1] Z[I]"
	)
	for _, when := range []string{"after the commit", "before the commit"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "", "default_pool_size = 2", CatalogStaysKnown, PrepareUnnamed)
			l.SQL("CREATE TABLE t AS SELECT 1::real AS n", "ALTER TABLE t OWNER TO "+AnyUser)
			reader, migration := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			l.KnowsCatalog(reader)
			migration.Does(t, "BEGIN")
			warm(reader, t, query, value)
			migration.Does(t, replace)
			if when == "after the commit" {
				migration.Does(t, "COMMIT", "BEGIN") // The reader keeps its connection.
				reader.Says(t, found, UnnamedRequest(query, value)...)
				return
			}
			Must(t, reader.Send(UnnamedRequest(query, value)...))
			l.Eventually(1, "wait_event = 'relation'")
			migration.Does(t, "COMMIT")
			reader.Says(t, found)
		})
	}
}
