package statements

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// sharedStatements lists the statements that the server connection has under Fencepost's names. Its lookup of a name keeps Fencepost from
// closing the client's own.
const sharedStatements = "(SELECT * FROM pg_prepared_statements WHERE name = '' OR name ~ '^fencepost') AS s"

func TestPreparedStatementsOfOtherClientsAreHidden(t *testing.T) {
	t.Parallel()
	const list = "SELECT string_agg(statement, ',') FROM pg_prepared_statements"
	for _, version := range Versions(t, "12", "15", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0", CatalogStaysKnown, PrepareUnnamed)
		l.SQL("CREATE VIEW listing AS "+list, "CREATE VIEW nested AS TABLE listing", "GRANT SELECT ON nested TO PUBLIC",
			"CREATE VIEW called AS "+strings.TrimSuffix(list, "s")+"()", "GRANT SELECT ON called TO PUBLIC",
			"CREATE FUNCTION list() RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN ("+list+"); END$$")
		l.KnowsCatalog(MustLogin(t, l.Transaction()))
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			other, reader := MustLogin(t, at, "options", "-c app.key=secret"), MustLogin(t, at, "work_mem", "5MB")
			other.Says(t, "1 Z[I]", Parse("s", "SELECT 'secret'"), Sync)
			reader.Says(t, "1 Z[I]", Parse("list", list), Sync)
			requests := map[string][]any{
				"a prepared statement": {Once("list")},
				"EXECUTE":              {Query("EXECUTE list")},
				"a batch":              {Run("SELECT 1"), Run(list), Sync},
				"a cursor":             {Query("BEGIN; DECLARE c CURSOR FOR " + list + "; FETCH c; COMMIT")},
				"DO":                   {Query("DO $$BEGIN RAISE NOTICE '%', (" + list + "); END$$")},
			}
			for _, sql := range []string{list, "TABLE nested", "TABLE called", "SELECT list()"} {
				requests[sql] = []any{Query(sql)}
				requests[sql+", unnamed"] = []any{UnnamedRequest(sql)}
			}
			for name, request := range requests {
				other.Says(t, reads("secret"), Once("s")...)
				for range 3 {
					verbatim(other, t, UnnamedRequest("SELECT 'unnamed secret'")...)
				}
				verbatim(other, t, UnnamedRequest("RESET ALL")...) // Fencepost prepares a SET with the client's startup setting.
				if got := verbatim(reader, t, Script(request...)...); strings.Contains(got, "secret") || strings.Contains(got, "ERROR") {
					t.Errorf("%s on %s, %s: %q", name, version, at.Name, got)
				}
			}
			Mentions(t, "the client's own statements", verbatim(reader, t, Once("list")...), list)
		}
	}
}

func TestClientFindsItsStatementsByName(t *testing.T) {
	t.Parallel()
	const exists = "SELECT count(*) FROM pg_prepared_statements WHERE name = "
	for _, version := range Versions(t, "12", "", "18", "19") {
		l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0", CatalogStaysKnown)
		l.SQL("CREATE FUNCTION has(text) RETURNS bigint LANGUAGE sql AS '" + exists + "$1'")
		l.KnowsCatalog(MustLogin(t, l.Transaction()))
		direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		for i, request := range [][]any{
			{Query(exists + "'mine'")},
			{Parse("mine", "SELECT $1::int"), Parse("check", exists+"$1"), Sync},
			{Query(exists + "'mine'")},
			{Query(exists + "'theirs'")},
			{Once("check", "mine")},
			{Run(exists+"$1", "mine"), Sync},
			{Query("SELECT has('mine')")},
			{Query("SELECT name, statement, parameter_types, from_sql FROM pg_prepared_statements ORDER BY name")},
			{Run("SELECT statement FROM pg_prepared_statements WHERE name = $1", "mine"), Sync},
			{Once("mine", "7")},
			{Query("DEALLOCATE mine; " + exists + "'mine'")},
			{Parse("mine", "SELECT 2"), Sync},
			{Query("CREATE TEMP TABLE gone (n int); PREPARE by_sql AS SELECT 3")},
			{Parse("stale", "TABLE gone"), Sync},
			{Query("DROP TABLE gone")},
			{Query("SELECT name FROM pg_prepared_statements ORDER BY name")},
			{Query("SELECT statement AS not_stale FROM pg_prepared_statements WHERE name = 'mine'")},
			{Query("BEGIN; " + exists + "'stale'")},
			{Query("DEALLOCATE stale")},
			{Query(exists + "'stale'; " + exists + "'by_sql'; COMMIT")},
			{Query("DEALLOCATE by_sql")},
			{Once("mine")},
		} {
			if isPinned := i > 12 && i < 21; !isPinned {
				other.Says(t, "3 1 Z[I]", CloseStatement("theirs"), Parse("theirs", "SELECT 1"), Sync)
				other.Asks(t, exists+"'mine'", "0")
			}
			Same(t, fmt.Sprint("request ", i, " on ", version), verbatim(through, t, Script(request...)...), verbatim(direct, t, Script(request...)...))
		}
	}
}
