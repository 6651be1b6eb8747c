package e2e

import (
	"fmt"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/writer"
)

// What a session may be told when its server goes away: rolled back, without effect, or unknown.
const lossCodes = "57P01 08006 08007 " + unheard

// Clients in transaction mode write through a switchover, a demotion in place, a crash and a restart: each new transaction
// is on a server that takes writes, none fails for having been read-only, and every client goes on at the new primary. So it is
// for those of a second Fencepost, with TLS on both sides.
func TestFailoverTransactionMode(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	ctx := t.Context()
	g.elects(g.nodes[0], "healthy")
	s := g.secure()
	all := []*writers{g.startWriters("transaction", 3), s.startWriters("transaction", 3)}
	gap := func(what string, since time.Time) {
		for i, w := range all {
			first, last := w.all(what, since, g.node)
			t.Logf("%s%s: after the primary took writes the first client wrote after %s, the last after %s", what, []string{"", overTLS}[i], first.Round(time.Millisecond), last.Round(time.Millisecond))
			if full && last > soon { // make test-quiet runs this test alone
				t.Errorf("%s%s: a client waited %s for a primary that took writes", what, []string{"", overTLS}[i], last)
			}
		}
	}

	old, next := g.nodes[0], g.nodes[1]
	must(t, old.Stop(ctx, pgcluster.Fast))
	gap("switchover", g.promote(next))
	must(t, old.Follow(ctx, next))
	must(t, old.Start(ctx))
	must(t, g.cluster.CatchUp(ctx))

	// The old primary answers as a standby before there is a new one.
	old, next = next, old
	must(t, old.Stop(ctx, pgcluster.Fast))
	must(t, old.Follow(ctx, next))
	must(t, old.Start(ctx))
	gap("demotion in place", g.promote(next))
	must(t, g.cluster.CatchUp(ctx))

	old, next = next, old
	must(t, old.Kill())
	gap("crash", g.promote(next))
	must(t, old.Rebuild(ctx, next))

	must(t, next.Restart(ctx))
	gap("restart", time.Now())

	for _, w := range all {
		w.verdict(lossCodes)
	}
	g.elects(next, "healthy")
	s.pooler.end(t)
	g.none()
}

// secure starts a second Fencepost in front of the group, which speaks TLS alone with clients and servers, and has a database of its own.
func (g *group) secure() *group {
	g.t.Helper()
	a := testcert.New(g.t)
	pair := a.Issue("localhost", nil)
	for _, n := range g.nodes {
		offerTLS(g.t, n, a, pair)
	}
	must(g.t, g.nodes[0].Exec(g.t.Context(), "CREATE DATABASE secure", "GRANT ALL ON DATABASE secure TO PUBLIC"))
	s := &group{lab: &lab{t: g.t, node: g.node, db: "secure", tls: true}, cluster: g.cluster, nodes: g.nodes, settings: g.settings}
	s.sql("GRANT ALL ON SCHEMA public TO PUBLIC", writer.Table, "GRANT ALL ON written TO PUBLIC")
	s.settings.dbname = s.db
	s.settings.lines = tlsLines("require", pair, `log_level = "info"`, `server_tls_sslmode = "verify-full"`, fmt.Sprintf("server_tls_ca_file = %q", a.CA))
	s.pooler = startPooler(g.t, s.settings)
	return s
}
