package reads

import (
	"testing"

	. "fencepost/test/e2e"
)

// Without its statement cache, asyncpg describes a statement, parses it again, and decodes the rows by that first description.
func TestRowsFitTheDescriptionBeforeASecondParse(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	c := g.warm(t, g.Transaction(), "options", mayLag)
	g.replays(t, g.Nodes[1], false)
	g.SQL("ALTER TABLE counter ALTER n TYPE float4")
	describe := func(t *testing.T, sql string) {
		t.Helper()
		c.Says(t, "1 t T", Parse("", sql), DescribeStatement(""), Flush)
	}
	answer := "2 " + g.row(atPrimary) + " C[SELECT 1] Z[I]"

	t.Run("with the Bind", func(t *testing.T) {
		describe(t, readCounter)
		c.Says(t, "1 "+answer, Script(Run(readCounter), Sync)...)
	})
	t.Run("before the Bind", func(t *testing.T) {
		describe(t, readCounter)
		c.Says(t, "1", Parse("", readCounter), Flush)
		c.Says(t, answer, Script(RunNamed(""), Sync)...)
	})
	t.Run("described by a standby", func(t *testing.T) {
		Must(t, g.Node.Kill())
		Await(t, "no primary is elected", func() bool { return g.Shard()["elected"] == "NULL" })
		describe(t, readCounter)
		c.Says(t, "1 2 "+g.row(atStandby)+" C[SELECT 1] Z[I]", Script(Run(readCounter), Sync)...)

		const needsPrimary = "SELECT n, pg_is_in_recovery() FROM counter"
		describe(t, needsPrimary)
		Must(t, c.Send(Script(Run(needsPrimary), Sync)...))
		g.Waiting(1)
		Must(t, g.Node.Start(t.Context()))
		Must(t, c.Expect("1 E[0A000] Z[I]"))
	})
}
