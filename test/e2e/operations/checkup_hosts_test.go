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

func TestCheckSaysHowToKeepTheMonitorOutOfALog(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	for _, c := range []struct{ setting, loud, advised string }{
		{"log_statement", "all", "mod"},
		{"pgaudit.log", "ddl, READ", "write, role, ddl"},
	} {
		g.SQL("ALTER ROLE ALL SET " + c.setting + " = '" + c.loud + "'")
		advice := "SET " + c.setting + " = '" + c.advised + "'"
		g.Checkup(true, "logs each query of the monitor", advice)
		g.SQL("ALTER ROLE ALL " + advice)
		Must(t, g.Cluster.CatchUp(t.Context()))
		Same(t, "a note after following the advice", strings.Contains(g.Checkup(true), advice), false)
	}
}
