package e2e

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
)

// on logs clients with a target in until one is served by n, and returns that one after it has run sql there.
func (g *group) on(n *pgcluster.Node, at place, target, sql string) *raw {
	g.t.Helper()
	var c *raw
	must(g.t, poll.Eventually(func() (_ bool, err error) {
		if c, err = at.login("options", "-c fencepost.target="+target); err != nil {
			return false, err
		}
		port, err := c.query(sql + "; SELECT inet_server_port()")
		if port != fmt.Sprint(n.Port) {
			c.close()
			return false, nil
		}
		return true, err
	}))
	g.t.Cleanup(c.close)
	return c
}

// told checks the next error that a client gets, after it has sent sql unless that is "".
func (g *group) told(what string, c *raw, sql, code string) {
	g.t.Helper()
	if sql != "" {
		must(g.t, c.send(query(sql)))
	}
	if got, err := c.first("EZ"); err != nil || !strings.HasSuffix(got, "E["+code+"]") {
		g.t.Errorf("%s: %s, %v; want %s", what, got, err, code)
	}
}

// What a client asked for makes no difference to a lease on a primary that is deposed, living or frozen.
func TestDeposedPrimaryLosesEveryTarget(t *testing.T) {
	t.Parallel()
	for _, frozen := range []bool{false, true} {
		t.Run(fmt.Sprintf("frozen %t", frozen), func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, front{standbys: 1})
			old, next := g.nodes[0], g.nodes[1]
			way, err := relay.Listen(next.Addr())
			must(t, err)
			defer way.Close()
			way.Lead("") // so that prefer-standby gets the primary
			g.settings.shard = fmt.Sprintf("hosts = [%q, %q]", old.Addr(), way.Addr())
			g.pooler = startPooler(t, g.settings)
			g.elects(old, "healthy")
			type clients struct{ idle, listens, open, reads *raw }
			all := map[string]clients{}
			for _, target := range []string{"any", "prefer-standby"} {
				all[target] = clients{
					g.on(old, g.session(), target, ""), g.on(old, g.session(), target, "LISTEN a"),
					g.on(old, g.transaction(), target, "BEGIN; INSERT INTO written VALUES ('"+target+"', 1)"), g.on(old, g.transaction(), target, "BEGIN"),
				}
			}
			if frozen {
				must(t, old.Freeze())
				defer func() { must(t, old.Thaw()) }()
			}
			for _, c := range all {
				must(t, c.reads.send(query("SELECT pg_sleep(60)")))
			}
			g.promote(next)
			way.Lead(next.Addr())
			for target, c := range all {
				g.told(target+": a read under way", c.reads, "", "57P01")
				g.told(target+": an idle session", c.idle, "", "57P01")
				g.told(target+": a listener", c.listens, "", "57P01")
				g.told(target+": COMMIT", c.open, "COMMIT", "57P01")
			}
			if !frozen {
				var rows int
				must(t, old.ExecIn(t.Context(), "e2e", "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM written); END $$"))
				must(t, old.QueryRow(t.Context(), "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", &rows))
			}
		})
	}
}

// A session that began on a standby may write there after a promotion: it stays only as long as that server is the primary.
func TestSessionsOnAPromotedStandby(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 3})
	first, second, rehearsal := g.nodes[1], g.nodes[2], g.nodes[3]
	g.settings.shard = fmt.Sprintf(`hosts = [%q, %q, %q, { addr = %q, role = "replica" }]`, g.node.Addr(), first.Addr(), second.Addr(), rehearsal.Addr()) +
		"\nstandby_balance = \"round_robin\""
	g.pooler = startPooler(t, g.settings)
	g.elects(g.node, "healthy")
	stays, stray := g.on(first, g.session(), "prefer-standby", ""), g.on(rehearsal, g.session(), "any", "")
	reads := g.on(first, g.session(), "standby", "BEGIN")
	astray := g.on(rehearsal, g.session(), "standby", "BEGIN")

	promoted(t, rehearsal)
	g.told("a session on a promoted server that is not elected", stray, "", "57P01")
	g.told("a write behind a transaction of target standby there", astray, "COMMIT; INSERT INTO written VALUES ('astray', 1)", "57P01")

	g.promote(first)
	g.elects(first, "healthy")
	g.by("a write of a session whose standby was elected", first)(stays.where(true))
	g.by("a transaction of target standby", first)(reads.where(false))

	must(t, second.Follow(t.Context(), first))
	g.until(second, "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE received_tli = 2 AND status = 'streaming')")
	g.sql("INSERT INTO written VALUES ('second', 1)")
	g.until(second, "SELECT pg_last_wal_replay_lsn() >= '"+g.value("SELECT pg_current_wal_lsn()::text")+"'")
	g.promote(second)
	g.elects(second, "healthy")
	g.told("that session when its server is deposed", stays, "", "57P01")
	g.told("that transaction", reads, "SELECT 1", "57P01")
}

// An address of the primary that leads to the deposed one again gives no client a connection to it.
func TestNoTargetGetsAServerBelowTheFloor(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1})
	old, next := g.nodes[0], g.nodes[1]
	g.promote(next)
	way, err := relay.Listen(next.Addr())
	must(t, err)
	defer way.Close()
	g.settings.shard = fmt.Sprintf("hosts = [%q]", way.Addr())
	g.pooler = startPooler(t, g.settings)
	g.on(next, g.session(), "any", "") // it keeps the pool's only connection
	g.set(shortWait...)
	way.Lead(old.Addr())
	if port, _ := served(g.session(), true, "options", "-c fencepost.target=any"); port == fmt.Sprint(old.Port) {
		t.Error("the deposed primary has acknowledged a write")
	}
}
