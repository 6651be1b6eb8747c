package reads

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

const showReads = "SHOW fencepost.reads"

func readsChosenBySet(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	c.Asks(t, showReads, "fresh")
	for _, back := range []string{"RESET fencepost.reads", "SET fencepost.reads TO DEFAULT", "RESET ALL", "DISCARD ALL", "SET fencepost.reads = 'Fresh'"} {
		c.Says(t, "C[SET] Z[I]", Query("SET fencepost.reads = 'primary'"))
		c.Asks(t, readCounter, atPrimary)
		c.Asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT", atPrimary)
		c.Says(t, "1 2 D[primary] C[SELECT 1] Z[I]", Script(Run(showReads), Sync)...)
		MustLogin(t, g.Transaction()).Asks(t, showReads, "fresh")
		c.Does(t, back)
		c.Asks(t, showReads, "fresh")
		g.diverted(t, c, oneRow, Query(readCounter))
	}
	c.Does(t, "BEGIN", "SET fencepost.reads = 'primary'", "ROLLBACK")
	c.Says(t, "E[22023] Z[I]", Query(`SET fencepost.reads = 'it''s \ stale'`))
	c.Says(t, "1 2 E[22023] Z[I]", Script(Run("SET fencepost.reads = 1"), Sync)...)
	g.diverted(t, c, oneRow, Query(readCounter))

	// RESET leads back to the startup packet's value.
	c = MustLogin(t, g.Transaction(), "options", "-c fencepost.reads=primary -c work_mem=5MB")
	c.Asks(t, showReads, "primary")
	c.Does(t, "SELECT set_config('fencepost.reads', 'lagging', false)")
	g.diverted(t, c, oneRow, Query(readCounter))
	c.Says(t, "C[RESET] T D[primary] C[SELECT 1] Z[I]", Query("RESET ALL; "+showReads+" -- again"))
	c.Asks(t, readCounter, atPrimary)

	c = MustLogin(t, g.Session())
	c.Does(t, "SET fencepost.reads = lagging")
	c.Asks(t, showReads, "lagging")
}

func readsChosenBySetLocal(t *testing.T, g *readers, _ *pgcluster.Node) {
	const toPrimary = "SET LOCAL fencepost.reads = 'primary'"
	for _, mode := range []string{"fresh", "lagging"} {
		c := g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode)
		for _, steps := range [][]string{
			{"BEGIN READ ONLY", toPrimary},
			{"BEGIN READ ONLY; " + toPrimary},
			{"BEGIN READ ONLY", "SELECT set_config('fencepost.reads', 'primary', true)"},
		} {
			c.Does(t, steps...)
			c.Asks(t, readCounter, atPrimary)
			c.Asks(t, showReads, "primary")
			c.Does(t, "COMMIT")
			c.Asks(t, showReads, mode)
			g.diverted(t, c, oneRow, Query(readCounter))
		}
		g.inBlock(t, c)
		c.Asks(t, showReads, mode)
		if mode == "lagging" {
			c.Says(t, "E[0A000] Z[E]", Query(toPrimary))
		}
		c.Does(t, "ROLLBACK")
	}
	c := g.warm(t, g.Transaction())
	g.inBlock(t, c)
	c.Says(t, "1 2 C[SET] Z[T]", Script(Run(toPrimary), Sync)...)
	c.Asks(t, readCounter, atPrimary)
	c.Does(t, "COMMIT")
}
