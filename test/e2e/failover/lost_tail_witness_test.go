package failover

import (
	"testing"

	. "fencepost/test/e2e"
)

// The synchronous standby has received the commits and not replayed them, and the other one is promoted.
func TestLostTailOfAPausedStandby(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	old, heir, paused := g.Node, g.Nodes[1], g.Nodes[2]
	g.Detach(heir)
	Must(t, paused.Exec(t.Context(), "SELECT pg_wal_replay_pause()"))
	Must(t, old.Configure(map[string]string{"synchronous_standby_names": "*"}))
	Await(t, "the standby is synchronous", func() bool {
		return g.Holds(old, "(SELECT count(*) = 1 AND bool_and(sync_state = 'sync') FROM pg_stat_replication)")
	})
	g.Seen(old)
	g.Fill("acknowledged", 50)
	g.Seen(old)
	Must(t, old.Kill())
	g.Promote(heir)
	g.Elects(heir, "healthy")
	Same(t, "rows that arrived", g.Value("SELECT count(*)::text FROM written"), "0")
	g.Logs("shard: lost tail")
	Same(t, "tails", metric(g, "fencepost_shard_lost_tails_total"), 1)
}
