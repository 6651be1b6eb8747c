package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// Hosts come, go and change places while clients write and read: no client notices, no server connection to the primary
// is replaced, the primary and its epoch stay.
func TestReloadHosts(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	primary, one, two := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	stays := MustLogin(t, g.Session())
	pid, err := stays.Query("SELECT pg_backend_pid()")
	Must(t, err)
	w := g.StartWriters("transaction", 2)
	reader := MustLogin(t, g.Transaction(), "options", "-c fencepost.target=prefer-standby")
	epoch := g.Shard()["epoch"]
	for _, list := range []string{Hosts(two, one, primary), Hosts(primary, two), Hosts(primary), Hosts(one, primary), Hosts(two, primary, one)} {
		g.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "hosts", list) })
		g.Command("RELOAD")
		Must(t, poll.Eventually(func() (bool, error) {
			if _, err := reader.Where(false); err != nil {
				return false, fmt.Errorf("a reader, after %s: %w", list, err)
			}
			for _, n := range g.Nodes { // a removed host is left alone
				if !strings.Contains(list, n.Addr()) {
					var left int
					const ours = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
					if err := n.QueryRow(t.Context(), ours, &left); err != nil || left > 0 {
						return false, err
					}
				}
			}
			rows := g.Rows("SHOW REPLICATION")
			for _, r := range rows {
				if !strings.Contains(list, r["host"]) || r["role"] == "unknown" {
					return false, nil
				}
			}
			return len(rows) == strings.Count(list, ":"), nil
		}))
		w.All("reload with "+list, time.Now(), primary)
	}
	g.Elects(primary, "healthy") // one late probe makes the shard unhealthy for a moment, within the same epoch
	if row := g.Shard(); row["epoch"] != epoch {
		t.Errorf("after the reloads: %v, the epoch was %s\n%s", row, epoch, g.Said())
	}
	stays.Asks(t, "SELECT pg_backend_pid()", pid)
	stays.Terminate()
	reader.Terminate()
	w.Verdict("")
	g.None()
}

// With fence = always each write is fenced, with off none, with auto those in doubt; all of them follow a failover.
func TestFenceModes(t *testing.T) {
	t.Parallel()
	sections := ""
	modes := []string{"always", "auto", "off"}
	for _, m := range modes {
		sections += fmt.Sprintf("[databases.%[1]s]\nshard = \"main\"\ndbname = \"e2e\"\nfence = %[1]q\n", m)
	}
	g := NewGroup(t, Front{Standbys: 1, Sections: sections})
	const writes = 20
	round := func() {
		t.Helper()
		for _, m := range modes {
			c := MustLogin(t, g.Mode(m))
			for range writes {
				g.By("a write with fence = "+m, g.Node)(c.Where(true))
			}
			c.Terminate()
		}
	}
	round()
	before := fences(g)
	if before["always"] < writes || before["off"] != 0 || before["auto"] >= writes {
		t.Errorf("fences after %d writes each: %v", writes, before)
	}
	Must(t, g.Nodes[0].Kill())
	g.Promote(g.Nodes[1])
	round()
	after := fences(g)
	if after["always"]-before["always"] < writes || after["off"] != 0 {
		t.Errorf("fences after a failover: %v, before it %v", after, before)
	}
	t.Logf("fences: %v, and after a failover %v", before, after)
	g.None()
}

// fences counts the fences that said yes, by database.
func fences(g *Group) map[string]float64 {
	g.T.Helper()
	m, err := g.Pooler.Metrics(g.T.Context())
	Must(g.T, err)
	return m.By("fencepost_pool_fences_total", "database", `verdict="ok"`)
}

// Nobody watches the primary of a shard that is gone: a transaction on it ends, and gives up its locks.
func TestReloadRemovesAShard(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	g.Settings.Sections = "[shards.extra]\n" + Hosts(g.Nodes...) + "\n[databases.extra]\nshard = \"extra\"\ndbname = \"e2e\"\n"
	g.Pooler = StartPooler(t, g.Settings)
	c := MustLogin(t, g.Mode("extra"))
	_, err := c.Query("BEGIN; LOCK written")
	Must(t, err)
	g.Pooler.Edit(t, func(text string) string {
		s := product.Settings{}
		Must(t, s.Add(text))
		delete(s["shards"], "extra")
		delete(s["databases"], "extra")
		return s.Text()
	})
	g.Command("RELOAD")
	if said, err := c.First("E"); err != nil || !strings.HasSuffix(said, "E[57P01]") {
		t.Fatalf("the open transaction: %s, %v", said, err)
	}
	g.SQL("SET lock_timeout = '20s'; LOCK written")
}
