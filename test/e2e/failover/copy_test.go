package failover

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// forgetHint is how an error leads an operator to FORGET.
const forgetHint = "FORGET main"

// withShortWait runs steps in which clients wait in vain. Only these steps get the short limit, because on a busy machine a login to
// a healthy server can take longer.
func withShortWait(g *Group, steps func()) {
	g.T.Helper()
	g.Set(ShortWait...)
	steps()
	g.Set(`query_wait_timeout = "2m"`)
}

// suggestsForget waits until the shard has no primary and its hint names FORGET. That takes an answer from the server that was left behind.
func suggestsForget(g *Group) {
	g.T.Helper()
	Await(g.T, "SHOW SHARDS suggests FORGET", func() bool {
		row := g.Shard()
		return row["elected"] == "NULL" && strings.Contains(row["hint"], forgetHint)
	})
}

// A standby that is promoted by hand beside the living primary gets the writes, for it is on the higher timeline. When it
// is withdrawn the primary is not trusted again by itself; FORGET says that it is right.
func TestPromotedCopyAndForget(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2, Shard: []string{FollowPromotions}})
	primary, copied, standby := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	w := g.StartWriters("transaction", 1)
	w.All("promoted copy", g.Promote(copied), copied)
	g.Elects(copied, "healthy")
	g.Notes(primary.Addr(), "role=writable", "note=timeline")
	g.Writes(copied)
	w.Verdict(lossCodes)

	Must(t, copied.Stop(t.Context(), pgcluster.Fast))
	g.Elects(nil, "unhealthy failover")
	suggestsForget(g)
	withShortWait(g, func() { g.NoPrimary(forgetHint, primary.Addr()) })
	if row := g.Shard(); !strings.Contains(row["hint"], forgetHint) || row["floor"] != "2" {
		t.Errorf("SHOW SHARDS: %v", row)
	}
	g.Reads("standby", standby)
	forget(g, "1")
	g.Elects(primary, "healthy")
	g.Node = primary
	g.Writes(primary)
	g.Reads("standby", standby)
	if row := g.Shard(); row["floor"] != "1" || row["generation"] != "1" || row["hint"] != "NULL" {
		t.Errorf("SHOW SHARDS: %v", row)
	}
	g.None()
}

// A standby that follows a server that is not listed, and is promoted, shows that the primary is one no more: it gets no writes. If it is the
// standby that is wrong, FORGET says so. Without pg_monitor the monitor hears of it with the standby's next restartpoint.
func TestStandbyFollowsAnotherServer(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 2})
	primary, other, standby := g.Nodes[0], g.Nodes[1], g.Nodes[2]
	g.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "hosts", Hosts(primary, standby)) })
	g.Command("RELOAD")
	g.SQL("GRANT pg_monitor TO " + AppUser)
	Must(t, standby.Follow(t.Context(), other))
	Must(t, poll.Eventually(func() (follows bool, err error) {
		err = other.QueryRow(t.Context(), "SELECT EXISTS (SELECT FROM pg_stat_replication)", &follows)
		return follows, err
	}))
	g.Writes(primary)
	Promoted(t, other)
	g.Elects(nil, "unhealthy")
	withShortWait(g, func() {
		g.NoPrimary(forgetHint, standby.Addr()+", a standby, switched to timeline 2, so a server was promoted")
	})
	forget(g, "1")
	g.Elects(primary, "healthy")
	g.Writes(primary)
	g.Notes(standby.Addr(), "reads=no", "note=it is on timeline 2, the primary on 1")
	g.Reads("prefer-standby", primary)
	g.None()
}

// forget runs the documented command; the notice names the new generation.
func forget(g *Group, generation string) {
	g.T.Helper()
	c := g.Console()
	defer c.Terminate()
	c.Says(g.T, "N[shard main forgot its system identifier and its highest timeline; its generation is "+generation+"] C[FORGET] Z[I]", Query(forgetHint))
}

// Two standbys that were both promoted are two writers on one timeline: on_two_writers says whether the one that sits
// keeps the writes or nobody gets any, until it is settled.
func TestTwoWriters(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"sitting", "refuse"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Standbys: 2, Shard: []string{fmt.Sprintf("on_two_writers = %q", policy)}})
			primary, one, two := g.Nodes[0], g.Nodes[1], g.Nodes[2]
			Must(t, primary.Kill())
			g.Promote(one)
			g.Elects(one, "healthy")
			g.Writes(one)
			g.Promote(two)
			g.Notes(two.Addr(), "read_only=no", "timeline=2")
			if policy == "refuse" {
				g.Elects(nil, "healthy unhealthy failover")
				withShortWait(g, func() { g.NoPrimary("Stop or demote all but one of the writable servers") })
				Must(t, two.Stop(t.Context(), pgcluster.Fast))
			} else {
				for range 5 {
					g.Writes(one)
				}
				g.Notes(two.Addr(), "role=writable")
			}
			g.Elects(one, "healthy")
			g.Writes(one)
			g.Logs("are writable on timeline 2")
		})
	}
}

