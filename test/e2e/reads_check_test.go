package e2e

import (
	"strings"
	"testing"
)

// check --connect says what would keep fresh reads on the primary, and fails for none of it.
func TestCheckOfFreshReads(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1, lines: []string{`reads = "fresh"`}})
	g.pooler = startPooler(t, g.settings)
	quiet := func() {
		t.Helper()
		if out := g.checkup(true); strings.Contains(out, "fresh") {
			t.Errorf("check --connect speaks of fresh reads:\n%s", out)
		}
	}
	set := func(key, line string) {
		g.pooler.rewrite(t, func(s string) string { return replaceLine(s, key, line) })
	}
	g.checkup(true, "for minutes", "Grant it pg_monitor")
	set("reads", `reads = "lagging"`)
	quiet()
	set("reads", `reads = "fresh"`)
	g.sql("GRANT pg_monitor TO " + anyUser + ", " + appUser)
	must(t, g.cluster.CatchUp(t.Context()))
	quiet()
	set("hosts", hosts(g.node))
	g.checkup(true, "none of the hosts that monitors watch is a standby")
	g.asAurora("orders")
	g.checkup(true, `on Aurora, reads = "fresh" uses the primary`)
}
