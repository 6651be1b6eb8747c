package statements

import (
	"testing"

	. "fencepost/test/e2e"
)

// pathChanges are the ways in which the client "mover" changes its search_path from "common" to "own, common", and begins a transaction.
var pathChanges = map[string]func(*cast){
	"SET":        func(c *cast) { c.runs("mover", "SET search_path = own, common", "BEGIN") },
	"SET, begun": func(c *cast) { c.runs("mover", "BEGIN", "SET search_path = own, common") },
	"SET LOCAL":  func(c *cast) { c.runs("mover", "BEGIN; SET LOCAL search_path = own, common") },
	"a function": func(c *cast) { c.runs("mover", "BEGIN", "SELECT public.enter('own, common')") },
	"set_config": func(c *cast) {
		c.runs("mover", "BEGIN")
		c.says("mover", "1 2 D[own, common] C[SELECT 1] Z[T]", Run("SELECT set_config($1, $2, true)", "search_path", "own, common"), Sync)
	},
	"a computed value": func(c *cast) {
		c.runs("mover", "BEGIN", "SELECT set_config('search_path', 'own' || ', common', true)")
	},
	"RESET": func(c *cast) { c.runs("mover", "BEGIN", "RESET search_path") },
}

// A client that changes its search_path finds the tables that were created before, whoever has used the statement under that path.
func TestChangeOfSearchPathFindsNewTables(t *testing.T) {
	t.Parallel()
	const text = "SELECT a FROM orders"
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, version, "default_pool_size = 1", "quick_pool_size = 0", CatalogStaysKnown)
			l.SQL("ALTER DATABASE "+l.DB+" SET search_path = own, common", twoSchemas,
				"CREATE FUNCTION public.enter(path text) RETURNS text LANGUAGE sql AS $$SELECT set_config('search_path', path, true)$$",
				"GRANT ALL ON SCHEMA own, common TO PUBLIC", "GRANT SELECT ON common.orders TO PUBLIC")
			for name, change := range pathChanges {
				for _, at := range []Place{l.Direct(), l.Transaction()} {
					t.Run(name+", "+at.Name, func(t *testing.T) {
						l.SQL("DROP TABLE IF EXISTS own.orders")
						c := &cast{t, l, at, map[string]*Raw{}}
						for _, who := range []string{"mover", "other"} {
							c.runs(who, "SET search_path = common")
							c.says(who, "1 Z[I]", Parse("s", text), Sync)
						}
						c.runs("other", "SET search_path = own, common")
						// A session check after earlier DDL would discard the plans too, and hide the fault.
						Await(t, "the statement runs without a session check", func() bool {
							const checks = "pool_session_inspections_total"
							before := l.Measured(checks)
							for _, who := range []string{"mover", "other", "mover", "other"} {
								c.says(who, reads("common"), Once("s"))
							}
							return l.Measured(checks) == before
						})

						c.bypass(ownOrders)
						change(c)
						c.says("mover", "2 D[own] C[SELECT 1] Z[T] C[COMMIT] Z[I]", Once("s"), Query("COMMIT"))
					})
				}
			}
		})
	}
}
