package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
)

// The monitors of these tests log in as a role without privileges, which may not see what a standby receives.

// holds reports whether a condition in SQL is true on a server.
func (g *group) holds(n *pgcluster.Node, condition string) (so bool) {
	g.t.Helper()
	must(g.t, n.QueryRow(g.t.Context(), "SELECT "+condition, &so))
	return so
}

// detach lets a standby catch up, and then takes its upstream away.
func (g *group) detach(n *pgcluster.Node) {
	g.t.Helper()
	var end string
	must(g.t, g.node.QueryRow(g.t.Context(), "SELECT pg_current_wal_flush_lsn()::text", &end))
	await(g.t, "the standby has caught up", func() bool { return g.holds(n, "pg_last_wal_replay_lsn() >= '"+end+"'") })
	must(g.t, n.Configure(map[string]string{"primary_conninfo": ""}))
	await(g.t, "its receiver has ended", func() bool { return g.holds(n, "NOT EXISTS (SELECT FROM pg_stat_wal_receiver)") })
}

// fill commits so many rows on the primary.
func (g *group) fill(who string, rows int) {
	g.t.Helper()
	g.sql(fmt.Sprintf("INSERT INTO written SELECT '%s', generate_series(1, %d)", who, rows))
}

// seen waits until Fencepost has an answer that the server gave after this call began.
func (g *group) seen(n *pgcluster.Node) {
	g.t.Helper()
	g.seenHost(n.Addr())
}

// seenHost is seen for a host by its name in the settings.
func (g *group) seenHost(host string) {
	g.t.Helper()
	began := time.Now()
	await(g.t, host+" is asked again", func() bool {
		passed := time.Since(began)
		age, err := strconv.Atoi(g.replication(host)["evidence_age_ms"])
		return err == nil && int64(age) < passed.Milliseconds()
	})
}

func (g *group) metric(name string, labels ...string) float64 {
	g.t.Helper()
	m, err := g.pooler.Metrics(g.t.Context())
	must(g.t, err)
	return m.Sum(name, labels...)
}

// explained is all that `fencepost explain` says.
func (g *group) explained() string {
	var b strings.Builder
	for _, r := range g.rows("SHOW EXPLANATIONS") {
		fmt.Fprintln(&b, r["text"])
	}
	return b.String()
}

// statusPage is the first page as a browser gets it.
func (g *group) statusPage() string {
	g.t.Helper()
	request, err := http.NewRequestWithContext(g.t.Context(), http.MethodGet, "http://"+g.pooler.HTTP+"/", nil)
	must(g.t, err)
	request.Header.Set("Accept", "text/html")
	answer, err := http.DefaultClient.Do(request)
	must(g.t, err)
	var b strings.Builder
	must(g.t, answer.Write(&b))
	return b.String()
}

func mentions(t testing.TB, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, text)
		}
	}
}

// A standby that receives nothing has replayed all that it has. It lags all the same, and gets no reads beyond a limit.
func TestLagIsMeasuredAgainstThePrimary(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"max_lag_time": `"1s"`, "max_lag_bytes": "100_000"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, front{standbys: 1, shard: []string{name + " = " + limit}})
			standby, receiver := g.nodes[1], 0
			must(t, standby.QueryRow(t.Context(), "SELECT pid FROM pg_stat_wal_receiver", &receiver))
			must(t, syscall.Kill(receiver, syscall.SIGSTOP))
			defer syscall.Kill(receiver, syscall.SIGCONT)
			began := time.Now()
			g.fill("unseen", 5000)
			g.notes(standby.Addr(), "reads=no", "note="+name)
			g.reads("prefer-standby", g.node)
			await(t, "the lag is a second", func() bool { return g.metric("fencepost_host_lag_seconds") >= 1 })
			row := g.replication(standby.Addr())
			ms, _ := strconv.Atoi(row["lag_ms"])
			bytes, _ := strconv.Atoi(row["lag_bytes"])
			if ms < 1000 || int64(ms) > time.Since(began).Milliseconds()+1000 || bytes < 300_000 || g.metric("fencepost_host_lag_bytes") < 300_000 {
				t.Errorf("after %v: %v", time.Since(began), row)
			}

			// A new process cannot know for how long the standby has lacked that.
			g.pooler.end(t)
			g.settings.shard = strings.Replace(g.settings.shard, `"1s"`, `"1h"`, 1)
			g.pooler = startPooler(t, g.settings)
			g.notes(standby.Addr(), "reads=no", "note="+name)

			must(t, syscall.Kill(receiver, syscall.SIGCONT))
			g.notes(standby.Addr(), "reads=yes")
			g.reads("standby", standby)
		})
	}
}

