package failover

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The monitors of these tests have no privileges, so a standby goes on showing its old timeline for minutes.

// walSender opens a replication connection to a server, as a base backup does, and waits until Fencepost has seen it.
func walSender(g *Group, n *pgcluster.Node) *pgconn.PgConn {
	g.T.Helper()
	config, err := pgconn.ParseConfig(n.URL(pgcluster.Superuser, "", "postgres"))
	Must(g.T, err)
	config.RuntimeParams["replication"] = "true"
	c, err := pgconn.ConnectConfig(g.T.Context(), config)
	Must(g.T, err)
	g.T.Cleanup(func() { c.Conn().Close() })
	g.Seen(n)
	return c
}

// writeDirectly has a client commit on a server, past Fencepost, until the test ends.
func writeDirectly(g *Group, n *pgcluster.Node) {
	g.T.Helper()
	c, err := n.Connect(g.T.Context(), g.DB)
	Must(g.T, err)
	ended := make(chan struct{})
	go func() { // ends with the test's context
		defer close(ended)
		defer pgcluster.HangUp(c)
		for err == nil {
			_, err = c.Exec(g.T.Context(), "SELECT pg_sleep(0.005), pg_logical_emit_message(true, 'test', 'direct')")
		}
	}()
	g.T.Cleanup(func() { <-ended })
}

// The old primary goes on running, as when its Patroni hangs, and its other standby is made to follow the promoted server.
func TestHoldEndsWhenTheStandbysGoOver(t *testing.T) {
	t.Parallel()
	type steps struct{ before, during func(g *Group) }
	nothing := func(*Group) {}
	for name, s := range map[string]steps{
		"without privileges": {nothing, nothing},
		"after a restart":    {nothing, func(g *Group) { restartPooler(g, "old_primary") }},
		"with direct writes to both": {nothing, func(g *Group) {
			writeDirectly(g, g.Nodes[0])
			writeDirectly(g, g.Nodes[1])
		}},
		"during a base backup": {func(g *Group) {
			g.Seen(g.Nodes[1])
			walSender(g, g.Nodes[1])
			g.Seen(g.Nodes[2])
			g.Seen(g.Nodes[1])
		}, nothing},
		"after a base backup": {func(g *Group) {
			Must(g.T, walSender(g, g.Nodes[1]).Close(g.T.Context()))
			g.Until(g.Nodes[1], "SELECT NOT EXISTS (SELECT FROM pg_stat_replication)")
			for _, n := range []*pgcluster.Node{g.Nodes[1], g.Nodes[2], g.Nodes[1]} {
				g.Seen(n)
			}
		}, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 2, Shard: []string{stateFile(t)}})
			first, second, third := g.Nodes[0], g.Nodes[1], g.Nodes[2]
			s.before(g)
			g.Detach(third) // WAL of the old primary from after the promotion would keep it from following
			g.Promote(second)
			holdsWrites(g, first, second)
			s.during(g)
			holdsWrites(g, first, second)
			Must(t, third.Follow(t.Context(), second))
			began := time.Now()
			g.Elects(second, "healthy")
			t.Logf("the hold ended after %v", time.Since(began))
			g.Writes(second)
		})
	}
}

// A standby that replicated from the promoted server before follows it by itself. The state file keeps that over a restart.
func TestCascadeEndsNoHoldAfterARestart(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2, Shard: []string{stateFile(t)}})
	primary, copied, cascaded := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	Must(t, cascaded.Follow(t.Context(), copied))
	g.Until(copied, "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')")
	g.Seen(copied)
	Promoted(t, copied)
	g.Until(cascaded, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE received_tli = 2)")
	holdsWrites(g, primary, copied)
	restartPooler(g, "old_primary")
	holdsWrites(g, primary, copied)
	began := time.Now()
	Await(t, "the standby has been seen to follow for long", func() bool { return time.Since(began) > 2*time.Second })
	refusesWrites(g)
}
