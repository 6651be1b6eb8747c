package failover

import (
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// An old primary that is in recovery still has the missing rows. Once it is rewound, nothing is left to choose.
func TestHoldEndsWhenTheOldPrimaryFollows(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*Group){
		"the third server is down":                  func(g *Group) { Must(g.T, g.Nodes[2].Kill()) },
		"it is left behind, and Fencepost restarts": func(g *Group) { restartPooler(g, "lacks_commits") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Standbys: 2, Shard: []string{FollowPromotions, stateFile(t)}})
			old, next := g.Nodes[0], g.Nodes[1]
			Must(t, old.Configure(map[string]string{"wal_log_hints": "on", "wal_keep_size": "64MB", "wal_retrieve_retry_interval": "100ms"}))
			Must(t, old.Restart(t.Context()))
			Must(t, next.Configure(map[string]string{"full_page_writes": "on"}))
			Must(t, g.Cluster.CatchUp(t.Context()))
			g.Pooler = StartPooler(t, g.Settings)
			g.Writes(old)
			promoteStale(g, old.Addr(), next)

			Must(t, old.Follow(t.Context(), next))
			meanwhile(g)
			g.Notes(old.Addr(), "role=standby")
			letCommitsAge(t)
			waitsForAbsentPrimary(g)

			Must(t, old.Stop(t.Context(), pgcluster.Fast))
			rewind(t, old, next)
			g.Elects(next, "healthy")
			g.Writes(next)
		})
	}
}

func TestFleetResumesWhenTheOldPrimaryFollows(t *testing.T) {
	t.Parallel()
	l, g := holdInFleet(t, "")
	Must(t, g.Node.Kill())
	for _, m := range l.Members {
		ShardShows(t, m, "hint", "Bring that server back")
	}
	Must(t, g.Node.Rebuild(t.Context(), g.Nodes[1]))
	for _, m := range l.Members {
		ShardShows(t, m, "elected", l.Servers[1].Front)
	}
}

// The operator rejects a promotion, and then decides for that server after all.
func TestBarEndsWhenTheLastPrimaryFollows(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, rejected := g.Nodes[0], g.Nodes[1]
	Promoted(t, rejected)
	holdsWrites(g, old, rejected)
	forget(g, "1")
	g.Writes(old)
	Must(t, old.Follow(t.Context(), rejected)) // It cannot, because it has a write that the other lacks.
	g.Notes(old.Addr(), "role=standby")
	letCommitsAge(t)
	refusesWrites(g)

	Must(t, old.Stop(t.Context(), pgcluster.Fast))
	Must(t, old.Rebuild(t.Context(), rejected))
	g.Elects(rejected, "healthy")
	g.Writes(rejected)
}
