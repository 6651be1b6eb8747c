package recovery

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// startAsClone makes a standby writable without a promotion, so that it keeps the primary's timeline.
func startAsClone(t *testing.T, clone *pgcluster.Node) {
	t.Helper()
	Must(t, clone.Stop(t.Context(), pgcluster.Fast))
	Must(t, os.Remove(filepath.Join(clone.DataDir, "standby.signal")))
	Must(t, clone.Start(t.Context()))
}

// judgeTruth accepts 08007, and any other answer with which the primary's rows agree.
func (g *resolveGroup) judgeTruth(clients []*committer) {
	g.T.Helper()
	for _, c := range clients {
		c.mayStayUnknown = true
	}
	g.judge(clients...)
}

// The standby is pointed at a clone that Fencepost does not see. The clone commits other transactions under the clients' IDs.
func TestResolveAfterPromotionBehindAClone(t *testing.T) {
	t.Parallel()
	g := newResolveGroup(t, Versions(t, "18")[0], 2)
	primary, standby, clone := g.nodes[0], g.nodes[1], g.nodes[2]
	g.Pooler.Edit(t, func(settings string) string {
		return strings.Replace(settings, ", "+strconv.Quote(g.relays[clone].addr), "", 1)
	})
	g.Command("RELOAD")
	Must(t, standby.Stop(t.Context(), pgcluster.Fast))
	Must(t, standby.Follow(t.Context(), clone))
	g.SQL("SELECT txid_current()")
	end := g.Value("SELECT pg_current_wal_flush_lsn()::text")
	Await(t, "the clone has all that the standby has", func() bool { return g.group.Holds(clone, "pg_last_wal_replay_lsn() >= '"+end+"'") })
	startAsClone(t, clone)
	// The primary stays ahead of the clone, so the standby only seems to lag.
	g.SQL("INSERT INTO marks SELECT 'filler' FROM generate_series(1, 300)")
	Must(t, standby.Start(t.Context()))
	g.Node = clone
	g.replicateTo(standby)

	g.Node = primary
	clients := g.strand(basicCommits, dropsCommitAnswer)
	last := g.lastID()
	Must(t, primary.Kill())
	g.Node = clone
	g.reuseIDs(last)
	g.replicateTo(standby)
	g.failOver(standby)
	g.judgeTruth(clients)
}

// A running clone takes over the address of the dead primary, which looks like a restart in place.
func TestResolveAfterACloneTakesTheAddress(t *testing.T) {
	t.Parallel()
	g := newResolveGroup(t, Versions(t, "18")[0], 1)
	primary, clone := g.nodes[0], g.nodes[1]
	startAsClone(t, clone)
	Must(t, clone.Restart(t.Context())) // After a clean start, it does not show where its history has parted.
	address := StartRelay(t, primary.Addr())
	g.relay = startCommitRelay(t, address.Addr())
	g.start(Settings{Shard: "hosts = [" + strconv.Quote(g.relay.addr) + "]"})

	clients := g.strand(basicCommits, dropsCommitAnswer)
	g.group.SeenHost(g.relay.addr)
	last := g.lastID()
	g.Node = clone
	g.reuseIDs(last)
	address.Lead(clone.Addr())
	Must(t, primary.Kill())
	g.judgeTruth(clients)
}
