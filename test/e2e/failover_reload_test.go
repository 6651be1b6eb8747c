package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// Hosts come, go and change places while clients write and read: no client notices, no server connection to the primary
// is replaced, the primary and its epoch stay.
func TestReloadHosts(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2})
	primary, one, two := g.nodes[0], g.nodes[1], g.nodes[2]
	stays := mustLogin(t, g.session())
	pid, err := stays.query("SELECT pg_backend_pid()")
	must(t, err)
	w := g.startWriters("transaction", 2)
	reader := mustLogin(t, g.transaction(), "options", "-c fencepost.target=prefer-standby")
	epoch := g.shard()["epoch"]
	for _, list := range []string{hosts(two, one, primary), hosts(primary, two), hosts(primary), hosts(one, primary), hosts(two, primary, one)} {
		g.pooler.rewrite(t, func(text string) string { return replaceLine(text, "hosts", list) })
		g.command("RELOAD")
		must(t, poll.Eventually(func() (bool, error) {
			if _, err := reader.where(false); err != nil {
				return false, fmt.Errorf("a reader, after %s: %w", list, err)
			}
			for _, n := range g.nodes { // a removed host is left alone
				if !strings.Contains(list, n.Addr()) {
					var left int
					const ours = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
					if err := n.QueryRow(t.Context(), ours, &left); err != nil || left > 0 {
						return false, err
					}
				}
			}
			rows := g.rows("SHOW REPLICATION")
			for _, r := range rows {
				if !strings.Contains(list, r["host"]) || r["role"] == "unknown" {
					return false, nil
				}
			}
			return len(rows) == strings.Count(list, ":"), nil
		}))
		w.all("reload with "+list, time.Now(), primary)
	}
	g.elects(primary, "healthy") // one late probe makes the shard unhealthy for a moment, within the same epoch
	if row := g.shard(); row["epoch"] != epoch {
		t.Errorf("after the reloads: %v, the epoch was %s\n%s", row, epoch, g.said())
	}
	stays.asks(t, "SELECT pg_backend_pid()", pid)
	stays.close()
	reader.close()
	w.verdict("")
	g.none()
}

// With fence = always each write is fenced, with off none, with auto those in doubt; all of them follow a failover.
func TestFenceModes(t *testing.T) {
	t.Parallel()
	sections := ""
	modes := []string{"always", "auto", "off"}
	for _, m := range modes {
		sections += fmt.Sprintf("[databases.%[1]s]\nshard = \"main\"\ndbname = \"e2e\"\nfence = %[1]q\n", m)
	}
	g := newGroup(t, front{standbys: 1, sections: sections})
	const writes = 20
	round := func() {
		t.Helper()
		for _, m := range modes {
			c := mustLogin(t, g.mode(m))
			for range writes {
				g.by("a write with fence = "+m, g.node)(c.where(true))
			}
			c.close()
		}
	}
	round()
	before := g.fences()
	if before["always"] < writes || before["off"] != 0 || before["auto"] >= writes {
		t.Errorf("fences after %d writes each: %v", writes, before)
	}
	must(t, g.nodes[0].Kill())
	g.promote(g.nodes[1])
	round()
	after := g.fences()
	if after["always"]-before["always"] < writes || after["off"] != 0 {
		t.Errorf("fences after a failover: %v, before it %v", after, before)
	}
	t.Logf("fences: %v, and after a failover %v", before, after)
	g.none()
}

// fences counts the fences that said yes, by database.
func (g *group) fences() map[string]float64 {
	g.t.Helper()
	m, err := g.pooler.Metrics(g.t.Context())
	must(g.t, err)
	return m.By("fencepost_pool_fences_total", "database", `verdict="ok"`)
}

// Nobody watches the primary of a shard that is gone: a transaction on it ends, and gives up its locks.
func TestReloadRemovesAShard(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1})
	g.settings.sections = "[shards.extra]\n" + hosts(g.nodes...) + "\n[databases.extra]\nshard = \"extra\"\ndbname = \"e2e\"\n"
	g.pooler = startPooler(t, g.settings)
	c := mustLogin(t, g.mode("extra"))
	_, err := c.query("BEGIN; LOCK written")
	must(t, err)
	g.pooler.rewrite(t, func(text string) string {
		s := product.Settings{}
		must(t, s.Add(text))
		delete(s["shards"], "extra")
		delete(s["databases"], "extra")
		return s.Text()
	})
	g.command("RELOAD")
	if said, err := c.first("E"); err != nil || !strings.HasSuffix(said, "E[57P01]") {
		t.Fatalf("the open transaction: %s, %v", said, err)
	}
	g.sql("SET lock_timeout = '20s'; LOCK written")
}
