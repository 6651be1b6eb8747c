package e2e

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// asAurora makes a group answer as Aurora's manual says: its instances list each other, and WAL functions fail. Its storage and its
// restarts are not imitated. The instances are named prefix-0 and so on.
func (g *group) asAurora(prefix string) {
	g.t.Helper()
	var ids []string
	for i, n := range g.nodes {
		ids = append(ids, fmt.Sprintf("%s-%d", prefix, i))
		must(g.t, n.Configure(map[string]string{"aurora.self": ids[i]}))
	}
	g.roster(ids...)
	for _, db := range []string{"postgres", g.db} {
		must(g.t, g.node.ExecIn(g.t.Context(), db,
			`CREATE FUNCTION pg_catalog.aurora_db_instance_identifier() RETURNS varchar LANGUAGE sql AS $$SELECT current_setting('aurora.self')::varchar$$`,
			`CREATE FUNCTION pg_catalog.aurora_replica_status(OUT server_id text, OUT session_id text, OUT replica_lag_in_msec real, OUT last_update_timestamp timestamptz)
			RETURNS SETOF record LANGUAGE plpgsql AS $$BEGIN
				IF current_database() <> 'postgres' THEN RAISE LOG 'status asked by a pool'; END IF;
				RETURN QUERY SELECT id, CASE WHEN id = current_setting('aurora.self') AND NOT pg_is_in_recovery() THEN 'MASTER_SESSION_ID' ELSE 'uuid' END,
					15::real, CASE WHEN id <> current_setting('aurora.self') THEN now() END
					FROM unnest(string_to_array(current_setting('aurora.all'), ' ')) id;
			END$$`,
			`ALTER FUNCTION pg_last_wal_receive_lsn() RENAME TO old_receive`,
			`CREATE FUNCTION pg_catalog.pg_last_wal_receive_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$BEGIN RAISE feature_not_supported; END$$`))
	}
	must(g.t, g.cluster.CatchUp(g.t.Context()))
}

// roster sets the instances that all servers list.
func (g *group) roster(ids ...string) {
	for _, n := range g.nodes {
		must(g.t, n.Configure(map[string]string{"aurora.all": strings.Join(ids, " ")}))
	}
}

// A writer that hangs loses its seat to a promoted reader without waiting for unhealthy_after, and does not get it back. Fences do
// without aurora_replica_status().
func TestAuroraWriterHangs(t *testing.T) {
	t.Parallel()
	g := startGroup(t, front{standbys: 1, shard: []string{`unhealthy_after = "1h"`}})
	g.asAurora("orders")
	g.pooler = startPooler(t, g.settings)
	old, next := g.nodes[0], g.nodes[1]
	g.elects(old, "healthy")
	g.notes(next.Addr(), "role=standby")
	c := mustLogin(t, g.transaction())
	const transactions = 200
	for range transactions {
		g.by("a write", old)(c.where(true))
	}
	if n := strings.Count(old.Log(), "status asked by a pool"); n == 0 || n > transactions/4 {
		t.Errorf("aurora_replica_status() was called %d times for %d transactions", n, transactions)
	}
	must(t, old.Freeze())
	g.promote(next)
	g.elects(next, "healthy")
	g.by("a write after the promotion", next)(c.where(true))
	must(t, old.Thaw())
	must(t, next.Stop(t.Context(), pgcluster.Fast))
	g.elects(nil, "unhealthy failover")
	g.notes(old.Addr(), "note=was promoted after it")
}

// An unrelated cluster at a listed address gets no writes while the writer restarts, and neither does a clone.
func TestAuroraStrangers(t *testing.T) {
	t.Parallel()
	g, stranger := startGroup(t, front{standbys: 1}), startGroup(t, front{})
	g.asAurora("orders")
	stranger.asAurora("other")
	writer, clone := g.nodes[0], g.nodes[1]
	promoted(t, clone)
	must(t, clone.Configure(map[string]string{"aurora.self": "copy-0", "aurora.all": "copy-0"}))
	g.settings.shard = hosts(writer) + "\nsystem_identifier = " + g.value("SELECT system_identifier::text FROM pg_control_system()")
	g.pooler = startPooler(t, g.settings)
	g.elects(writer, "healthy")
	g.writes(writer)
	g.pooler.rewrite(t, func(s string) string { return replaceLine(s, "hosts", hosts(writer, clone, stranger.node)) })
	g.command("RELOAD")
	g.notes(stranger.node.Addr(), "note=another cluster")
	g.notes(clone.Addr(), "note=not in the last primary's cluster")
	must(t, writer.Stop(t.Context(), pgcluster.Fast))
	g.elects(nil, "unhealthy failover")
	g.withShortWait(func() { g.noPrimary("FORGET") })
	must(t, writer.Start(t.Context()))
	g.elects(writer, "healthy")
	g.writes(writer)
}

// Given the cluster's endpoint, reads go to all readers, and writes follow a failover of which DNS knows nothing.
func TestAuroraInstancesAreFound(t *testing.T) {
	t.Parallel()
	z := newZone(t)
	g := startGroup(t, front{standbys: 2})
	g.asAurora("orders")
	const endpoint = "orders.cluster-abc123.eu-west-1.rds.test"
	instance := func(i int) string { return fmt.Sprintf("orders-%d.abc123.eu-west-1.rds.test", i) }
	z.lead(endpoint, g.node)
	for i, n := range g.nodes {
		z.lead(instance(i), n)
	}
	g.settings.zone, g.settings.shard = z, fmt.Sprintf("hosts = [%q]\nstandby_balance = \"round_robin\"", z.addr(endpoint))
	g.pooler = startPooler(t, g.settings)
	g.writes(g.node)
	ports := map[string]bool{}
	await(t, "reads on both readers", func() bool {
		port, err := g.served(false, "options", "-c fencepost.target=standby")
		must(t, err)
		ports[port] = true
		return len(ports) == 2
	})
	g.roster("orders-0", "orders-1")
	await(t, "a reader that is deleted to leave the list", func() bool { return len(g.rows("SHOW REPLICATION")) == 2 })
	must(t, g.node.Kill())
	g.promote(g.nodes[1])
	g.writes(g.nodes[1])
}
