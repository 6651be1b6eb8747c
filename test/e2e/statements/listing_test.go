package statements

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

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
