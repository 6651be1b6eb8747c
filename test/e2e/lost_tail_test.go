package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
)

// transitions are the reasons of the rows of SHOW ELECTIONS that are of a kind.
func (g *group) transitions(kind string) (reasons []string) {
	for _, r := range g.rows("SHOW ELECTIONS") {
		if r["kind"] == kind {
			reasons = append(reasons, r["reason"])
		}
	}
	return reasons
}

func (g *group) position(n *pgcluster.Node, function string) (lsn int64) {
	g.t.Helper()
	must(g.t, n.QueryRow(g.t.Context(), "SELECT ("+function+"() - '0/0')::bigint", &lsn))
	return lsn
}

// acknowledge commits 200 rows through Fencepost, one by one, and says when the first was acknowledged.
func (g *group) acknowledge() (first time.Time) {
	g.t.Helper()
	c := mustLogin(g.t, g.transaction())
	defer c.close()
	for n := range 200 {
		_, err := c.query(fmt.Sprintf("INSERT INTO written VALUES ('acknowledged', %d) RETURNING n", n))
		if must(g.t, err); n == 0 {
			first = time.Now()
		}
	}
	return first
}

// An asynchronous failover loses acknowledged rows. The servers say how much WAL that is, and Fencepost must not say more.
func TestLostTailIsTold(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	old, heir := g.node, g.nodes[1]
	g.detach(heir)
	whole := time.Now()
	g.seen(old)
	began := g.acknowledge()
	committed := g.position(old, "pg_current_wal_flush_lsn")
	g.seen(old)
	must(t, old.Kill())
	g.promote(heir)
	g.elects(heir, "healthy")
	same(t, "rows that arrived", g.value("SELECT count(*)::text FROM written"), "0")
	fork := g.position(heir, "pg_last_wal_replay_lsn")

	g.logs("shard: lost tail")
	told := g.transitions("lost tail")
	if len(told) != 1 {
		t.Fatalf("SHOW ELECTIONS tells of %d lost tails:\n%s", len(told), g.said())
	}
	parts := regexp.MustCompile(`at least (\d+) bytes of WAL .* since (.* UTC) may be missing`).FindStringSubmatch(told[0])
	if parts == nil {
		t.Fatal(told[0])
	}
	bytes, _ := strconv.ParseInt(parts[1], 10, 64)
	since, err := time.Parse("2006-01-02 15:04:05.000 MST", parts[2])
	if err != nil || since.After(began) || since.Before(whole.Add(-time.Millisecond)) {
		t.Errorf("nothing was missing at %v, the first lost commit came at %v: %s, %v", whole, began, told[0], err)
	}
	g.logs("shard: lost tail", `"warn"`, told[0])
	same(t, "bytes", g.metric("fencepost_shard_lost_wal_bytes_total"), float64(bytes))
	same(t, "tails", g.metric("fencepost_shard_lost_tails_total"), 1)
	same(t, "since", int64(g.metric("fencepost_shard_lost_since_timestamp_seconds")), since.Unix())
	mentions(t, "explain", g.explained(), told[0])
	mentions(t, "the story", g.statusPage(), told[0])

	// The background writer may add a record at any moment, so only the crash recovery can say where the old primary's WAL ended.
	must(t, old.Start(t.Context()))
	end := g.position(old, "pg_last_wal_replay_lsn")
	if bytes < committed-fork || bytes > end-fork {
		t.Errorf("%d to %d bytes are lost: %s", committed-fork, end-fork, told[0])
	}
}

// The last commits fall between two probes. The old primary tells of them when it is back from its crash.
func TestLostTailIsToldLate(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	old, heir := g.node, g.nodes[1]
	g.detach(heir)
	must(t, g.pooler.Process().Signal(syscall.SIGSTOP))
	g.fill("unseen", 1000)
	committed := g.position(old, "pg_current_wal_flush_lsn")
	should(t, old.Kill())
	must(t, g.pooler.Process().Signal(syscall.SIGCONT))
	g.promote(heir)
	g.elects(heir, "healthy")
	must(t, old.Start(t.Context()))
	g.logs("shard: lost tail")
	fork, end := g.position(heir, "pg_last_wal_replay_lsn"), g.position(old, "pg_last_wal_replay_lsn")
	if bytes := int64(g.metric("fencepost_shard_lost_wal_bytes_total")); bytes < committed-fork || bytes > end-fork {
		t.Errorf("%d to %d bytes are lost, not %d", committed-fork, end-fork, bytes)
	}
}

// WAL that does not arrive is no alarm where it holds no acknowledged commit.
func TestNoTailIsLost(t *testing.T) {
	t.Parallel()
	for name, failover := range map[string]func(g *group, old, heir *pgcluster.Node){
		"clean switchover": func(g *group, old, heir *pgcluster.Node) {
			g.acknowledge()
			must(g.t, old.Stop(g.t.Context(), pgcluster.Fast))
			g.promote(heir)
			g.elects(heir, "healthy")
			must(g.t, old.Start(g.t.Context()))
			g.seen(old)
		},
		"the old primary lives on, idle": func(g *group, old, heir *pgcluster.Node) {
			g.acknowledge()
			g.seen(old)
			g.detach(heir)
			g.sql("CHECKPOINT")
			g.seen(old)
			g.promote(heir)
			g.elects(heir, "healthy")
			g.seen(old)
		},
		"synchronous": func(g *group, old, heir *pgcluster.Node) {
			must(g.t, old.Configure(map[string]string{"synchronous_standby_names": "*"}))
			await(g.t, "the standby is synchronous", func() bool {
				return g.holds(old, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
			})
			g.acknowledge()
			g.detach(heir)
			c := mustLogin(g.t, g.transaction())
			defer c.close()
			must(g.t, c.send(query("INSERT INTO written VALUES ('never acknowledged', 1)")))
			await(g.t, "the commit waits", func() bool {
				return g.holds(old, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')")
			})
			g.seen(old)
			must(g.t, old.Kill())
			g.promote(heir)
			g.elects(heir, "healthy")
			g.logs("shard: unconfirmed tail", `"info"`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, front{standbys: 1})
			failover(g, g.node, g.nodes[1])
			same(t, "rows that arrived", g.value("SELECT count(*)::text FROM written"), "200")
			same(t, "lost tails", fmt.Sprint(g.transitions("lost tail")), "[]")
			same(t, "lost bytes", g.metric("fencepost_shard_lost_wal_bytes_total"), 0)
		})
	}
}
