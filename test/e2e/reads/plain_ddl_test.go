package reads

import (
	"testing"

	. "fencepost/test/e2e"
)

func TestFreshReadSeesANewColumnWithoutANewCatalog(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) { g.SQL("ALTER TABLE counter OWNER TO " + AnyUser) })
	c := g.warm(t, g.Transaction())
	before := g.stayed("no_catalog")
	c.Does(t, "ALTER TABLE counter RENAME n TO old", "ALTER TABLE counter ADD n bigint DEFAULT 7")
	g.n = 7
	g.diverted(t, c, oneRow, Query(readCounter))
	Same(t, "reads without a catalog", g.stayed("no_catalog"), before)
}
