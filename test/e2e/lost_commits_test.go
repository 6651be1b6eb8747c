package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
)

var acknowledgeCommand = regexp.MustCompile(`ACKNOWLEDGE main '[0-9A-F/]+'`)

// leadsWith waits until the plain status page begins with a text, and returns the page.
func leadsWith(t *testing.T, f *product.Fencepost, headline string) (page string) {
	t.Helper()
	await(t, "the status begins with "+headline, func() bool {
		page, _ = f.Get(t.Context(), "/")
		return strings.HasPrefix(page, headline)
	})
	return page
}

// Two failovers in a row lose commits. Each stays the headline, also after a restart, until it is acknowledged by itself.
func TestLostCommitsAreTheHeadline(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{standbys: 1, shard: []string{stateFile(t)}})
	first, second := g.nodes[0], g.nodes[1]
	g.detach(second)
	g.fill("lost", 1000)
	g.seen(first)
	must(t, first.Kill())
	g.promote(second)
	g.elects(second, "healthy")
	const headline = "Shard main may have lost commits in a failover"
	page := leadsWith(t, g.pooler.Fencepost, headline)
	mentions(t, "the status", page, "1. Save the old primary's data: first pause the cluster manager")
	mentions(t, "the status", page, "stop PostgreSQL on "+first.Addr())
	same(t, "it advises to bring the old primary back", strings.Contains(page, "back as a standby"), false)
	same(t, "explain begins with it", strings.HasPrefix(g.explained(), headline), true)
	await(t, "the page's headline", func() bool { return strings.Contains(g.statusPage(), "<title>"+headline) })
	await(t, "the process is ready", func() bool {
		text, _ := g.pooler.Get(t.Context(), "/readyz")
		return text == "ok\n"
	})
	if testing.Short() {
		g.command(acknowledgeCommand.FindString(page))
		same(t, "warnings left", g.shard()["lost_tails"], "0")
		return
	}

	must(t, first.Rebuild(t.Context(), second))
	g.node = second
	g.detach(first)
	g.fill("lost", 1000)
	g.seen(second)
	must(t, second.Kill())
	g.promote(first)
	g.node = first
	g.elects(first, "healthy")
	page = leadsWith(t, g.pooler.Fencepost, "Shard main may have lost commits in 2 failovers")
	same(t, "it advises to stop the present primary", strings.Contains(page, "stop PostgreSQL on "+first.Addr()), false)
	commands := acknowledgeCommand.FindAllString(page, -1)
	g.command(commands[0])
	await(t, "the acknowledgement is stored", func() bool { return strings.Contains(string(g.stateText(".lost")), "acknowledged") })
	g.restartPooler("timeline")
	page = leadsWith(t, g.pooler.Fencepost, headline)
	same(t, "the command that is left", acknowledgeCommand.FindString(page), commands[1])
	g.command(commands[1])
	page = leadsWith(t, g.pooler.Fencepost, "Shard main is working, but the host "+second.Addr())
	mentions(t, "the status", page, "1. If it was the primary, copy its data directory before")
}

// A member that was down during the failover learns of the loss, and one that was down during ACKNOWLEDGE learns of that.
func TestLostCommitsInAFleet(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for members to repeat their lists")
	}
	t.Parallel()
	l := startFleet(t, fleet.Config{Members: 2, State: true})
	ctx := t.Context()
	witness, absent := l.Members[0], l.Members[1]
	old, heir := l.Servers[0], l.Servers[1]
	must(t, absent.Stop())
	must(t, heir.Configure(map[string]string{"primary_conninfo": ""}))
	await(t, "the standby receives nothing", func() bool {
		var receivers int
		return heir.QueryRow(ctx, "SELECT count(*) FROM pg_stat_wal_receiver", &receivers) == nil && receivers == 0
	})
	must(t, old.Exec(ctx, "CREATE TABLE lost AS SELECT generate_series(1, 1000)"))
	committed := time.Now()
	await(t, "the primary is probed again", func() bool {
		passed := time.Since(committed)
		rows, err := witness.Console(ctx, "SHOW REPLICATION")
		must(t, err)
		age, err := time.ParseDuration(rows[0]["evidence_age_ms"] + "ms")
		return err == nil && age+time.Millisecond < passed
	})
	must(t, old.Kill())
	must(t, heir.Promote(ctx))
	const headline = "Shard main may have lost commits in a failover"
	leadsWith(t, witness.Fencepost, headline)
	must(t, absent.Start(ctx))
	page := leadsWith(t, absent.Fencepost, headline)

	await(t, "the loss is stored", func() bool {
		_, err := os.Stat(l.StateFile(witness.Name) + ".lost")
		return err == nil
	})
	must(t, witness.Stop())
	_, err := absent.Console(ctx, acknowledgeCommand.FindString(page))
	must(t, err)
	must(t, witness.Start(ctx))
	for _, m := range l.Members {
		leadsWith(t, m.Fencepost, "Shard main is working, but the host")
	}
}
