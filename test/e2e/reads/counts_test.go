package reads

import (
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

const readWithParameter = readCounter + " WHERE $1 <> ''"

var longParameter = strings.Repeat("x", 2<<20)

func countedReadsOfAPinnedClient(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	defer c.Terminate()
	c.Says(t, "1 Z[I]", Parse("s", readCounter), Sync)
	c.Does(t, "CREATE TEMP TABLE mine (n int)")
	before := g.stayed("pinned")
	counted := func(what string, want int) {
		t.Helper()
		now := g.stayed("pinned")
		Same(t, what, now-before, want)
		before = now
	}
	answer := "2 " + g.row(atPrimary) + " C[SELECT 1] Z[I]"

	c.Does(t, readCounter, readCounter)
	counted("two queries", 2)
	c.Says(t, "1 "+answer, Script(Run(readCounter), Sync)...)
	counted("an unnamed statement", 1)
	c.Says(t, answer, Script(RunNamed("s"), Sync)...)
	counted("a named statement", 1)
	c.Says(t, "1", Parse("", readCounter), Flush)
	c.Says(t, answer, Script(RunNamed(""), Sync)...)
	counted("a Bind after a Flush", 1)
	c.Says(t, "1 "+answer, Script(Run(readWithParameter, longParameter), Sync)...)
	counted("a Bind that arrives in pieces", 1)
	c.Says(t, "1 2 C[BEGIN] Z[T]", Script(Run("BEGIN READ ONLY"), Sync)...)
	c.Does(t, readCounter, "COMMIT")
	counted("a BEGIN READ ONLY that is bound", 1)
	c.Does(t, "BEGIN READ ONLY", readCounter, readCounter, "COMMIT")
	counted("a READ ONLY transaction", 1)
	c.Does(t, "INSERT INTO mine VALUES (1)", "BEGIN", readCounter, "COMMIT")
	counted("a write and a plain transaction", 0)
	c.Does(t, "SET fencepost.reads = 'primary'", readCounter)
	counted("a read that wants the primary", 0)
}

// After DDL, any write may have called nextval(), so its client keeps the connection for a moment.
func TestReadsAfterDDLAreCounted(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1, Lines: []string{`lastval_wait = "1s"`}})
	c := MustLogin(t, g.Transaction())
	for range 20 {
		c.Does(t, "CREATE TABLE young (id serial)", "INSERT INTO young DEFAULT VALUES", "TABLE young", "DROP TABLE young")
	}
	Same(t, "reads", g.Rows("SHOW READS")[0]["reads"], "20")
}

// Such a read has its connection before Fencepost knows which statement it runs.
func countedReadsThatArriveLate(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	before := g.stayed("pipeline")
	answer := "2 " + g.row(atPrimary) + " C[SELECT 1] Z[I]"
	c.Says(t, "1 "+answer, Script(Run(readWithParameter, longParameter), Sync)...)
	Same(t, "a long parameter", g.stayed("pipeline"), before+1)
	c.Says(t, "1", Parse("", readCounter+strings.Repeat(" ", 40<<10)), Flush)
	c.Says(t, answer, Script(RunNamed(""), Sync)...)
	Same(t, "a long text before a Flush", g.stayed("pipeline"), before+2)
}
