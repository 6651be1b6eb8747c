package failover

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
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
			g := StartGroup(t, Front{Standbys: 1, Shard: []string{c.shard, FollowPromotions}})
			g.Pooler = StartPooler(t, g.Settings)
			g.Writes(g.Node)
			next := g.Nodes[1]
			g.Promote(next)
			g.Elects(next, "healthy")
			g.Writes(next)
			g.Notes(next.Addr(), "monitor=up", "note="+c.code, "note="+AnyUser)
			if hint := g.Shard()["hint"]; !strings.Contains(hint, "set monitor_user") {
				t.Errorf("hint %q", hint)
			}
			g.SQL(c.mend)
			Await(t, "the monitor's own login", func() bool {
				row := g.Replication(next.Addr())
				return row["monitor"] == "up" && !strings.Contains(row["note"], c.code)
			})
		})
	}
}

// A primary that lets no monitor in is served, and the shard is not healthy.
func TestUnwatchedShardIsNotHealthy(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Shard: []string{`monitor_user = "` + AppUser + `"`}})
	c := MustLogin(t, g.Session())
	defer c.Terminate()
	g.By("a write", g.Node)(c.Where(true))
	g.Writes(g.Node)
	g.SQL("ALTER ROLE "+AppUser+" NOLOGIN", "ALTER ROLE "+AnyUser+" NOLOGIN",
		"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'fencepost monitor'")
	g.Notes(g.Node.Addr(), "monitor=rejected")
	g.Writes(g.Node) // with a fence, which proves the host
	g.By("a write of a session", g.Node)(c.Where(true))
	if row := g.Shard(); row["state"] != "unhealthy" {
		t.Errorf("SHOW SHARDS: %v", row)
	}
	g.SQL("ALTER ROLE " + AnyUser + " LOGIN")
	g.Elects(g.Node, "healthy")
}
