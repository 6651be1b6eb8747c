package failover

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/fleet/network"
	. "fencepost/test/e2e"
)

var acknowledgeCommand = regexp.MustCompile(`ACKNOWLEDGE main '[0-9A-F/]+'`)

// Two failovers in a row lose commits. Each stays the headline, also after a restart, until it is acknowledged by itself.
func TestLostCommitsAreTheHeadline(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Shard: []string{stateFile(t)}})
	first, second := g.Nodes[0], g.Nodes[1]
	g.Detach(second)
	g.Fill("lost", 1000)
	g.Seen(first)
	Must(t, first.Kill())
	g.Promote(second)
	g.Elects(second, "healthy")
	const headline = "Shard main may have lost commits in a failover"
	page := LeadsWith(t, g.Pooler.Fencepost, headline)
	Mentions(t, "the status", page, "1. Save the old primary's data: first pause the cluster manager")
	Mentions(t, "the status", page, "stop PostgreSQL on "+first.Addr())
	Same(t, "it advises to bring the old primary back", strings.Contains(page, "back as a standby"), false)
	Same(t, "explain begins with it", strings.HasPrefix(explained(g), headline), true)
	Await(t, "the page's headline", func() bool { return strings.Contains(statusPage(g), "<title>"+headline) })
	Await(t, "the process is ready", func() bool {
		text, _ := g.Pooler.Get(t.Context(), "/readyz")
		return text == "ok\n"
	})

	Must(t, first.Rebuild(t.Context(), second))
	g.Node = second
	g.Detach(first)
	g.Fill("lost", 1000)
	g.Seen(second)
	Must(t, second.Kill())
	g.Promote(first)
	g.Node = first
	g.Elects(first, "healthy")
	page = LeadsWith(t, g.Pooler.Fencepost, "Shard main may have lost commits in 2 failovers")
	Same(t, "it advises to stop the present primary", strings.Contains(page, "stop PostgreSQL on "+first.Addr()), false)
	commands := acknowledgeCommand.FindAllString(page, -1)
	g.Command(commands[0])
	Await(t, "the acknowledgement is stored", func() bool { return strings.Contains(string(stateText(g, ".lost")), "acknowledged") })
	restartPooler(g, "timeline")
	page = LeadsWith(t, g.Pooler.Fencepost, headline)
	Same(t, "the command that is left", acknowledgeCommand.FindString(page), commands[1])
	g.Command(commands[1])
	page = LeadsWith(t, g.Pooler.Fencepost, "Shard main has a host that does not answer: "+second.Addr())
	Mentions(t, "the status", page, "Writes go to the primary "+first.Addr(), "1. Copy the data directory of "+second.Addr())
}

// A member that was down during the failover learns of the loss, and one that was down during ACKNOWLEDGE learns of that.
func TestLostCommitsInAFleet(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, State: true})
	ctx := t.Context()
	witness, absent := l.Members[0], l.Members[1]
	old, heir := l.Servers[0], l.Servers[1]
	Must(t, absent.Stop())
	loseCommits(t, witness, old, heir)
	const headline = "Shard main may have lost commits in a failover"
	LeadsWith(t, witness.Fencepost, headline)
	Must(t, absent.Start(ctx))
	Await(t, "the member that was absent knows of the loss itself", func() bool {
		page, _ := absent.Get(t.Context(), "/")
		return strings.HasPrefix(page, "On m1 and m2: "+headline)
	})
	page := LeadsWith(t, absent.Fencepost, headline)

	Await(t, "the loss is stored", func() bool {
		_, err := os.Stat(l.StateFile(witness.Name) + ".lost")
		return err == nil
	})
	Must(t, witness.Stop())
	_, err := absent.Console(ctx, acknowledgeCommand.FindString(page))
	Must(t, err)
	Must(t, witness.Start(ctx))
	for _, m := range l.Members {
		LeadsWith(t, m.Fencepost, "Shard main has a host that does not answer")
	}
}

// loseCommits kills the primary once the witness has seen commits there that the heir lacks, and promotes the heir.
func loseCommits(t *testing.T, witness *fleet.Member, old, heir *fleet.Server) {
	t.Helper()
	ctx := t.Context()
	Must(t, heir.Configure(map[string]string{"primary_conninfo": ""}))
	Await(t, "the standby receives nothing", func() bool {
		var receivers int
		return heir.QueryRow(ctx, "SELECT count(*) FROM pg_stat_wal_receiver", &receivers) == nil && receivers == 0
	})
	Must(t, old.Exec(ctx, "CREATE TABLE lost AS SELECT generate_series(1, 1000)"))
	committed := time.Now()
	Await(t, "the primary is probed again", func() bool {
		passed := time.Since(committed)
		rows, err := witness.Console(ctx, "SHOW REPLICATION")
		Must(t, err)
		age, err := time.ParseDuration(rows[0]["evidence_age_ms"] + "ms")
		return err == nil && age+time.Millisecond < passed
	})
	Must(t, old.Kill())
	Must(t, heir.Promote(ctx))
}

// The old primary's address leads to the new primary, as that of a Service does. The old primary is intact, and has the only copy.
func TestLostCommitsBehindAMovingAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]fleet.Config{"the only address": fleet.Moved.Config(), "one of two": {Network: network.OfPorts}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.Members, c.Alone = 1, true
			l := StartFleet(t, c)
			member, old, heir := l.Members[0], l.Servers[0], l.Servers[1]
			loseCommits(t, member, old, heir)
			l.Net.(*network.Ports).Lead(l.ServerName(old), heir.Addr())
			var address string
			Await(t, "the address leads to the new primary", func() bool {
				rows, err := member.Console(t.Context(), "SHOW REPLICATION")
				Must(t, err)
				address = rows[0]["host"]
				return rows[0]["timeline"] == "2"
			})
			page := LeadsWith(t, member.Fencepost, "Shard main may have lost commits in a failover")
			Mentions(t, "the status", page, "1. Save the old primary's data: first pause the cluster manager", "copy its data directory", "may have moved",
				"If it lists no record, that directory lacks the WAL")
			for _, wrong := range []string{"probably", "stop PostgreSQL on " + address} {
				Same(t, "it says "+wrong, strings.Contains(page, wrong), false)
			}
		})
	}
}
