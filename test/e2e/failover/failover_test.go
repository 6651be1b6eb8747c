package failover

import (
	"fmt"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// What a session may be told when its server goes away: rolled back, without effect, or unknown.
const lossCodes = "57P01 08006 08007 " + Unheard

// Clients in transaction mode write through a switchover, a demotion in place, a crash and a restart: each new transaction
// is on a server that takes writes, none fails for having been read-only, and every client goes on at the new primary. So it is
// for those of a second Fencepost, with TLS on both sides.
func TestTimedFailoverTransactionMode(t *testing.T) {
	g := NewGroup(t, Front{Standbys: 1})
	ctx := t.Context()
	g.Elects(g.Nodes[0], "healthy")
	s := secure(g)
	all := []*Writers{g.StartWriters("transaction", 3), s.StartWriters("transaction", 3)}
	gap := func(what string, since time.Time) {
		for i, w := range all {
			first, last := w.All(what, since, g.Node)
			t.Logf("%s%s: after the primary took writes the first client wrote after %s, the last after %s", what, []string{"", OverTLS}[i], first.Round(time.Millisecond), last.Round(time.Millisecond))
			if last > Soon {
				t.Errorf("%s%s: a client waited %s for a primary that took writes", what, []string{"", OverTLS}[i], last)
			}
		}
	}

	old, next := g.Nodes[0], g.Nodes[1]
	Must(t, old.Stop(ctx, pgcluster.Fast))
	gap("switchover", g.Promote(next))
	Must(t, old.Follow(ctx, next))
	Must(t, old.Start(ctx))
	Must(t, g.Cluster.CatchUp(ctx))

	// The old primary answers as a standby before there is a new one.
	old, next = next, old
	Must(t, old.Stop(ctx, pgcluster.Fast))
	Must(t, old.Follow(ctx, next))
	Must(t, old.Start(ctx))
	gap("demotion in place", g.Promote(next))
	Must(t, g.Cluster.CatchUp(ctx))

	old, next = next, old
	Must(t, old.Kill())
	gap("crash", g.Promote(next))
	Must(t, old.Rebuild(ctx, next))

	Must(t, next.Restart(ctx))
	gap("restart", time.Now())

	for _, w := range all {
		w.Verdict(lossCodes)
	}
	g.Elects(next, "healthy")
	s.Pooler.Finish(t)
	g.None()
}

// secure starts a second Fencepost in front of the group, which speaks TLS alone with clients and servers, and has a database of its own.
func secure(g *Group) *Group {
	g.T.Helper()
	a := testcert.New(g.T)
	pair := a.Issue("localhost", nil)
	for _, n := range g.Nodes {
		OfferTLS(g.T, n, a, pair)
	}
	Must(g.T, g.Nodes[0].Exec(g.T.Context(), "CREATE DATABASE secure", "GRANT ALL ON DATABASE secure TO PUBLIC"))
	s := &Group{Lab: &Lab{T: g.T, Node: g.Node, DB: "secure", TLS: true}, Cluster: g.Cluster, Nodes: g.Nodes, Settings: g.Settings}
	s.SQL("GRANT ALL ON SCHEMA public TO PUBLIC", writer.Table, "GRANT ALL ON written TO PUBLIC")
	s.Settings.DBName = s.DB
	s.Settings.Lines = TLSLines("require", pair, `log_level = "info"`, `server_tls_sslmode = "verify-full"`, fmt.Sprintf("server_tls_ca_file = %q", a.CA))
	s.Pooler = StartPooler(g.T, s.Settings)
	return s
}
