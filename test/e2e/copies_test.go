package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// waitsForPrimary stops the primary beside a writable copy, and checks that the copy gets no write, also after a restart of Fencepost.
// Then it starts the primary again, and checks that clients see the 200 acknowledged rows.
func (g *group) waitsForPrimary(primary, copied *pgcluster.Node) {
	g.t.Helper()
	must(g.t, primary.Stop(g.t.Context(), pgcluster.Fast))
	g.holdsWrites(primary, copied)
	g.withShortWait(func() { g.noPrimary("ACCEPT main") })
	g.restartPooler("barred")
	g.holdsWrites(nil, copied)
	must(g.t, primary.Start(g.t.Context()))
	g.elects(primary, "healthy")
	same(g.t, "rows that clients see", g.rowsSeen(), "200")
}

// A base backup is started without standby.signal on a listed host, and loses the conflict.
func TestCloneIsNotElectedWhileThePrimaryRestarts(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{stateFile(t)}})
	primary, clone := g.nodes[0], g.nodes[1]
	must(t, g.cluster.CatchUp(t.Context()))
	must(t, clone.Stop(t.Context(), pgcluster.Fast))
	must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	must(t, clone.Start(t.Context()))
	g.logs("are writable on timeline 1")
	g.acknowledge()
	g.waitsForPrimary(primary, clone)

	// The primary is gone for good, and the operator takes what there is.
	must(t, primary.Kill())
	g.holdsWrites(primary, clone)
	g.command("ACCEPT main")
	g.elects(clone, "healthy")
	g.writes(clone)
}

// A promoted copy is stopped and withdrawn by FORGET, and then boots again as it is.
func TestWithdrawnCopyBootsAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{stateFile(t)}})
	primary, copied := g.nodes[0], g.nodes[1]
	must(t, g.cluster.CatchUp(t.Context()))
	promoted(t, copied)
	g.notes(copied.Addr(), "timeline=2", "read_only=no")
	must(t, copied.Stop(t.Context(), pgcluster.Fast))
	g.elects(nil, "unhealthy failover")
	g.forget("1")
	g.elects(primary, "healthy")
	g.acknowledge()

	must(t, copied.Start(t.Context()))
	g.notes(copied.Addr(), "timeline=2", "read_only=no", "monitor=up")
	same(t, "rows that clients see", g.rowsSeen(), "200")
	g.waitsForPrimary(primary, copied)
}

// A whole site boots, and a clone that Fencepost has never seen is up before the primary.
func TestCloneIsUpFirst(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{stateFile(t)}})
	primary, clone := g.nodes[0], g.nodes[1]
	must(t, g.cluster.CatchUp(t.Context()))
	must(t, clone.Stop(t.Context(), pgcluster.Fast))
	must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	g.acknowledge()
	end := g.value("SELECT (pg_current_wal_flush_lsn() - '0/0')::text")
	await(t, "the state file has the commits", func() bool {
		g.writes(primary)
		var state struct {
			Position string `json:"position"`
		}
		err := json.Unmarshal(g.stateText(".primary"), &state)
		return err == nil && state.Position != "" && g.holds(primary, state.Position+" >= "+end)
	})
	g.pooler.end(t)
	must(t, primary.Stop(t.Context(), pgcluster.Fast))
	must(t, clone.Start(t.Context()))
	g.pooler = startPooler(t, g.settings)
	g.holdsWrites(primary, clone)
	must(t, primary.Start(t.Context()))
	g.elects(primary, "healthy")
	same(t, "rows that clients see", g.rowsSeen(), "200")
}
