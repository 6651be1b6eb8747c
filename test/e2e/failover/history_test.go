package failover

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	process "fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

// rewind starts a stopped primary as a standby of its successor. It needs wal_log_hints on the first, and full_page_writes on the second.
func rewind(t *testing.T, old, next *pgcluster.Node) {
	t.Helper()
	Must(t, next.Exec(t.Context(), "CHECKPOINT")) // pg_rewind reads the timeline from the control file
	as, err := process.ServerAccount()
	Must(t, err)
	cmd := exec.Command(filepath.Join(old.BinDir, "pg_rewind"), "-N", "-D", old.DataDir, "--source-server", next.URL(pgcluster.Superuser, "", "postgres"))
	cmd.Dir, cmd.SysProcAttr = old.DataDir, &syscall.SysProcAttr{Credential: as}
	out, err := cmd.CombinedOutput()
	Must(t, err, string(out))
	Must(t, old.Configure(map[string]string{"port": fmt.Sprint(old.Port)})) // the settings were copied, too
	Must(t, old.Follow(t.Context(), next))
	Must(t, old.Start(t.Context()))
}

// The middle one of cascading standbys is promoted beside the living primary, which pg_rewind then makes a standby.
func TestCascadeAndRewind(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 2, Shard: []string{FollowPromotions}})
	old, middle, last := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	Must(t, old.Configure(map[string]string{"wal_log_hints": "on"}))
	Must(t, old.Restart(t.Context()))
	Must(t, g.Cluster.CatchUp(t.Context()))
	Must(t, middle.Configure(map[string]string{"full_page_writes": "on"}))
	Must(t, last.Follow(t.Context(), middle))
	g.Until(middle, "SELECT EXISTS (SELECT FROM pg_stat_replication)")
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(old)
	g.Promote(middle)
	g.Elects(middle, "healthy")
	Must(t, old.Exec(t.Context(), "CREATE TABLE diverged ()"))
	g.Writes(middle)
	g.Reads("standby", last)

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	rewind(t, old, middle)
	g.Notes(old.Addr(), "role=standby", "reads=yes")
	g.Writes(middle)
}

// A recovery to an earlier point ends on a new timeline: it gets the writes at the old address without FORGET.
func TestPointInTimeRecovery(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, restored := g.Nodes[0], g.Nodes[1]
	Must(t, restored.Stop(t.Context(), pgcluster.Fast)) // its folder is the backup
	at := StartRelay(t, old.Addr())
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]", at.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.SQL("SELECT pg_create_restore_point('before')")
	g.Writes(old)
	Must(t, restored.Configure(map[string]string{"recovery_target_name": "before", "recovery_target_action": "promote"}))
	Must(t, restored.Start(t.Context()))
	g.Until(restored, "SELECT NOT pg_is_in_recovery()")
	Must(t, old.Kill())
	Lead(at, restored.Addr())
	g.Notes(at.Addr(), "timeline=2")
	g.Node = restored
	g.Writes(restored)
	Same(t, "rows since the recovery", g.Value("SELECT count(*)::text FROM written"), "1")
}

// A logical replica has the same databases and rows, and is writable: it is never the primary.
func TestLogicalReplica(t *testing.T) {
	t.Parallel()
	g, replica := StartGroup(t, Front{Standbys: 1}), StartGroup(t, Front{})
	Must(t, g.Node.Configure(map[string]string{"wal_level": "logical"}))
	Must(t, g.Node.Restart(t.Context()))
	g.SQL("CREATE PUBLICATION p FOR TABLE written")
	replica.SQL("CREATE SUBSCRIPTION s CONNECTION '" + g.Node.URL(pgcluster.Superuser, "", "e2e") + "' PUBLICATION p")
	g.Pooler = StartPooler(t, g.Settings)
	g.Reads("standby", g.Nodes[1])
	g.Writes(g.Node)
	g.Pooler.Edit(t, func(text string) string {
		return ReplaceLine(text, "hosts", Hosts(replica.Node, g.Nodes[0], g.Nodes[1]))
	})
	g.Command("RELOAD")
	g.Notes(replica.Node.Addr(), "role=foreign", "reads=no")
	Await(t, "the row is replicated", func() bool { return replica.Value("SELECT count(*)::text FROM written") == "1" })
	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	withShortWait(g, func() { g.NoPrimary(replica.Node.Addr() + ": it belongs to another cluster") })
}
