package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
)

const hasOtherWAL = "note=it has WAL that the primary does not have"

// replayed waits until a standby has replayed all that a server has flushed.
func (g *readers) replayed(standby, upstream *pgcluster.Node) {
	g.t.Helper()
	var end string
	must(g.t, upstream.QueryRow(g.t.Context(), "SELECT pg_current_wal_flush_lsn()::text", &end))
	await(g.t, "the standby has caught up", func() bool { return g.holds(standby, "pg_last_wal_replay_lsn() >= '"+end+"'") })
}

// rehearse promotes a standby with another one below it, and commits what the primary will never have.
func (g *readers) rehearse(copied, below *pgcluster.Node) {
	g.t.Helper()
	must(g.t, copied.Promote(g.t.Context()))
	must(g.t, copied.ExecIn(g.t.Context(), "e2e", append([]string{"SET default_transaction_read_only = off"},
		slices.Repeat([]string{"UPDATE counter SET n = -1"}, 20)...)...))
	g.replayed(below, copied)
}

// onlyPrimaryAnswers reads until the barrier has had many answers of the standbys, or the shard has no standby left for it.
func (g *readers) onlyPrimaryAnswers(t *testing.T) {
	t.Helper()
	c := mustLogin(t, g.database("brief"))
	defer c.close()
	await(t, "the standbys have had their chance", func() bool {
		c.says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), query(readCounter))
		return g.stayed("behind")+g.stayed("stalled")+g.stayed("timeline")+g.stayed("no_standby") >= 20
	})
}

// asMember returns the group's settings for one member of a fleet.
func (g *readers) asMember(i int, binds []string) settings {
	s := g.settings
	s.sections += fmt.Sprintf("[fleet]\nname = \"test\"\nmember = \"m%d\"\npeer_id = %[1]d\nbind = %q\njoin = [%q]\nfleet_join_wait = \"100ms\"\n",
		i+1, binds[i], binds[0])
	return s
}

// A rehearsal copy is put back without a rewind, and a failover uses its timeline number again.
func TestForkedRehearsalCopy(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "15") {
		t.Run(version, func(t *testing.T) { forkedRehearsalCopy(t, version) })
	}
}

func forkedRehearsalCopy(t *testing.T, version string) {
	ctx := t.Context()
	g := newReaders(t, front{version: version, standbys: 3, shard: []string{fmt.Sprintf("monitor_user = %q", anyUser)}},
		func(g *group) { g.sql("GRANT pg_monitor TO " + anyUser) })
	old, heir, copied, below := g.nodes[0], g.nodes[1], g.nodes[2], g.nodes[3]
	g.pooler.end(t)
	must(t, below.Follow(ctx, copied))
	g.rehearse(copied, below)
	must(t, copied.Follow(ctx, old))
	must(t, below.Restart(ctx)) // its control file then shows the new timeline

	binds := []string{freeAddr(t), freeAddr(t), freeAddr(t)}
	file := filepath.Join(t.TempDir(), "main.state")
	witness := g.asMember(0, binds)
	witness.shard += fmt.Sprintf("\nstate_file = %q", file)
	g.pooler = startPooler(t, witness)
	g.notes(copied.Addr(), "note=it is on timeline 2")
	g.notes(below.Addr(), "note=it is on timeline 2")
	g.seen(old)
	g.seen(heir)

	// The primary passes the fork before the failover, so no standby is ever ahead of the heir.
	g.fill("more than the rehearsal", 200)
	must(t, old.Stop(ctx, pgcluster.Fast))
	must(t, heir.Configure(map[string]string{"bytea_output": "hex", "default_transaction_read_only": "off"}))
	g.promote(heir)
	g.write()
	g.sql("CHECKPOINT")
	g.elects(heir, "healthy")
	must(t, copied.Follow(ctx, heir))
	await(t, "the copy has received WAL", func() bool {
		return g.holds(copied, "coalesce(pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn(), false)")
	})
	knowsTheFork := func() {
		t.Helper()
		g.elects(heir, "healthy")
		g.onlyPrimaryAnswers(t)
		g.notes(copied.Addr(), "reads=no", hasOtherWAL)
		g.notes(below.Addr(), "reads=no", hasOtherWAL)
		g.reads("prefer-standby", heir)
	}
	knowsTheFork()
	mentions(t, "the hint", g.shard()["hint"], copied.Addr(), "base backup")
	await(t, "the state file has the forks", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), copied.Addr()) && strings.Contains(string(text), below.Addr())
	})
	g.pooler.end(t)

	t.Log("a process that knows nothing")
	g.pooler = startPooler(t, g.settings)
	g.elects(heir, "healthy")
	g.onlyPrimaryAnswers(t)
	g.pooler.end(t)

	t.Log("a member with the state file, and one that has only the fleet")
	var members []*pooler
	for _, s := range []settings{witness, g.asMember(1, binds)} {
		g.pooler = startPooler(t, s)
		members = append(members, g.pooler)
		knowsTheFork()
	}
	if full && version == "15" {
		t.Run("a released member", func(t *testing.T) { releasedMemberBesideFork(t, g.asMember(2, binds), file, heir) })
	}

	must(t, copied.Stop(ctx, pgcluster.Immediate))
	must(t, below.Stop(ctx, pgcluster.Immediate))
	must(t, copied.Rebuild(ctx, heir))
	must(t, copied.Configure(map[string]string{"bytea_output": "escape"}))
	for _, member := range members {
		g.pooler = member
		g.warm(t, g.transaction())
	}
}

