package operations

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestCheckReportsReplicationAndASecondPrimary(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	out := g.Checkup(true, "shard main: replication is asynchronous")
	Same(t, "a warning of two primaries", strings.Contains(out, "accept writes"), false)

	g.SQL("ALTER SYSTEM SET synchronous_standby_names = '*'")
	g.SQL("SELECT pg_reload_conf()")
	g.Until(g.Node, "SELECT current_setting('synchronous_standby_names') = '*'")
	g.Checkup(true, "shard main: replication is synchronous")

	g.SQL("ALTER SYSTEM RESET synchronous_standby_names")
	g.SQL("SELECT pg_reload_conf()")
	Must(t, g.Nodes[1].Promote(t.Context()))
	out = g.Checkup(true, "shard main: warning:", "accept writes")
	Same(t, "finds no problems", strings.Contains(out, "no problems"), false)
}
