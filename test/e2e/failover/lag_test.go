package failover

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
	. "fencepost/test/e2e"
)

func metric(g *Group, name string, labels ...string) float64 {
	g.T.Helper()
	m, err := g.Pooler.Metrics(g.T.Context())
	Must(g.T, err)
	return m.Sum(name, labels...)
}

// explained is all that `fencepost explain` says.
func explained(g *Group) string {
	var b strings.Builder
	for _, r := range g.Rows("SHOW EXPLANATIONS") {
		fmt.Fprintln(&b, r["text"])
	}
	return b.String()
}

// statusPage is the first page as a browser gets it.
func statusPage(g *Group) string {
	g.T.Helper()
	request, err := http.NewRequestWithContext(g.T.Context(), http.MethodGet, "http://"+g.Pooler.HTTP+"/", nil)
	Must(g.T, err)
	request.URL.User = g.Pooler.Login
	request.Header.Set("Accept", "text/html")
	answer, err := http.DefaultClient.Do(request)
	Must(g.T, err)
	var b strings.Builder
	Must(g.T, answer.Write(&b))
	return b.String()
}

// A standby that receives nothing has replayed all that it has. It lags all the same, and gets no reads beyond a limit.
func TestLagIsMeasuredAgainstThePrimary(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"max_lag_time": `"1s"`, "max_lag_bytes": "100_000"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 1, Shard: []string{name + " = " + limit}})
			standby, receiver := g.Nodes[1], 0
			Must(t, standby.QueryRow(t.Context(), "SELECT pid FROM pg_stat_wal_receiver", &receiver))
			Must(t, syscall.Kill(receiver, syscall.SIGSTOP))
			defer syscall.Kill(receiver, syscall.SIGCONT)
			began := time.Now()
			g.Fill("unseen", 5000)
			g.Notes(standby.Addr(), "reads=no", "note="+name)
			g.Reads("prefer-standby", g.Node)
			Await(t, "the lag is a second", func() bool { return metric(g, "fencepost_host_lag_seconds") >= 1 })
			row := g.Replication(standby.Addr())
			ms, _ := strconv.Atoi(row["lag_ms"])
			bytes, _ := strconv.Atoi(row["lag_bytes"])
			if ms < 1000 || int64(ms) > time.Since(began).Milliseconds()+1000 || bytes < 300_000 || metric(g, "fencepost_host_lag_bytes") < 300_000 {
				t.Errorf("after %v: %v", time.Since(began), row)
			}

			// A new process cannot know for how long the standby has lacked that.
			g.Pooler.Finish(t)
			g.Settings.Shard = strings.Replace(g.Settings.Shard, `"1s"`, `"1h"`, 1)
			g.Pooler = StartPooler(t, g.Settings)
			g.Notes(standby.Addr(), "reads=no", "note="+name)

			Must(t, syscall.Kill(receiver, syscall.SIGCONT))
			g.Notes(standby.Addr(), "reads=yes")
			g.Reads("standby", standby)
		})
	}
}

// An open transaction leaves WAL on an idle primary that no standby can replay: the rest of a page that is not flushed, and half a record.
func TestIdlePrimaryMakesNoStandbyLate(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{`max_lag_time = "1s"`}})
	standby := g.Nodes[1]
	g.Fill("last commit", 1)
	c := MustLogin(t, g.Transaction())
	defer c.Terminate()
	_, err := c.Query("BEGIN; SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	Must(t, err)
	Await(t, "the standby has half a record", func() bool {
		return g.Holds(standby, "pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() + 1000")
	})
	g.Seen(standby)
	g.Notes(standby.Addr(), "reads=yes")
	var row map[string]string
	notLate := func() bool {
		row = g.Replication(standby.Addr())
		return !strings.Contains(row["note"], "max_lag_time")
	}
	if !poll.Stays(2500*time.Millisecond, notLate) {
		t.Errorf("the standby has all that it can have: %v", row)
	}
}

// After a promotion the other standby still follows the old primary. No limit is set.
func TestStandbyLeftBehind(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	heir, other := g.Nodes[1], g.Nodes[2]
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	g.Promote(heir)
	g.Elects(heir, "healthy")
	g.Fill("after", 1000)
	g.Reads("prefer-standby", heir)
	g.Notes(other.Addr(), "reads=no", "note=left behind on timeline 1")
	g.Logs("shard: left behind", other.Addr())
	Same(t, "the metric", metric(g, "fencepost_host_left_behind", "host", other.Addr()), 1)
	Mentions(t, "the hint", g.Shard()["hint"], other.Addr(), "primary_conninfo")
	Mentions(t, "the page", statusPage(g), "has a standby that is left behind")

	// Without a primary old data is better than none.
	Must(t, heir.Stop(t.Context(), pgcluster.Fast))
	g.Elects(nil, "unhealthy failover")
	g.Notes(other.Addr(), "reads=yes")
	Must(t, heir.Start(t.Context()))
	g.Elects(heir, "healthy")
	g.Notes(other.Addr(), "reads=no")

	// Its control file goes on showing timeline 1.
	Must(t, other.Follow(t.Context(), heir))
	g.Notes(other.Addr(), "reads=yes")
	g.Reads("standby", other)
	Same(t, "the metric", metric(g, "fencepost_host_left_behind", "host", other.Addr()), 0)
	Same(t, "lost tails after clean shutdowns", metric(g, "fencepost_shard_lost_tails_total"), 0)
}

// `explain` names the standby to promote. The other one is promoted, so the first has WAL that the new primary never had: its
// position is ahead, and means nothing.
func TestStandbyBeyondTheFork(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	heir, ahead := g.Nodes[1], g.Nodes[2]
	g.Detach(heir)
	g.Fill("lost", 3000)
	g.Detach(ahead)
	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	g.Seen(ahead)
	Mentions(t, "explain", explained(g), "The standby that is furthest ahead is "+ahead.Addr())

	g.Promote(heir)
	g.Elects(heir, "healthy")
	g.Notes(ahead.Addr(), "reads=no", "note=left behind on timeline 1")
	g.Logs("shard: lost tail") // the standby saw it, if the monitor of the primary did not
	g.Fill("passes it", 6000)
	g.Seen(heir)
	g.Seen(ahead)
	g.Reads("prefer-standby", heir)
}
