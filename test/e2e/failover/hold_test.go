package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// noStateFile is for tests of what one process tells another, which a state file would make pass anyway.
const noStateFile = `state_file = ""`

// stateFile is the setting for a state file that lives as long as the test.
func stateFile(t *testing.T) string {
	return fmt.Sprintf("state_file = %q", filepath.Join(t.TempDir(), "main.state"))
}

// holdsWrites waits until writes are held for the candidate, and checks that the hint names both servers and ACCEPT.
func holdsWrites(g *Group, old, candidate *pgcluster.Node) {
	g.T.Helper()
	var row map[string]string
	err := poll.Eventually(func() (bool, error) {
		row = g.Shard()
		return row["elected"] == "NULL" && strings.Contains(row["hint"], "To switch to "+candidate.Addr()), nil
	})
	if err != nil || !strings.Contains(row["hint"], "ACCEPT main") || old != nil && !strings.Contains(row["hint"], old.Addr()) {
		g.T.Fatalf("writes are not held for %s: %v, %v\n%s", candidate.Addr(), row, err, g.Said())
	}
}

// stateText is the content of the state file, or of the one beside it with a suffix. It is nil while there is none.
func stateText(g *Group, suffix string) []byte {
	_, quoted, _ := strings.Cut(g.Settings.Shard, `state_file = "`)
	path, _, _ := strings.Cut(quoted, `"`)
	text, _ := os.ReadFile(path + suffix)
	return text
}

// restartPooler ends Fencepost once its state file has a text, and starts it again.
func restartPooler(g *Group, stateHas string) {
	g.T.Helper()
	Await(g.T, "the state file has "+stateHas, func() bool { return strings.Contains(string(stateText(g, "")), stateHas) })
	g.Pooler.Finish(g.T)
	g.Pooler = StartPooler(g.T, g.Settings)
}

// rowsSeen is how many acknowledged rows a client sees.
func rowsSeen(g *Group) string {
	g.T.Helper()
	c := MustLogin(g.T, g.Transaction())
	defer c.Terminate()
	n, err := c.Query("SELECT count(*) FROM written WHERE who = 'acknowledged'")
	Must(g.T, err)
	return n
}

// A standby is promoted by mistake. No write goes to it, also after a restart of Fencepost, and FORGET keeps the primary while the
// copy still runs.
func TestMistakenPromotionIsHeld(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	primary, copied := g.Nodes[0], g.Nodes[1]
	g.Writes(primary)
	Must(t, g.Cluster.CatchUp(t.Context()))
	Promoted(t, copied)
	holdsWrites(g, primary, copied)
	withShortWait(g, func() { g.NoPrimary(primary.Addr(), copied.Addr(), "ACCEPT main", forgetHint) })
	LeadsWith(t, g.Pooler.Fencepost, "Shard main has two primaries, so reads and writes are paused")
	Await(t, "explain says that nobody writes to the copy", func() bool {
		_, ofCopy, _ := strings.Cut(explained(g), copied.Addr()+" has written at least")
		return strings.Contains(ofCopy, "It has committed no write")
	})
	if held := metric(g, "fencepost_shard_writes_held", `old_primary="`+primary.Addr()+`"`, `candidate="`+copied.Addr()+`"`); held != 1 {
		t.Errorf("fencepost_shard_writes_held is %v", held)
	}
	Await(t, "the status page has both choices", func() bool { // it leaves out a shard that takes a second to answer
		page, err := g.Pooler.Get(t.Context(), "/")
		Must(t, err)
		return strings.Contains(page, "Keep "+primary.Addr()+": stop "+copied.Addr()) && strings.Contains(page, "ACCEPT main;")
	})

	restartPooler(g, "old_primary")
	holdsWrites(g, primary, copied)
	forget(g, "1")
	g.Elects(primary, "healthy")
	g.Writes(primary)
	g.Notes(copied.Addr(), "role=writable", "note=rejected that promotion")
	Same(t, "writes at the copy", written(g, copied), "1")
}