// With a state_file a primary that was left behind stays known as such over a restart of Fencepost: it gets no write even
// while it is the only server that takes any.
func TestStateFile(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "main.state")
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{fmt.Sprintf("state_file = %q", file)}})
	old, next := g.Nodes[0], g.Nodes[1]
	Must(t, old.Freeze())
	g.Promote(next)
	g.Elects(next, "healthy")
	g.Writes(next)
	Must(t, next.Stop(t.Context(), pgcluster.Fast))
	g.Pooler.Finish(t)
	Must(t, old.Thaw())
	g.Pooler = StartPooler(t, g.Settings)
	suggestsForget(g)
	withShortWait(g, func() {
		g.LoginRefused(forgetHint, old.Addr())
		unserved(g, "any")
	})
	if row := g.Shard(); row["floor"] != "2" || !strings.Contains(row["hint"], forgetHint) {
		t.Errorf("SHOW SHARDS: %v", row)
	}
	Must(t, next.Start(t.Context()))
	g.Elects(next, "healthy")
	g.Writes(next)
	Same(t, "writes at the server that was left behind", written(g, old), "0")
	g.None()
}

// unserved checks that nobody is there for a target's reads.
func unserved(g *Group, target string) {
	g.T.Helper()
	got, err := Served(g.Transaction(), false, "options", "-c fencepost.target="+target)
	if err == nil || !strings.Contains(err.Error(), "57P03") {
		g.T.Errorf("a read with target %s: %s, %v; want 57P03", target, got, err)
	}
}

// written counts the writes of tests at a server.
func written(g *Group, n *pgcluster.Node) string {
	g.T.Helper()
	node := g.Node
	defer func() { g.Node = node }()
	g.Node = n
	return g.Value("SELECT count(*)::text FROM written WHERE who IN ('probe', 'refused')")
}

// A cold backup that is restored is on an earlier timeline than its shard has seen: the documented command brings it in.
func TestRestoredBackup(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	backup, next := g.Nodes[0], g.Nodes[1]
	Must(t, backup.Stop(t.Context(), pgcluster.Fast)) // its folder is the backup
	g.Promote(next)
	g.Elects(next, "healthy")
	g.Writes(next)
	Must(t, next.Kill())                 // the disaster
	Must(t, backup.Start(t.Context()))   // restored
	g.Notes(backup.Addr(), "timeline=1") // seen
	suggestsForget(g)
	withShortWait(g, func() { g.NoPrimary(forgetHint, backup.Addr()) })
	forget(g, "1")
	g.Elects(backup, "healthy")
	g.Writes(backup)
	g.None()
}

// pg_upgrade leaves a cluster with another system identifier at the old address. Until FORGET it is a stranger; where the
// identifier is in the settings, they are to be changed.
func TestUpgradedCluster(t *testing.T) {
	t.Parallel()
	old, next := StartGroup(t, Front{}), StartGroup(t, Front{})
	at := StartRelay(t, old.Node.Addr())
	g := old
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]", at.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	Lead(at, "")
	Must(t, old.Node.Stop(t.Context(), pgcluster.Fast))
	Lead(at, next.Node.Addr())
	g.Notes(at.Addr(), "role=foreign", "note=system identifier")
	suggestsForget(g)
	withShortWait(g, func() { g.NoPrimary("the servers belong to another cluster than before, so ", forgetHint, at.Addr()) })
	LeadsWith(t, g.Pooler.Fencepost, "Shard main has no primary, because its servers belong to another cluster than before")
	forget(g, "1")
	g.Node = next.Node
	g.Writes(next.Node)

	// Named in the settings, it is for the settings to say.
	id := old.Shard()["system_identifier"]
	named(g, id)
	Lead(at, next.Node.Addr())
	// A write that gets an old connection before its reset has arrived rightly fails with 08007.
	Await(t, "the old connections are gone", func() bool { return len(g.Rows("SHOW SERVERS")) == 0 })
	g.Writes(next.Node)
	named(g, "1234567")
	g.Elects(nil, "unhealthy")
	withShortWait(g, func() { g.NoPrimary("change system_identifier in the settings") })
	named(g, id)
	g.Writes(next.Node)
}

// named puts a system identifier into the settings and reloads them.
func named(g *Group, id string) {
	g.T.Helper()
	g.Pooler.Edit(g.T, func(text string) string {
		if strings.Contains(text, "system_identifier") {
			return ReplaceLine(text, "system_identifier", "system_identifier = "+id)
		}
		return strings.Replace(text, "[shards.main]\n", "[shards.main]\nsystem_identifier = "+id+"\n", 1)
	})
	g.Command("RELOAD")
}

// A blue/green switch: the shard moves to another cluster, with other hosts and another system identifier, under load.
// With PAUSE around it no client notices.
func TestBlueGreen(t *testing.T) {
	t.Parallel()
	g, green := NewGroup(t, Front{}), StartGroup(t, Front{Standbys: 1})
	w := g.StartWriters("transaction", 2)
	console := g.Console()
	defer console.Terminate()
	for _, step := range []string{"PAUSE", "RELOAD", "FORGET main", "RESUME"} {
		if step == "RELOAD" {
			g.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "hosts", Hosts(green.Nodes...)) })
		}
		if got, err := console.Exchange(1, Query(step)); err != nil || !strings.HasSuffix(got, "C["+strings.Fields(step)[0]+"] Z[I]") {
			t.Fatalf("%s: %s, %v", step, got, err)
		}
	}
	since := time.Now()
	blue := g.Node
	g.Node = green.Node
	w.All("blue/green", since, green.Node)
	g.Elects(green.Node, "healthy")
	g.Notes(green.Nodes[1].Addr(), "reads=yes")
	g.Reads("standby", green.Nodes[1])
	w.Verdict("")
	g.Nodes = append(green.Nodes, blue)
	g.None()
}
