package failover

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A writer that hangs loses its seat to a promoted reader without waiting for unhealthy_after, and does not get it back. Fences do
// without aurora_replica_status().
func TestAuroraWriterHangs(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Shard: []string{`unhealthy_after = "1h"`}})
	g.AsAurora("orders")
	g.Pooler = StartPooler(t, g.Settings)
	old, next := g.Nodes[0], g.Nodes[1]
	g.Elects(old, "healthy")
	g.Notes(next.Addr(), "role=standby")
	c := MustLogin(t, g.Transaction())
	const transactions = 200
	for range transactions {
		g.By("a write", old)(c.Where(true))
	}
	if n := strings.Count(old.Log(), "status asked by a pool"); n == 0 || n > transactions/4 {
		t.Errorf("aurora_replica_status() was called %d times for %d transactions", n, transactions)
	}
	Must(t, old.Freeze())
	g.Promote(next)
	g.Elects(next, "healthy")
	g.By("a write after the promotion", next)(c.Where(true))
	Must(t, old.Thaw())
	Must(t, next.Stop(t.Context(), pgcluster.Fast))
	g.Elects(nil, "unhealthy failover")
	g.Notes(old.Addr(), "note=was promoted after it")
}

// An unrelated cluster at a listed address gets no writes while the writer restarts, and neither does a clone.
func TestAuroraStrangers(t *testing.T) {
	t.Parallel()
	g, stranger := StartGroup(t, Front{Standbys: 1}), StartGroup(t, Front{})
	g.AsAurora("orders")
	stranger.AsAurora("other")
	writer, clone := g.Nodes[0], g.Nodes[1]
	Promoted(t, clone)
	Must(t, clone.Configure(map[string]string{"aurora.self": "copy-0", "aurora.all": "copy-0"}))
	g.Settings.Shard = Hosts(writer) + "\nsystem_identifier = " + g.Value("SELECT system_identifier::text FROM pg_control_system()")
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(writer, "healthy")
	g.Writes(writer)
	g.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "hosts", Hosts(writer, clone, stranger.Node)) })
	g.Command("RELOAD")
	g.Notes(stranger.Node.Addr(), "note=another cluster")
	g.Notes(clone.Addr(), "note=not in the last primary's cluster")
	Must(t, writer.Stop(t.Context(), pgcluster.Fast))
	g.Elects(nil, "unhealthy failover")
	withShortWait(g, func() { g.NoPrimary("FORGET") })
	Must(t, writer.Start(t.Context()))
	g.Elects(writer, "healthy")
	g.Writes(writer)
}

// Given the cluster's endpoint, reads go to all readers, and writes follow a failover of which DNS knows nothing.
func TestAuroraInstancesAreFound(t *testing.T) {
	t.Parallel()
	z := NewZone(t)
	g := StartGroup(t, Front{Standbys: 2})
	g.AsAurora("orders")
	const endpoint = "orders.cluster-abc123.eu-west-1.rds.test"
	instance := func(i int) string { return fmt.Sprintf("orders-%d.abc123.eu-west-1.rds.test", i) }
	z.Lead(endpoint, g.Node)
	for i, n := range g.Nodes {
		z.Lead(instance(i), n)
	}
	g.Settings.Zone, g.Settings.Shard = z, fmt.Sprintf("hosts = [%q]\nstandby_balance = \"round_robin\"", z.Addr(endpoint))
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	ports := map[string]bool{}
	Await(t, "reads on both readers", func() bool {
		port, err := g.Served(false, "options", "-c fencepost.target=standby")
		Must(t, err)
		ports[port] = true
		return len(ports) == 2
	})
	g.Roster("orders-0", "orders-1")
	Await(t, "a reader that is deleted to leave the list", func() bool { return len(g.Rows("SHOW REPLICATION")) == 2 })
	Must(t, g.Node.Kill())
	g.Promote(g.Nodes[1])
	g.Writes(g.Nodes[1])
}

func TestAuroraWarnsOfResolveCommits(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Lines: []string{"resolve_commits = true"}})
	g.AsAurora("orders")
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	g.Logs("resolve_commits has no effect on this server connection", "Aurora")
}
