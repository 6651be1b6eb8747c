package failover

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// leaveOpen begins a transaction through Fencepost that has written a row. It returns the function that commits it.
func leaveOpen(g *Group) (commit func()) {
	g.T.Helper()
	c := MustLogin(g.T, g.Transaction())
	g.T.Cleanup(func() { c.Terminate() })
	_, err := c.Query("BEGIN; SAVEPOINT s; INSERT INTO written VALUES ('open', 1)")
	Must(g.T, err)
	return func() {
		_, err := c.Query("COMMIT")
		Must(g.T, err)
	}
}

// rollBack rolls a transaction back on the primary, and waits until Fencepost has seen its WAL.
func rollBack(g *Group, primary *pgcluster.Node) {
	g.T.Helper()
	g.SQL("BEGIN; INSERT INTO written VALUES ('rolled back', 1); ROLLBACK")
	seenFlushed(g, primary)
}

// seenFlushed waits until Fencepost has seen all WAL of a server. A rollback by itself flushes nothing.
func seenFlushed(g *Group, n *pgcluster.Node) {
	g.T.Helper()
	Must(g.T, n.Exec(g.T.Context(), "CHECKPOINT"))
	g.Seen(n)
}

// A rollback is no lost commit, whoever has caused it. A commit among rollbacks is one.
func TestRollbacksAreNoLostCommits(t *testing.T) {
	t.Parallel()
	crash := func(g *Group, old, heir *pgcluster.Node) {
		Must(g.T, old.Kill())
		g.Promote(heir)
	}
	for name, c := range map[string]struct {
		lostTails int
		failover  func(g *Group, old, heir *pgcluster.Node)
	}{
		"the hold ends an open transaction": {failover: func(g *Group, old, heir *pgcluster.Node) {
			leaveOpen(g)
			acknowledge(g)
			g.Detach(heir)
			g.Seen(heir)
			g.Promote(heir)
			holdsWrites(g, old, heir)
			Await(g.T, "the transaction is rolled back", func() bool {
				return g.Holds(old, "NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_xid IS NOT NULL)")
			})
			seenFlushed(g, old)
			g.Command("ACCEPT main")
		}},
		"a rollback before a crash": {failover: func(g *Group, old, heir *pgcluster.Node) {
			g.Fill("arrived", 1)
			g.Detach(heir)
			rollBack(g, old)
			g.Seen(heir)
			crash(g, old, heir)
		}},
		"an older transaction commits between rollbacks": {lostTails: 1, failover: func(g *Group, old, heir *pgcluster.Node) {
			commit := leaveOpen(g)
			g.Fill("arrived", 1)
			g.Detach(heir)
			rollBack(g, old)
			commit()
			rollBack(g, old)
			crash(g, old, heir)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1})
			old, heir := g.Nodes[0], g.Nodes[1]
			c.failover(g, old, heir)
			g.Elects(heir, "healthy")
			g.Seen(heir)
			told := transitions(g, "lost tail")
			if len(told) != c.lostTails {
				t.Fatalf("%d lost tails instead of %d: %q", len(told), c.lostTails, told)
			}
			if c.lostTails > 0 {
				Mentions(t, "the log", fmt.Sprint(told), "pg_waldump")
				Mentions(t, "explain", explained(g), "If it lists no COMMIT, nothing was lost")
			}
		})
	}
}
