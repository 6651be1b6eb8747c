package failover

import (
	"fmt"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// transitions are the reasons of the rows of SHOW ELECTIONS that are of a kind.
func transitions(g *Group, kind string) (reasons []string) {
	for _, r := range g.Rows("SHOW ELECTIONS") {
		if r["kind"] == kind {
			reasons = append(reasons, r["reason"])
		}
	}
	return reasons
}

// acknowledge commits 200 rows through Fencepost, one by one, and says when the first was acknowledged.
func acknowledge(g *Group) (first time.Time) {
	g.T.Helper()
	c := MustLogin(g.T, g.Transaction())
	defer c.Terminate()
	for n := range 200 {
		_, err := c.Query(fmt.Sprintf("INSERT INTO written VALUES ('acknowledged', %d) RETURNING n", n))
		if Must(g.T, err); n == 0 {
			first = time.Now()
		}
	}
	return first
}

// An asynchronous failover loses acknowledged rows. The servers say how much WAL that is, and Fencepost must not say more.
func TestLostTailIsTold(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, heir := g.Node, g.Nodes[1]
	g.SQL("CHECKPOINT") // The first probe may have seen WAL that is not flushed yet, and that must arrive too.
	g.Detach(heir)
	whole := time.Now()
	g.Seen(old)
	began := acknowledge(g)
	committed := g.Position(old, "pg_current_wal_flush_lsn")
	g.Seen(old)
	Must(t, old.Kill())
	g.Promote(heir)
	g.Elects(heir, "healthy")
	Same(t, "rows that arrived", g.Value("SELECT count(*)::text FROM written"), "0")
	fork := g.Position(heir, "pg_last_wal_replay_lsn")

	g.Logs("shard: lost tail")
	told := transitions(g, "lost tail")
	if len(told) != 1 {
		t.Fatalf("SHOW ELECTIONS tells of %d lost tails:\n%s", len(told), g.Said())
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
	g.Logs("shard: lost tail", `"warn"`, told[0])
	Same(t, "bytes", metric(g, "fencepost_shard_lost_wal_bytes_total"), float64(bytes))
	Same(t, "tails", metric(g, "fencepost_shard_lost_tails_total"), 1)
	Same(t, "since", int64(metric(g, "fencepost_shard_lost_since_timestamp_seconds")), since.Unix())
	Mentions(t, "explain", explained(g), told[0])
	Mentions(t, "the story", statusPage(g), told[0])

	// The background writer may add a record at any moment, so only the crash recovery can say where the old primary's WAL ended.
	Must(t, old.Start(t.Context()))
	end := g.Position(old, "pg_last_wal_replay_lsn")
	if bytes < committed-fork || bytes > end-fork {
		t.Errorf("%d to %d bytes are lost: %s", committed-fork, end-fork, told[0])
	}
}

// The last commits fall between two probes. The old primary tells of them when it is back from its crash.
func TestLostTailIsToldLate(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, heir := g.Node, g.Nodes[1]
	g.Detach(heir)
	Must(t, g.Pooler.Process().Signal(syscall.SIGSTOP))
	g.Fill("unseen", 1000)
	committed := g.Position(old, "pg_current_wal_flush_lsn")
	Should(t, old.Kill())
	Must(t, g.Pooler.Process().Signal(syscall.SIGCONT))
	g.Promote(heir)
	g.Elects(heir, "healthy")
	Must(t, old.Start(t.Context()))
	g.Logs("shard: lost tail")
	fork, end := g.Position(heir, "pg_last_wal_replay_lsn"), g.Position(old, "pg_last_wal_replay_lsn")
	if bytes := int64(metric(g, "fencepost_shard_lost_wal_bytes_total")); bytes < committed-fork || bytes > end-fork {
		t.Errorf("%d to %d bytes are lost, not %d", committed-fork, end-fork, bytes)
	}
}

// WAL that does not arrive is no alarm where it holds no acknowledged commit.
func TestNoTailIsLost(t *testing.T) {
	t.Parallel()
	for name, failover := range map[string]func(g *Group, old, heir *pgcluster.Node){
		"clean switchover": func(g *Group, old, heir *pgcluster.Node) {
			acknowledge(g)
			Must(g.T, old.Stop(g.T.Context(), pgcluster.Fast))
			g.Promote(heir)
			g.Elects(heir, "healthy")
			Must(g.T, old.Start(g.T.Context()))
			g.Seen(old)
		},
		"the old primary lives on, idle": func(g *Group, old, heir *pgcluster.Node) {
			acknowledge(g)
			g.Seen(old)
			g.Detach(heir)
			g.SQL("CHECKPOINT")
			g.Seen(old)
			g.Promote(heir)
			g.Elects(heir, "healthy")
			g.Seen(old)
		},
		"synchronous": func(g *Group, old, heir *pgcluster.Node) {
			Must(g.T, old.Configure(map[string]string{"synchronous_standby_names": "*"}))
			Await(g.T, "the standby is synchronous", func() bool {
				return g.Holds(old, "EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
			})
			acknowledge(g)
			g.Detach(heir)
			c := MustLogin(g.T, g.Transaction())
			defer c.Terminate()
			Must(g.T, c.Send(Query("INSERT INTO written VALUES ('never acknowledged', 1)")))
			Await(g.T, "the commit waits", func() bool {
				return g.Holds(old, "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')")
			})
			g.Seen(old)
			Must(g.T, old.Kill())
			g.Promote(heir)
			g.Elects(heir, "healthy")
			g.Logs("shard: unconfirmed tail", `"info"`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}})
			failover(g, g.Node, g.Nodes[1])
			Same(t, "rows that arrived", g.Value("SELECT count(*)::text FROM written"), "200")
			Same(t, "lost tails", fmt.Sprint(transitions(g, "lost tail")), "[]")
			Same(t, "lost bytes", metric(g, "fencepost_shard_lost_wal_bytes_total"), 0)
		})
	}
}