// A hold ends in favour of the promoted server when the old primary takes no more writes, or when its standbys go over.
func TestHoldEndsByItself(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	first, second, third := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	g.SQL("GRANT pg_monitor TO " + AppUser)
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Promote(second)
	holdsWrites(g, first, second)
	Must(t, third.Follow(t.Context(), second))
	g.Elects(second, "healthy")
	g.Writes(second)

	g.Promote(third)
	holdsWrites(g, second, third)
	Must(t, second.Stop(t.Context(), pgcluster.Fast))
	g.Elects(third, "healthy") // although the first primary still takes writes
	g.Writes(third)
}

// A standby that replicates from the promoted one goes over by itself. That is nobody's decision, and ends no hold.
func TestCascadeEndsNoHold(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	primary, copied, cascaded := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	g.SQL("GRANT pg_monitor TO " + AppUser)
	Must(t, cascaded.Follow(t.Context(), copied))
	Await(t, "the cascade streams", func() bool {
		return g.Holds(copied, "EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')")
	})
	g.Writes(primary)
	g.Seen(copied)
	Promoted(t, copied)
	g.Notes(cascaded.Addr(), "timeline=2")
	holdsWrites(g, primary, copied)
	withShortWait(g, func() { g.NoPrimary("ACCEPT main") })
}

// A delayed standby is promoted to rescue a table. It is not elected with "follow" either.
func TestDelayedStandbyIsNotFollowed(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{FollowPromotions}})
	primary, delayed := g.Nodes[0], g.Nodes[1]
	Must(t, g.Cluster.CatchUp(t.Context()))
	Must(t, delayed.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	Must(t, delayed.Restart(t.Context()))
	acknowledge(g)
	end := g.Value("SELECT pg_current_wal_flush_lsn()::text")
	Await(t, "the standby has received the rows", func() bool { return g.Holds(delayed, "coalesce(pg_last_wal_receive_lsn() >= '"+end+"', false)") })
	g.Seen(primary)
	g.Seen(delayed)

	Must(t, delayed.Stop(t.Context(), pgcluster.Fast))
	Must(t, delayed.Configure(map[string]string{"recovery_target": "immediate", "recovery_target_action": "promote", "recovery_min_apply_delay": "0"}))
	// The pause lets a probe meet the restarted server in recovery, where it no longer shows what it had received.
	Must(t, delayed.Configure(map[string]string{"recovery_end_command": "sleep 0.25"}))
	Must(t, delayed.Start(t.Context()))
	g.Notes(delayed.Addr(), "timeline=2", "read_only=no")
	holdsWrites(g, primary, delayed)
	withShortWait(g, func() { g.NoPrimary("lacks commits from well before its promotion", forgetHint) })
	forget(g, "1")
	g.Elects(primary, "healthy")
	Same(t, "rows that clients see", rowsSeen(g), "200")
}

// One ACCEPT at one member ends the hold of the whole fleet.
func TestAcceptReachesTheFleet(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Lines: LoginWait})
	old, next := l.Servers[0], l.Servers[1]
	if _, err := l.Members[0].Console(t.Context(), "ACCEPT main"); err == nil || !strings.Contains(err.Error(), "nothing to accept") {
		t.Errorf("ACCEPT beside a primary: %v", err)
	}
	Promoted(t, next.Node)
	for _, m := range l.Members {
		ShardShows(t, m, "hint", "ACCEPT main")
	}
	if _, err := l.Members[0].Console(t.Context(), "ACCEPT main '"+old.Front+"'"); err == nil {
		t.Error("ACCEPT of the old primary, which is below the floor, has succeeded")
	}
	began := time.Now()
	_, err := l.Members[0].Console(t.Context(), "ACCEPT main")
	Must(t, err)
	for _, m := range l.Members {
		row, err := m.Shard(t.Context())
		Must(t, err)
		Same(t, "the primary at "+m.Name, row["elected"], next.Front)
	}
	for _, w := range WriteAll(t, l, 1, next) {
		w.End()
		if n, _ := Late(w, old, began); n > 0 {
			t.Errorf("the old primary acknowledged %d writes", n)
		}
	}
}
