package reads

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// check --connect says what would keep fresh reads on the primary, and fails for none of it.
func TestCheckOfFreshReads(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`reads = "fresh"`}})
	g.Pooler = StartPooler(t, g.Settings)
	quiet := func() {
		t.Helper()
		if out := g.Checkup(true); strings.Contains(out, "fresh") {
			t.Errorf("check --connect speaks of fresh reads:\n%s", out)
		}
	}
	set := func(key, line string) {
		g.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, key, line) })
	}
	g.Checkup(true, "for minutes", "Grant it pg_monitor")
	set("reads", `reads = "lagging"`)
	quiet()
	set("reads", `reads = "fresh"`)
	g.SQL("GRANT pg_monitor TO " + AnyUser + ", " + AppUser)
	Must(t, g.Cluster.CatchUp(t.Context()))
	quiet()
	set("hosts", Hosts(g.Node))
	g.Checkup(true, "none of the hosts that monitors watch is a standby")
	g.AsAurora("orders")
	g.Checkup(true, `on Aurora, reads = "fresh" uses the primary`)
}
