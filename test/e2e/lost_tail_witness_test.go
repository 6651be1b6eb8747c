package e2e

import "testing"

// The synchronous standby has received the commits and not replayed them, and the other one is promoted.
func TestLostTailOfAPausedStandby(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2})
	old, heir, paused := g.node, g.nodes[1], g.nodes[2]
	g.detach(heir)
	must(t, paused.Exec(t.Context(), "SELECT pg_wal_replay_pause()"))
	must(t, old.Configure(map[string]string{"synchronous_standby_names": "*"}))
	await(t, "the standby is synchronous", func() bool {
		return g.holds(old, "(SELECT count(*) = 1 AND bool_and(sync_state = 'sync') FROM pg_stat_replication)")
	})
	g.seen(old)
	g.fill("acknowledged", 50)
	g.seen(old)
	must(t, old.Kill())
	g.promote(heir)
	g.elects(heir, "healthy")
	same(t, "rows that arrived", g.value("SELECT count(*)::text FROM written"), "0")
	g.logs("shard: lost tail")
	same(t, "tails", g.metric("fencepost_shard_lost_tails_total"), 1)
}
