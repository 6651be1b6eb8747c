package failover

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"fencepost/actors/shard/shardstate"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// waitsForPrimary stops the primary beside a writable copy, and checks that the copy gets no write, also after a restart of Fencepost.
// Then it starts the primary again, and checks that clients see the 200 acknowledged rows.
func waitsForPrimary(g *Group, primary, copied *pgcluster.Node) {
	g.T.Helper()
	Must(g.T, primary.Stop(g.T.Context(), pgcluster.Fast))
	holdsWrites(g, primary, copied)
	withShortWait(g, func() { g.NoPrimary("ACCEPT main") })
	restartPooler(g, "barred")
	holdsWrites(g, nil, copied)
	Must(g.T, primary.Start(g.T.Context()))
	g.Elects(primary, "healthy")
	Same(g.T, "rows that clients see", rowsSeen(g), "200")
}

// A base backup is started without standby.signal on a listed host, and loses the conflict.
func TestCloneIsNotElectedWhileThePrimaryRestarts(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	primary, clone := g.Nodes[0], g.Nodes[1]
	Must(t, g.Cluster.CatchUp(t.Context()))
	Must(t, clone.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	Must(t, clone.Start(t.Context()))
	g.Logs("are writable on timeline 1")
	acknowledge(g)
	waitsForPrimary(g, primary, clone)

	// The primary is gone for good, and the operator takes what there is.
	Must(t, primary.Kill())
	holdsWrites(g, primary, clone)
	g.Command("ACCEPT main")
	g.Elects(clone, "healthy")
	g.Writes(clone)
}

// A promoted copy is stopped and withdrawn by FORGET, and then boots again as it is.
func TestWithdrawnCopyBootsAgain(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	primary, copied := g.Nodes[0], g.Nodes[1]
	Must(t, g.Cluster.CatchUp(t.Context()))
	Promoted(t, copied)
	g.Notes(copied.Addr(), "timeline=2", "read_only=no")
	Must(t, copied.Stop(t.Context(), pgcluster.Fast))
	g.Elects(nil, "unhealthy failover")
	forget(g, "1")
	g.Elects(primary, "healthy")
	acknowledge(g)

	Must(t, copied.Start(t.Context()))
	g.Notes(copied.Addr(), "timeline=2", "read_only=no", "monitor=up")
	Same(t, "rows that clients see", rowsSeen(g), "200")
	waitsForPrimary(g, primary, copied)
}

// In a smart shutdown, the monitor closes its connection itself, and so never loses it.
func TestSmartShutdownBesideAClone(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	primary, clone := g.Nodes[0], g.Nodes[1]
	Must(t, g.Cluster.CatchUp(t.Context()))
	Must(t, clone.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	Must(t, clone.Start(t.Context()))
	g.Logs("are writable on timeline 1")
	acknowledge(g)

	Must(t, primary.Stop(t.Context(), pgcluster.Smart))
	holdsWrites(g, primary, clone)
	Must(t, primary.Start(t.Context()))
	g.Elects(primary, "healthy")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}

// A whole site boots, and a clone that Fencepost has never seen is up before the primary.
func TestCloneIsUpFirst(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	primary, clone := g.Nodes[0], g.Nodes[1]
	Must(t, g.Cluster.CatchUp(t.Context()))
	Must(t, clone.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	acknowledge(g)
	end := g.Value("SELECT (pg_current_wal_flush_lsn() - '0/0')::text")
	Await(t, "the state file has the commits", func() bool {
		g.Writes(primary)
		var record shardstate.Record
		err := json.Unmarshal(stateText(g, ".record"), &record)
		return err == nil && g.Holds(primary, fmt.Sprint(record.Primary.Value.LSN, " >= ", end))
	})
	g.Pooler.Finish(t)
	Must(t, primary.Stop(t.Context(), pgcluster.Fast))
	Must(t, clone.Start(t.Context()))
	g.Pooler = StartPooler(t, g.Settings)
	holdsWrites(g, primary, clone)
	Must(t, primary.Start(t.Context()))
	g.Elects(primary, "healthy")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}
