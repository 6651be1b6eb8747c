package reads

import (
	"testing"

	. "fencepost/test/e2e"
)

// A deferred block stays on the primary, and a standby's reused statement is healed there.
func TestReadsWithDeferredBeginAndReuse(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1, Lines: []string{DeferBegin, PrepareUnnamed, "default_pool_size = 1"}})
	c := g.warm(t, g.Transaction())
	for range 3 {
		Must(t, c.Hold(Conversation{BeginTurn, Says(readCounter, "T "+g.row(atPrimary)+" C[SELECT 1] Z[T]"),
			Says("UPDATE counter SET n = n", "C[UPDATE 1] Z[T]"), RollbackTurn}))
	}
	g.inBlock(t, c)
	c.Does(t, "COMMIT")

	const all = "SELECT public.server(), * FROM counter"
	for range 8 {
		g.write()
		g.diverted(t, c, "1 2 "+oneRow, UnnamedRequest(all)...)
	}
	g.SQL("ALTER TABLE counter RENAME n TO m")
	for range 4 {
		g.diverted(t, c, "1 2 "+oneRow, UnnamedRequest(all)...)
	}
	Same(t, "reads that a standby has refused", g.stayed("refused"), 0)
}
