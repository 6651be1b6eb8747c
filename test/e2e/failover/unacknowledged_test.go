package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// requireStandbys sets synchronous_standby_names. B and C stand for the first and the last standby.
func requireStandbys(g *Group, names string) {
	g.T.Helper()
	names = strings.NewReplacer("B", `"`+g.Nodes[1].Name+`"`, "C", `"`+g.Nodes[len(g.Nodes)-1].Name+`"`).Replace(names)
	Must(g.T, g.Node.Configure(map[string]string{"synchronous_standby_names": names, "synchronous_commit": "on"}))
	g.Until(g.Node, "SELECT current_setting('synchronous_standby_names') = '"+names+"'")
}

// analyze commits without waiting for a standby, as autovacuum does.
func analyze(g *Group) {
	g.T.Helper()
	Must(g.T, g.Node.Exec(g.T.Context(), "SET synchronous_commit = local; ANALYZE pg_class"))
}

func letCommitsAge(t *testing.T) {
	t.Helper()
	began := time.Now()
	Await(t, "the commits are old", func() bool { return time.Since(began) > wellBefore })
}

// brokenReplication is a history in which standby B stops receiving, the primary commits, B is promoted, and the primary is killed.
type brokenReplication struct {
	names                   string
	hasC, isCUnlisted       bool
	follows, keepsState     bool
	isPrivileged, linkHangs bool
	startsLate              bool // Fencepost is down during the promotion.
	meanwhile               func(*Group)
}

func (h brokenReplication) start(t *testing.T) *Group {
	front := Front{Standbys: 1, Shard: []string{`role_check_interval = "300ms"`}}
	if h.hasC {
		front.Standbys++
	}
	if h.follows {
		front.Shard = append(front.Shard, FollowPromotions)
	}
	if h.keepsState {
		front.Shard = append(front.Shard, stateFile(t))
	}
	g := StartGroup(t, front)
	if h.isCUnlisted {
		g.Settings.Shard = strings.Replace(g.Settings.Shard, Hosts(g.Nodes...), Hosts(g.Nodes[:2]...), 1)
	}
	if h.isPrivileged {
		g.SQL("GRANT pg_monitor TO " + AppUser)
	}
	requireStandbys(g, h.names)
	g.Pooler = StartPooler(t, g.Settings)
	return g
}

func (h brokenReplication) play(t *testing.T) *Group {
	g := h.start(t)
	primary, b := g.Nodes[0], g.Nodes[1]
	cut := func() { g.Detach(b) }
	if h.linkHangs {
		link := StartRelay(t, primary.Addr())
		g.Detach(b)
		Must(t, b.Configure(map[string]string{"primary_conninfo": fmt.Sprintf("postgres://%s@%s?application_name=%s", pgcluster.Superuser, link.Addr(), b.Name)}))
		cut = func() { Must(t, link.Cut()) }
	}
	g.Writes(primary)
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Seen(primary)
	g.Seen(b)
	cut()
	analyze(g)
	if h.meanwhile != nil {
		h.meanwhile(g)
	}
	g.Seen(primary)
	letCommitsAge(t)
	g.Seen(b)
	if h.startsLate {
		g.Pooler.Finish(t)
	}
	Must(t, b.Configure(map[string]string{"synchronous_standby_names": ""}))
	Promoted(t, b)
	if h.startsLate {
		g.Pooler = StartPooler(t, g.Settings)
	}
	g.Notes(b.Addr(), "timeline=2", "read_only=no")
	g.Seen(primary)
	g.Seen(b)
	Must(t, primary.Kill())
	return g
}

func TestSynchronousFailoverThatLostNothingResumes(t *testing.T) {
	t.Parallel()
	cutC := func(g *Group) { g.Detach(g.Nodes[2]) }
	restart := func(g *Group) {
		g.Pooler.Finish(g.T)
		g.Pooler = StartPooler(g.T, g.Settings)
		g.Elects(g.Node, "healthy")
	}
	for name, h := range map[string]brokenReplication{
		"follow":                            {names: "*", follows: true},
		"a link that hangs":                 {names: "B", linkHangs: true},
		"an asynchronous standby has more":  {names: "FIRST 1 (B)", hasC: true},
		"a substitute has more":             {names: "FIRST 1 (B, C)", hasC: true, linkHangs: true, isPrivileged: true},
		"half of the quorum has more":       {names: "ANY 2 (B, C)", hasC: true, meanwhile: cutC},
		"a start before the promotion":      {names: "B", meanwhile: restart},
		"a start after it":                  {names: "B", hasC: true, startsLate: true},
		"a start after it, with state_file": {names: "B", startsLate: true, keepsState: true, follows: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := h.play(t)
			g.Elects(g.Nodes[1], "healthy")
			g.Writes(g.Nodes[1])
		})
	}
}

func TestSynchronousFailoverThatLostCommitsIsHeld(t *testing.T) {
	t.Parallel()
	write := func(g *Group) { g.Fill("acknowledged", 200) }
	writeAndKillC := func(g *Group) {
		write(g)
		Must(g.T, g.Nodes[2].Kill())
	}
	writeWithoutStandby := func(g *Group) {
		requireStandbys(g, "")
		write(g)
		g.Seen(g.Node)
		requireStandbys(g, "B")
	}
	exemptARole := func(g *Group) {
		Must(g.T, g.Node.Exec(g.T.Context(), "SET synchronous_commit = local; CREATE ROLE hasty; ALTER ROLE hasty SET synchronous_commit = 'Local'"))
	}
	for name, h := range map[string]brokenReplication{
		"a role does not wait":            {names: "B", meanwhile: exemptARole},
		"the other standby has confirmed": {names: "ANY 1 (B, C)", hasC: true, follows: true, meanwhile: write},
		"it is down at the start":         {names: "FIRST 1 (B, C)", hasC: true, startsLate: true, meanwhile: writeAndKillC},
		"it is not listed":                {names: "ANY 1 (*)", hasC: true, isCUnlisted: true, linkHangs: true, meanwhile: writeAndKillC},
		"switched off and on again":       {names: "B", startsLate: true, keepsState: true, meanwhile: writeWithoutStandby},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			waitsForAbsentPrimary(h.play(t))
		})
	}
}

// holdInFleet cuts off all standbys, lets the primary commit, and promotes the first standby. The group has no pooler.
func holdInFleet(t *testing.T, names string) (*fleet.Lab, *Group) {
	l := StartFleet(t, fleet.Config{Members: 2, Standbys: 2, Lines: LoginWait})
	g := &Group{Lab: &Lab{T: t, Node: l.Servers[0].Node, DB: fleet.Database}}
	for _, s := range l.Servers {
		g.Nodes = append(g.Nodes, s.Node)
	}
	requireStandbys(g, names)
	letCommitsAge(t)
	for _, n := range g.Nodes[1:] {
		g.Detach(n)
	}
	analyze(g)
	letCommitsAge(t)
	Promoted(t, g.Nodes[1])
	for _, m := range l.Members {
		ShardShows(t, m, "hint", "ACCEPT main")
	}
	return l, g
}

func TestFleetResumesAfterASynchronousFailover(t *testing.T) {
	t.Parallel()
	l, g := holdInFleet(t, "ANY 1 (B, C)")
	Must(t, g.Node.Kill())
	for _, m := range l.Members {
		ShardShows(t, m, "elected", l.Servers[1].Front)
	}
}
