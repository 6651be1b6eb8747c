package e2e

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
	"fencepost/soak/rig/product"
)

const holdPromotions = `on_promotion = "hold"`

// stateFile is the setting for a state file that lives as long as the test.
func stateFile(t *testing.T) string {
	return fmt.Sprintf("state_file = %q", filepath.Join(t.TempDir(), "main.state"))
}

// holdsWrites waits until writes are held for the candidate, and checks that the hint names both servers and ACCEPT.
func (g *group) holdsWrites(old, candidate *pgcluster.Node) {
	g.t.Helper()
	var row map[string]string
	err := poll.Eventually(func() (bool, error) {
		row = g.shard()
		return row["elected"] == "NULL" && strings.Contains(row["hint"], "To switch to "+candidate.Addr()), nil
	})
	if err != nil || !strings.Contains(row["hint"], "ACCEPT main") || old != nil && !strings.Contains(row["hint"], old.Addr()) {
		g.t.Fatalf("writes are not held for %s: %v, %v\n%s", candidate.Addr(), row, err, g.said())
	}
}

// stateText is the content of the state file, or of the one beside it with a suffix. It is nil while there is none.
func (g *group) stateText(suffix string) []byte {
	_, quoted, _ := strings.Cut(g.settings.shard, `state_file = "`)
	path, _, _ := strings.Cut(quoted, `"`)
	text, _ := os.ReadFile(path + suffix)
	return text
}

// restartPooler ends Fencepost once its state file has a text, and starts it again.
func (g *group) restartPooler(stateHas string) {
	g.t.Helper()
	await(g.t, "the state file has "+stateHas, func() bool { return strings.Contains(string(g.stateText("")), stateHas) })
	g.pooler.end(g.t)
	g.pooler = startPooler(g.t, g.settings)
}

// rowsSeen is how many acknowledged rows a client sees.
func (g *group) rowsSeen() string {
	g.t.Helper()
	c := mustLogin(g.t, g.transaction())
	defer c.close()
	n, err := c.query("SELECT count(*) FROM written WHERE who = 'acknowledged'")
	must(g.t, err)
	return n
}

// A standby is promoted by mistake. No write goes to it, also after a restart of Fencepost, and FORGET keeps the primary while the
// copy still runs.
func TestMistakenPromotionIsHeld(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{holdPromotions, stateFile(t)}})
	primary, copied := g.nodes[0], g.nodes[1]
	g.writes(primary)
	must(t, g.cluster.CatchUp(t.Context()))
	promoted(t, copied)
	g.holdsWrites(primary, copied)
	g.withShortWait(func() { g.noPrimary(primary.Addr(), copied.Addr(), "ACCEPT main", forgetHint) })
	await(t, "explain says that nobody writes to the copy", func() bool {
		_, ofCopy, _ := strings.Cut(g.explained(), copied.Addr()+" has written at least")
		return strings.Contains(ofCopy, "It has committed no write")
	})
	if held := g.metric("fencepost_shard_writes_held", `old_primary="`+primary.Addr()+`"`, `candidate="`+copied.Addr()+`"`); held != 1 {
		t.Errorf("fencepost_shard_writes_held is %v", held)
	}
	await(t, "the status page has both choices", func() bool { // it leaves out a shard that takes a second to answer
		page, err := g.pooler.Get(t.Context(), "/")
		must(t, err)
		return strings.Contains(page, "Keep "+primary.Addr()+": stop "+copied.Addr()) && strings.Contains(page, "ACCEPT main;")
	})

	g.restartPooler("old_primary")
	g.holdsWrites(primary, copied)
	g.forget("1")
	g.elects(primary, "healthy")
	g.writes(primary)
	g.notes(copied.Addr(), "role=writable", "note=rejected that promotion")
	same(t, "writes at the copy", g.written(copied), "1")
}

