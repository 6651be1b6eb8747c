package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	process "fencepost/soak/rig/program"
)

// until waits until a server answers a query with true.
func (g *group) until(n *pgcluster.Node, sql string) {
	g.t.Helper()
	await(g.t, sql, func() (yes bool) { return n.QueryRow(g.t.Context(), sql, &yes) == nil && yes })
}

// The middle one of cascading standbys is promoted beside the living primary, which pg_rewind then makes a standby.
func TestCascadeAndRewind(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 2})
	old, middle, last := g.nodes[0], g.nodes[1], g.nodes[2]
	must(t, old.Configure(map[string]string{"wal_log_hints": "on"}))
	must(t, old.Restart(t.Context()))
	must(t, g.cluster.CatchUp(t.Context()))
	must(t, middle.Configure(map[string]string{"full_page_writes": "on"}))
	must(t, last.Follow(t.Context(), middle))
	g.until(middle, "SELECT EXISTS (SELECT FROM pg_stat_replication)")
	g.pooler = startPooler(t, g.settings)
	g.writes(old)
	g.promote(middle)
	g.elects(middle, "healthy")
	must(t, old.Exec(t.Context(), "CREATE TABLE diverged ()"))
	g.writes(middle)
	g.reads("standby", last)

	must(t, old.Stop(t.Context(), pgcluster.Fast))
	must(t, middle.Exec(t.Context(), "CHECKPOINT")) // pg_rewind reads the timeline from the control file
	as, err := process.ServerAccount()
	must(t, err)
	rewind := exec.Command(filepath.Join(old.BinDir, "pg_rewind"), "-N", "-D", old.DataDir, "--source-server", middle.URL(pgcluster.Superuser, "", "postgres"))
	rewind.Dir, rewind.SysProcAttr = old.DataDir, &syscall.SysProcAttr{Credential: as}
	out, err := rewind.CombinedOutput()
	must(t, err, string(out))
	must(t, old.Configure(map[string]string{"port": fmt.Sprint(old.Port)})) // the settings were copied, too
	must(t, old.Follow(t.Context(), middle))
	must(t, old.Start(t.Context()))
	g.notes(old.Addr(), "role=standby", "reads=yes")
	g.writes(middle)
}

// A recovery to an earlier point ends on a new timeline: it gets the writes at the old address without FORGET.
func TestPointInTimeRecovery(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1})
	old, restored := g.nodes[0], g.nodes[1]
	must(t, restored.Stop(t.Context(), pgcluster.Fast)) // its folder is the backup
	at := startRelay(t, old.Addr())
	g.settings.shard = fmt.Sprintf("hosts = [%q]", at.Addr())
	g.pooler = startPooler(t, g.settings)
	g.sql("SELECT pg_create_restore_point('before')")
	g.writes(old)
	must(t, restored.Configure(map[string]string{"recovery_target_name": "before", "recovery_target_action": "promote"}))
	must(t, restored.Start(t.Context()))
	g.until(restored, "SELECT NOT pg_is_in_recovery()")
	must(t, old.Kill())
	lead(at, restored.Addr())
	g.notes(at.Addr(), "timeline=2")
	g.node = restored
	g.writes(restored)
	same(t, "rows since the recovery", g.value("SELECT count(*)::text FROM written"), "1")
}

// A logical replica has the same databases and rows, and is writable: it is never the primary.
func TestLogicalReplica(t *testing.T) {
	t.Parallel()
	g, replica := startGroup(t, front{standbys: 1}), startGroup(t, front{})
	must(t, g.node.Configure(map[string]string{"wal_level": "logical"}))
	must(t, g.node.Restart(t.Context()))
	g.sql("CREATE PUBLICATION p FOR TABLE written")
	replica.sql("CREATE SUBSCRIPTION s CONNECTION '" + g.node.URL(pgcluster.Superuser, "", "e2e") + "' PUBLICATION p")
	g.pooler = startPooler(t, g.settings)
	g.reads("standby", g.nodes[1])
	g.writes(g.node)
	g.pooler.rewrite(t, func(text string) string {
		return replaceLine(text, "hosts", hosts(replica.node, g.nodes[0], g.nodes[1]))
	})
	g.command("RELOAD")
	g.notes(replica.node.Addr(), "role=foreign", "reads=no")
	await(t, "the row is replicated", func() bool { return replica.value("SELECT count(*)::text FROM written") == "1" })
	must(t, g.node.Kill())
	g.elects(nil, "unhealthy failover")
	g.withShortWait(func() { g.noPrimary(replica.node.Addr() + ": it belongs to another cluster") })
}