// releasedMemberBesideFork lets a member of the last release join a fleet that tells of forks, with a state file that has some.
func releasedMemberBesideFork(t *testing.T, s settings, stateFile string, primary *pgcluster.Node) {
	path, _ := releasedProgram(t, lastRelease)
	text, err := os.ReadFile(stateFile)
	must(t, err)
	must(t, os.WriteFile(stateFile+".copy", text, 0o600))
	s.shard += fmt.Sprintf("\nstate_file = %q", stateFile+".copy")
	member, err := product.Start(t.Context(), product.Config{Program: path, Dir: t.TempDir(), Settings: s.data(t)})
	must(t, err)
	defer func() { should(t, member.End()) }()
	await(t, "it has joined and elected", func() bool {
		shard, _ := member.Shard(t.Context())
		fleet, _ := member.Console(t.Context(), "SHOW FLEET")
		return shard["elected"] == primary.Addr() && len(fleet) >= 3
	})
	same(t, "state files read", len(member.Lines(time.Time{}, "shard: state file read", "timeline 2")), 1)
	same(t, "complaints about records", len(member.Lines(time.Time{}, "another version")), 0)
}

// A standby that serves reads follows a promoted server that is not listed. A monitor without privileges still sees timeline 1.
func TestForkedStandbyOvertakes(t *testing.T) {
	if testing.Short() {
		t.Skip("the scripts of actors/barrier/catchup cover it in a short run")
	}
	t.Parallel()
	g := newReaders(t, front{standbys: 2})
	unlisted, standby := g.nodes[1], g.nodes[2]
	g.pooler.end(t)
	must(t, standby.Follow(t.Context(), unlisted))
	g.settings.shard = hosts(g.node, standby)
	g.pooler = startPooler(t, g.settings)
	g.write()
	g.warm(t, g.transaction())
	g.warm(t, g.database("brief"))

	g.rehearse(unlisted, standby)
	g.write()
	g.onlyPrimaryAnswers(t)
	g.notes(standby.Addr(), "reads=no", hasOtherWAL)

	// The primary passes it, and it goes on replaying.
	g.fill("passes it", 1000)
	must(t, unlisted.ExecIn(t.Context(), "e2e", "SET default_transaction_read_only = off", "UPDATE counter SET n = -2"))
	g.replayed(standby, unlisted)
	g.seen(standby)
	g.seen(g.node)
	g.reads("prefer-standby", g.node)
}

// A process that has just started uses a standby, although the primary has flushed only a part of its last record.
func TestFreshReadsBeginAtHalfARecord(t *testing.T) {
	if testing.Short() {
		t.Skip("the scripts of actors/barrier/catchup cover it in a short run")
	}
	t.Parallel()
	g := newReaders(t, front{standbys: 1})
	open := mustLogin(t, g.direct())
	open.does(t, "BEGIN", "SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	await(t, "the standby has whole pages", func() bool {
		var flushed string
		must(t, g.node.QueryRow(t.Context(), "SELECT pg_current_wal_flush_lsn()::text", &flushed))
		return g.holds(g.node, "pg_current_wal_insert_lsn() - '"+flushed+"' < 8192") && g.holds(g.nodes[1], "pg_last_wal_receive_lsn() >= '"+flushed+"'")
	})
	// The background writer would flush the rest within 15 seconds.
	var writer int
	must(t, g.node.QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'", &writer))
	must(t, syscall.Kill(writer, syscall.SIGSTOP))
	defer syscall.Kill(writer, syscall.SIGCONT)
	g.warm(t, g.transaction())
}
