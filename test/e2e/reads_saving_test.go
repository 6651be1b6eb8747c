package e2e

import "testing"

// A deferred block stays on the primary, and a standby's reused statement is healed there.
func TestReadsWithDeferredBeginAndReuse(t *testing.T) {
	t.Parallel()
	g := newReaders(t, front{standbys: 1, lines: []string{deferBegin, prepareUnnamed, "default_pool_size = 1"}})
	c := g.warm(t, g.transaction())
	for range 3 {
		must(t, c.hold(conversation{beginTurn, says(readCounter, "T "+g.row(atPrimary)+" C[SELECT 1] Z[T]"),
			says("UPDATE counter SET n = n", "C[UPDATE 1] Z[T]"), rollbackTurn}))
	}
	g.inBlock(t, c)
	c.does(t, "COMMIT")

	const all = "SELECT 'S'::bytea, * FROM counter"
	for range 8 {
		g.write()
		g.diverted(t, c, "1 2 "+oneRow, unnamedRequest(all)...)
	}
	g.sql("ALTER TABLE counter RENAME n TO m")
	for range 4 {
		g.diverted(t, c, "1 2 "+oneRow, unnamedRequest(all)...)
	}
	same(t, "reads that a standby has refused", g.stayed("refused"), 0)
}
