package reads

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

const hasOtherWAL = "note=it has WAL that the primary does not have"

// replayed waits until a standby has replayed all that a server has flushed.
func (g *readers) replayed(standby, upstream *pgcluster.Node) {
	g.T.Helper()
	var end string
	Must(g.T, upstream.QueryRow(g.T.Context(), "SELECT pg_current_wal_flush_lsn()::text", &end))
	Await(g.T, "the standby has caught up", func() bool { return g.Holds(standby, "pg_last_wal_replay_lsn() >= '"+end+"'") })
}

// rehearse promotes a standby with another one below it, and commits what the primary will never have.
func (g *readers) rehearse(copied, below *pgcluster.Node) {
	g.T.Helper()
	Must(g.T, copied.Promote(g.T.Context()))
	Must(g.T, copied.ExecIn(g.T.Context(), "e2e", append([]string{"SET default_transaction_read_only = off"},
		slices.Repeat([]string{"UPDATE counter SET n = -1"}, 20)...)...))
	g.replayed(below, copied)
}

// onlyPrimaryAnswers reads until the barrier has had many answers of the standbys, or the shard has no standby left for it.
func (g *readers) onlyPrimaryAnswers(t *testing.T) {
	t.Helper()
	c := MustLogin(t, g.database("brief"))
	defer c.Terminate()
	Await(t, "the standbys have had their chance", func() bool {
		c.Says(t, fmt.Sprintf(oneRow, g.row(atPrimary)), Query(readCounter))
		return g.stayed("behind")+g.stayed("stalled")+g.stayed("timeline")+g.stayed("no_standby") >= 20
	})
}

// asMember returns the group's settings for one member of a fleet.
func (g *readers) asMember(i int, binds []string) Settings {
	s := g.Settings
	s.Sections += fmt.Sprintf("[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = \"test\"\nmember = \"m%d\"\npeer_id = %[1]d\nbind = %q\njoin = [%q]\nfleet_join_wait = \"100ms\"\n",
		i+1, binds[i], binds[0])
	return s
}

// A rehearsal copy is put back without a rewind, and a failover uses its timeline number again.
func TestForkedRehearsalCopy(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "15") {
		t.Run(version, func(t *testing.T) { forkedRehearsalCopy(t, version) })
	}
}

