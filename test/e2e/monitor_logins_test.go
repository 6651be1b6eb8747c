package e2e

import (
	"strings"
	"testing"
)

// Monitors that are refused ask with a pool's login: they see a promotion beside the living primary, and return to their own login.
func TestMonitorsBorrowALogin(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ shard, code, mend string }{
		"wrong password": {"monitor_user = \"app\"\nmonitor_password = \"new\"", "28P01", "ALTER ROLE app PASSWORD 'new'"},
		"no database":    {`monitor_dbname = "watched"`, "3D000", "CREATE DATABASE watched"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, front{standbys: 1, shard: []string{c.shard}})
			g.pooler = startPooler(t, g.settings)
			g.writes(g.node)
			next := g.nodes[1]
			g.promote(next)
			g.elects(next, "healthy")
			g.writes(next)
			g.notes(next.Addr(), "monitor=up", "note="+c.code, "note="+anyUser)
			if hint := g.shard()["hint"]; !strings.Contains(hint, "set monitor_user") {
				t.Errorf("hint %q", hint)
			}
			g.sql(c.mend)
			await(t, "the monitor's own login", func() bool {
				row := g.replication(next.Addr())
				return row["monitor"] == "up" && !strings.Contains(row["note"], c.code)
			})
		})
	}
}

// A primary that lets no monitor in is served, and the shard is not healthy.
func TestUnwatchedShardIsNotHealthy(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{shard: []string{`monitor_user = "` + appUser + `"`}})
	c := mustLogin(t, g.session())
	defer c.close()
	g.by("a write", g.node)(c.where(true))
	g.writes(g.node)
	g.sql("ALTER ROLE "+appUser+" NOLOGIN", "ALTER ROLE "+anyUser+" NOLOGIN",
		"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost monitor'")
	g.notes(g.node.Addr(), "monitor=rejected")
	g.writes(g.node) // with a fence, which proves the host
	g.by("a write of a session", g.node)(c.where(true))
	if row := g.shard(); row["state"] != "unhealthy" {
		t.Errorf("SHOW SHARDS: %v", row)
	}
	g.sql("ALTER ROLE " + anyUser + " LOGIN")
	g.elects(g.node, "healthy")
}