// A hold ends in favour of the promoted server when the old primary takes no more writes, or when its standbys go over.
func TestHoldEndsByItself(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2, shard: []string{holdPromotions}})
	first, second, third := g.nodes[0], g.nodes[1], g.nodes[2]
	g.sql("GRANT pg_monitor TO " + appUser)
	must(t, g.cluster.CatchUp(t.Context()))
	g.promote(second)
	g.holdsWrites(first, second)
	must(t, third.Follow(t.Context(), second))
	g.elects(second, "healthy")
	g.writes(second)

	g.promote(third)
	g.holdsWrites(second, third)
	must(t, second.Stop(t.Context(), pgcluster.Fast))
	g.elects(third, "healthy") // although the first primary still takes writes
	g.writes(third)
}

// A standby that replicates from the promoted one goes over by itself. That is nobody's decision, and ends no hold.
func TestCascadeEndsNoHold(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 2, shard: []string{holdPromotions}})
	primary, copied, cascaded := g.nodes[0], g.nodes[1], g.nodes[2]
	g.sql("GRANT pg_monitor TO " + appUser)
	must(t, cascaded.Follow(t.Context(), copied))
	await(t, "the cascade streams", func() bool {
		return g.holds(copied, "EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')")
	})
	g.writes(primary)
	g.seen(copied)
	promoted(t, copied)
	g.notes(cascaded.Addr(), "timeline=2")
	g.holdsWrites(primary, copied)
	g.withShortWait(func() { g.noPrimary("ACCEPT main") })
}

// A delayed standby is promoted to rescue a table. It is not elected under the default settings either.
func TestDelayedStandbyIsNotFollowed(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1})
	primary, delayed := g.nodes[0], g.nodes[1]
	must(t, g.cluster.CatchUp(t.Context()))
	must(t, delayed.Configure(map[string]string{"recovery_min_apply_delay": "1h"}))
	must(t, delayed.Restart(t.Context()))
	g.acknowledge()
	end := g.value("SELECT pg_current_wal_flush_lsn()::text")
	await(t, "the standby has received the rows", func() bool { return g.holds(delayed, "coalesce(pg_last_wal_receive_lsn() >= '"+end+"', false)") })
	g.seen(primary)
	g.seen(delayed)

	must(t, delayed.Stop(t.Context(), pgcluster.Fast))
	must(t, delayed.Configure(map[string]string{"recovery_target": "immediate", "recovery_target_action": "promote", "recovery_min_apply_delay": "0"}))
	must(t, delayed.Start(t.Context()))
	g.notes(delayed.Addr(), "timeline=2", "read_only=no")
	g.holdsWrites(primary, delayed)
	g.withShortWait(func() { g.noPrimary("lacks commits from well before its promotion", forgetHint) })
	g.forget("1")
	g.elects(primary, "healthy")
	same(t, "rows that clients see", g.rowsSeen(), "200")
}

// One ACCEPT at one member ends the hold of the whole fleet.
func TestAcceptReachesTheFleet(t *testing.T) {
	t.Parallel()
	l := startFleet(t, fleet.Config{Members: 2, Lines: loginWait, Change: sharded(product.Section{"on_promotion": "hold"})})
	old, next := l.Servers[0], l.Servers[1]
	if _, err := l.Members[0].Console(t.Context(), "ACCEPT main"); err == nil || !strings.Contains(err.Error(), "nothing to accept") {
		t.Errorf("ACCEPT beside a primary: %v", err)
	}
	promoted(t, next.Node)
	for _, m := range l.Members {
		shardShows(t, m, "hint", "ACCEPT main")
	}
	if _, err := l.Members[0].Console(t.Context(), "ACCEPT main '"+old.Front+"'"); err == nil {
		t.Error("ACCEPT of the old primary, which is below the floor, has succeeded")
	}
	began := time.Now()
	_, err := l.Members[0].Console(t.Context(), "ACCEPT main")
	must(t, err)
	for _, m := range l.Members {
		row, err := m.Shard(t.Context())
		must(t, err)
		same(t, "the primary at "+m.Name, row["elected"], next.Front)
	}
	for _, w := range writeAll(t, l, 1, next) {
		w.End()
		if n, _ := late(w, old, began); n > 0 {
			t.Errorf("the old primary acknowledged %d writes", n)
		}
	}
}