func forkedRehearsalCopy(t *testing.T, version string) {
	ctx := t.Context()
	g := newReaders(t, Front{Version: version, Standbys: 3, Shard: []string{fmt.Sprintf("monitor_user = %q", AnyUser)}},
		func(g *Group) { g.SQL("GRANT pg_monitor TO " + AnyUser) })
	old, heir, copied, below := g.Nodes[0], g.Nodes[1], g.Nodes[2], g.Nodes[3]
	g.Pooler.Finish(t)
	Must(t, below.Follow(ctx, copied))
	g.rehearse(copied, below)
	Must(t, copied.Follow(ctx, old))
	Must(t, below.Restart(ctx)) // its control file then shows the new timeline

	binds := []string{FreeAddr(t), FreeAddr(t)}
	file := filepath.Join(t.TempDir(), "main.state")
	witness := g.asMember(0, binds)
	witness.Shard += fmt.Sprintf("\nstate_file = %q", file)
	g.Pooler = StartPooler(t, witness)
	g.Notes(copied.Addr(), "note=it is on timeline 2")
	g.Notes(below.Addr(), "note=it is on timeline 2")
	g.Seen(old)
	g.Seen(heir)

	// The primary passes the fork before the failover, so no standby is ever ahead of the heir.
	g.Fill("more than the rehearsal", 200)
	Must(t, old.Stop(ctx, pgcluster.Fast))
	Must(t, heir.Configure(map[string]string{ServerSign: "on", "test.server": atPrimary, "default_transaction_read_only": "off"}))
	g.Promote(heir)
	g.write()
	g.SQL("CHECKPOINT")
	g.Elects(heir, "healthy")
	Must(t, copied.Follow(ctx, heir))
	Await(t, "the copy has received WAL", func() bool {
		return g.Holds(copied, "coalesce(pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn(), false)")
	})
	knowsTheFork := func() {
		t.Helper()
		g.Elects(heir, "healthy")
		g.onlyPrimaryAnswers(t)
		g.Notes(copied.Addr(), "reads=no", hasOtherWAL)
		g.Notes(below.Addr(), "reads=no", hasOtherWAL)
		g.Reads("prefer-standby", heir)
	}
	knowsTheFork()
	Mentions(t, "the hint", g.Shard()["hint"], copied.Addr(), "base backup")
	Await(t, "the state file has the forks", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), copied.Addr()) && strings.Contains(string(text), below.Addr())
	})
	g.Pooler.Finish(t)

	t.Log("a process that knows nothing")
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(heir, "healthy")
	g.onlyPrimaryAnswers(t)
	g.Pooler.Finish(t)

	t.Log("a member with the state file, and one that has only the fleet")
	var members []*Pooler
	for _, s := range []Settings{witness, g.asMember(1, binds)} {
		g.Pooler = StartPooler(t, s)
		members = append(members, g.Pooler)
		knowsTheFork()
	}

	Must(t, copied.Stop(ctx, pgcluster.Immediate))
	Must(t, below.Stop(ctx, pgcluster.Immediate))
	Must(t, copied.Rebuild(ctx, heir))
	Must(t, copied.Configure(map[string]string{ServerSign: "off", "test.server": atStandby}))
	for _, member := range members {
		g.Pooler = member
		g.warm(t, g.Transaction())
	}
}

// A standby that serves reads follows a promoted server that is not listed. A monitor without privileges still sees timeline 1.
func TestForkedStandbyOvertakes(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 2})
	unlisted, standby := g.Nodes[1], g.Nodes[2]
	g.Pooler.Finish(t)
	Must(t, standby.Follow(t.Context(), unlisted))
	g.Settings.Shard = Hosts(g.Node, standby)
	g.Pooler = StartPooler(t, g.Settings)
	g.write()
	g.warm(t, g.Transaction())
	g.warm(t, g.database("brief"))

	g.rehearse(unlisted, standby)
	g.write()
	g.onlyPrimaryAnswers(t)
	g.Notes(standby.Addr(), "reads=no", hasOtherWAL)

	// The primary passes it, and it goes on replaying.
	g.Fill("passes it", 1000)
	Must(t, unlisted.ExecIn(t.Context(), "e2e", "SET default_transaction_read_only = off", "UPDATE counter SET n = -2"))
	g.replayed(standby, unlisted)
	g.Seen(standby)
	g.Seen(g.Node)
	g.Reads("prefer-standby", g.Node)
}

// A process that has just started uses a standby, although the primary has flushed only a part of its last record.
func TestFreshReadsBeginAtHalfARecord(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1})
	open := MustLogin(t, g.Direct())
	open.Does(t, "BEGIN", "SELECT pg_logical_emit_message(true, 'half', repeat('x', 20000))")
	Await(t, "the standby has whole pages", func() bool {
		var flushed string
		Must(t, g.Node.QueryRow(t.Context(), "SELECT pg_current_wal_flush_lsn()::text", &flushed))
		return g.Holds(g.Node, "pg_current_wal_insert_lsn() - '"+flushed+"' < 8192") && g.Holds(g.Nodes[1], "pg_last_wal_receive_lsn() >= '"+flushed+"'")
	})
	// The background writer would flush the rest within 15 seconds.
	var writer int
	Must(t, g.Node.QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'", &writer))
	Must(t, syscall.Kill(writer, syscall.SIGSTOP))
	defer syscall.Kill(writer, syscall.SIGCONT)
	g.warm(t, g.Transaction())
}