// An open transaction leaves WAL on an idle primary that no standby can replay: the rest of a page that is not flushed, and half a record.
func TestIdlePrimaryMakesNoStandbyLate(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{`max_lag_time = "1s"`}})
	standby := g.nodes[1]
	g.fill("last commit", 1)
	c := mustLogin(t, g.transaction())
	defer c.close()
	_, err := c.query("BEGIN; SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	must(t, err)
	await(t, "the standby has half a record", func() bool {
		return g.holds(standby, "pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() + 1000")
	})
	g.seen(standby)
	g.notes(standby.Addr(), "reads=yes")
	var row map[string]string
	notLate := func() bool {
		row = g.replication(standby.Addr())
		return !strings.Contains(row["note"], "max_lag_time")
	}
	if !poll.Stays(2500*time.Millisecond, notLate) {
		t.Errorf("the standby has all that it can have: %v", row)
	}
}

// After a promotion the other standby still follows the old primary. No limit is set.
func TestStandbyLeftBehind(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2})
	heir, other := g.nodes[1], g.nodes[2]
	must(t, g.node.Stop(t.Context(), pgcluster.Fast))
	g.promote(heir)
	g.elects(heir, "healthy")
	g.fill("after", 1000)
	g.reads("prefer-standby", heir)
	g.notes(other.Addr(), "reads=no", "note=left behind on timeline 1")
	g.logs("shard: left behind", other.Addr())
	same(t, "the metric", g.metric("fencepost_host_left_behind", "host", other.Addr()), 1)
	mentions(t, "the hint", g.shard()["hint"], other.Addr(), "primary_conninfo")
	mentions(t, "the page", g.statusPage(), "has a standby that is left behind")

	// Without a primary old data is better than none.
	must(t, heir.Stop(t.Context(), pgcluster.Fast))
	g.elects(nil, "unhealthy failover")
	g.notes(other.Addr(), "reads=yes")
	must(t, heir.Start(t.Context()))
	g.elects(heir, "healthy")
	g.notes(other.Addr(), "reads=no")

	// Its control file goes on showing timeline 1.
	must(t, other.Follow(t.Context(), heir))
	g.notes(other.Addr(), "reads=yes")
	g.reads("standby", other)
	same(t, "the metric", g.metric("fencepost_host_left_behind", "host", other.Addr()), 0)
	same(t, "lost tails after clean shutdowns", g.metric("fencepost_shard_lost_tails_total"), 0)
}

// `explain` names the standby to promote. The other one is promoted, so the first has WAL that the new primary never had: its
// position is ahead, and means nothing.
func TestStandbyBeyondTheFork(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2})
	heir, ahead := g.nodes[1], g.nodes[2]
	g.detach(heir)
	g.fill("lost", 3000)
	g.detach(ahead)
	must(t, g.node.Kill())
	g.elects(nil, "unhealthy failover")
	g.seen(ahead)
	mentions(t, "explain", g.explained(), "The standby that is furthest ahead is "+ahead.Addr())

	g.promote(heir)
	g.elects(heir, "healthy")
	g.notes(ahead.Addr(), "reads=no", "note=left behind on timeline 1")
	g.logs("shard: lost tail") // the standby saw it, if the monitor of the primary did not
	g.fill("passes it", 6000)
	g.seen(heir)
	g.seen(ahead)
	g.reads("prefer-standby", heir)
}
