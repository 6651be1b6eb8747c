package failover

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// clientOn logs clients with a target in until one is served by n, and returns that one after it has run sql there.
func clientOn(g *Group, n *pgcluster.Node, at Place, target, sql string) *Raw {
	g.T.Helper()
	var c *Raw
	Must(g.T, poll.Eventually(func() (_ bool, err error) {
		if c, err = at.Login("options", "-c fencepost.target="+target); err != nil {
			return false, err
		}
		port, err := c.Query(sql + "; SELECT inet_server_port()")
		if port != fmt.Sprint(n.Port) {
			c.Terminate()
			return false, nil
		}
		return true, err
	}))
	g.T.Cleanup(c.Terminate)
	return c
}

// told checks the next error that a client gets, after it has sent sql unless that is "".
func told(g *Group, what string, c *Raw, sql, code string) {
	g.T.Helper()
	if sql != "" {
		Must(g.T, c.Send(Query(sql)))
	}
	if got, err := c.First("EZ"); err != nil || !strings.HasSuffix(got, "E["+code+"]") {
		g.T.Errorf("%s: %s, %v; want %s", what, got, err, code)
	}
}

// What a client asked for makes no difference to a lease on a primary that is deposed, living or frozen.
func TestDeposedPrimaryLosesEveryTarget(t *testing.T) {
	t.Parallel()
	for _, frozen := range []bool{false, true} {
		t.Run(fmt.Sprintf("frozen %t", frozen), func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Standbys: 1})
			old, next := g.Nodes[0], g.Nodes[1]
			way, err := relay.Listen(next.Addr())
			Must(t, err)
			defer way.Close()
			way.Lead("") // so that prefer-standby gets the primary
			g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", old.Addr(), way.Addr())
			g.Pooler = StartPooler(t, g.Settings)
			g.Elects(old, "healthy")
			type clients struct{ idle, listens, open, reads *Raw }
			all := map[string]clients{}
			for _, target := range []string{"any", "prefer-standby"} {
				all[target] = clients{
					clientOn(g, old, g.Session(), target, ""), clientOn(g, old, g.Session(), target, "LISTEN a"),
					clientOn(g, old, g.Transaction(), target, "BEGIN; INSERT INTO written VALUES ('"+target+"', 1)"), clientOn(g, old, g.Transaction(), target, "BEGIN"),
				}
			}
			if frozen {
				Must(t, old.Freeze())
				defer func() { Must(t, old.Thaw()) }()
			}
			for _, c := range all {
				Must(t, c.reads.Send(Query("SELECT pg_sleep(60)")))
			}
			g.Promote(next)
			way.Lead(next.Addr())
			for target, c := range all {
				told(g, target+": a read under way", c.reads, "", "57P01")
				told(g, target+": an idle session", c.idle, "", "57P01")
				told(g, target+": a listener", c.listens, "", "57P01")
				told(g, target+": COMMIT", c.open, "COMMIT", "57P01")
			}
			if !frozen {
				var rows int
				Must(t, old.ExecIn(t.Context(), "e2e", "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM written); END $$"))
				Must(t, old.QueryRow(t.Context(), "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", &rows))
			}
		})
	}
}

// A session that began on a standby may write there after a promotion: it stays only as long as that server is the primary.
func TestSessionsOnAPromotedStandby(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 3})
	first, second, rehearsal := g.Nodes[1], g.Nodes[2], g.Nodes[3]
	g.Settings.Shard = fmt.Sprintf(`hosts = [%q, %q, %q, { addr = %q, role = "replica" }]`, g.Node.Addr(), first.Addr(), second.Addr(), rehearsal.Addr()) +
		"\nstandby_balance = \"round_robin\"\n" + FollowPromotions
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	stays, stray := clientOn(g, first, g.Session(), "prefer-standby", ""), clientOn(g, rehearsal, g.Session(), "any", "")
	reads := clientOn(g, first, g.Session(), "standby", "BEGIN")
	astray := clientOn(g, rehearsal, g.Session(), "standby", "BEGIN")

	Promoted(t, rehearsal)
	told(g, "a session on a promoted server that is not elected", stray, "", "57P01")
	told(g, "a write behind a transaction of target standby there", astray, "COMMIT; INSERT INTO written VALUES ('astray', 1)", "57P01")

	g.Promote(first)
	g.Elects(first, "healthy")
	g.By("a write of a session whose standby was elected", first)(stays.Where(true))
	g.By("a transaction of target standby", first)(reads.Where(false))

	Must(t, second.Follow(t.Context(), first))
	g.Until(second, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE received_tli = 2 AND status = 'streaming')")
	g.SQL("INSERT INTO written VALUES ('second', 1)")
	g.Until(second, "SELECT pg_last_wal_replay_lsn() >= '"+g.Value("SELECT pg_current_wal_lsn()::text")+"'")
	g.Promote(second)
	g.Elects(second, "healthy")
	told(g, "that session when its server is deposed", stays, "", "57P01")
	told(g, "that transaction", reads, "SELECT 1", "57P01")
}

// An address of the primary that leads to the deposed one again gives no client a connection to it.
func TestNoTargetGetsAServerBelowTheFloor(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	g.Promote(next)
	way, err := relay.Listen(next.Addr())
	Must(t, err)
	defer way.Close()
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]", way.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	clientOn(g, next, g.Session(), "any", "") // it keeps the pool's only connection
	g.Set(ShortWait...)
	way.Lead(old.Addr())
	if port, _ := Served(g.Session(), true, "options", "-c fencepost.target=any"); port == fmt.Sprint(old.Port) {
		t.Error("the deposed primary has acknowledged a write")
	}
}
