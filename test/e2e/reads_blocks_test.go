package e2e

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

func readOnlyBlocks(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := mustLogin(t, g.transaction())
	g.write()
	g.diverted(t, c, "C[BEGIN] T %s C[SELECT 1] C[COMMIT] Z[I]", query(beginReport+"; "+readCounter+"; commit"))
	g.write()
	g.diverted(t, c, "1 2 C[BEGIN] 1 2 %s C[SELECT 1] 1 2 C[COMMIT] Z[I]", script(run("BEGIN READ ONLY"), run(readCounter), run("COMMIT"), sync_)...)

	// What follows the block in a pipeline passes no standby.
	g.write()
	g.diverted(t, c, "C[BEGIN] Z[T] 1 2 %s C[SELECT 1] Z[T] C[COMMIT] Z[I] C[UPDATE 1] Z[I]",
		script(query("BEGIN READ ONLY"), run(readCounter), sync_, query("COMMIT"), query("UPDATE counter SET n = n"))...)
	c.asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT; UPDATE counter SET n = n", atPrimary)

	g.onStandbyAfter(t, c, beginReport)
	c.says(t, "C[SAVEPOINT] E[25006] Z[E]", query("SAVEPOINT a; UPDATE counter SET n = 0"))
	for _, sql := range []string{"SELECT pg_advisory_xact_lock(1)", "PREPARE p AS SELECT 1", "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "SELECT 1; COMMIT; SELECT 2"} {
		c.says(t, "C[ROLLBACK] Z[T]", query("ROLLBACK TO a"))
		c.says(t, "E[0A000] Z[E]", query(sql))
	}
	c.says(t, "C[ROLLBACK] Z[T]", query("ROLLBACK TO a"))
	c.says(t, "1 2 D[1] C[SELECT 1] 1 2 C[COMMIT] 1 E[0A000] Z[I]", script(run("SELECT 1"), run("COMMIT"), run(readCounter), sync_)...)

	// A setting that no standby can run under follows the client all the same.
	for _, more := range []string{"SELECT 1", "DO 'BEGIN END'"} {
		g.onStandbyAfter(t, c, beginReport)
		c.does(t, "SET default_transaction_isolation = serializable", more, "COMMIT")
		c.asks(t, "SHOW transaction_isolation", "serializable")
		c.does(t, "RESET default_transaction_isolation")
		c.asks(t, "SHOW transaction_isolation", "read committed")
	}

	// A block that is lost in its middle fails as on the primary.
	g.onStandbyAfter(t, c, beginReport)
	must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE state = 'idle in transaction'"))
	c.says(t, "E[57P01] Z[E]", query(readCounter))
	c.says(t, "C[ROLLBACK] Z[I]", query("ROLLBACK"))

	g.onStandbyAfter(t, c, beginReport)
	g.sql("BEGIN; LOCK counter; INSERT INTO written VALUES ('block', 1); COMMIT")
	await(t, "recovery has ended the block", func() bool {
		return g.holds(standby, "NOT EXISTS (SELECT FROM pg_stat_activity WHERE state = 'idle in transaction')")
	})
	c.says(t, "E[40001] Z[E]", query(readCounter))
	c.says(t, "C[ROLLBACK] Z[I]", query("ROLLBACK"))

	// A lock that only the server knows of would tie the client to the standby.
	c.does(t, "CREATE FUNCTION hides() RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_lock(1); END'")
	g.onStandbyAfter(t, c, beginReport)
	c.does(t, "SELECT hides()")
	c.says(t, "C[COMMIT] Z[I] E[0A000] EOF", query("COMMIT"))
	await(t, "the lock is gone", func() bool { return g.holds(standby, "NOT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory')") })
}

func blocksThatLeave(t *testing.T, g *readers, standby *pgcluster.Node) {
	for _, mode := range []string{"fresh", "lagging"} {
		must(t, g.cluster.CatchUp(t.Context()))
		blocksOfAClientThatLeave(t, g, standby, g.warm(t, g.transaction(), "options", "-c fencepost.reads="+mode))
	}

	lagging := mustLogin(t, g.transaction(), "options", "-c fencepost.reads=lagging")
	for _, level := range []string{"READ COMMITTED", "REPEATABLE READ"} {
		g.onStandbyAfter(t, lagging, "BEGIN READ ONLY ISOLATION LEVEL "+level)
		lagging.asks(t, "SELECT pg_is_in_recovery()", "t")
		lagging.does(t, "COMMIT")
	}
}

func blocksOfAClientThatLeave(t *testing.T, g *readers, standby *pgcluster.Node, c *raw) {
	const open = "SELECT FROM pg_stat_activity WHERE state = 'idle in transaction'"
	begin := func(sql string) {
		await(t, "a block begins on the standby", func() bool {
			c.does(t, sql)
			there := g.holds(standby, "EXISTS ("+open+")")
			if !there {
				c.does(t, "COMMIT")
			}
			return there
		})
	}
	onPrimary := func(isolation string) {
		t.Helper()
		c.asks(t, "SELECT pg_is_in_recovery() || current_setting('transaction_read_only') || current_setting('transaction_isolation')", "falseon"+isolation)
		c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
		await(t, "the standby has no block", func() bool { return g.holds(standby, "NOT EXISTS ("+open+")") })
	}
	for first, want := range map[string]string{"TABLE scratch": "7", "SELECT pg_try_advisory_xact_lock(1)": "t", readCounter + " -- fencepost: primary": atPrimary} {
		begin(beginReport)
		c.asks(t, first, want)
		onPrimary("repeatable read")
	}

	exporter := mustLogin(t, g.transaction())
	exporter.does(t, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
	snapshot, err := exporter.query("SELECT pg_export_snapshot()")
	must(t, err)
	begin(beginReport)
	c.does(t, "SET TRANSACTION SNAPSHOT '"+snapshot+"'")
	onPrimary("repeatable read")
	exporter.does(t, "COMMIT")

	begin("BEGIN READ ONLY")
	c.says(t, "C[SET] Z[T]", query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"))
	onPrimary("serializable")

	begin("BEGIN READ ONLY")
	c.says(t, "1 t T Z[T]", parse("", "TABLE scratch"), describeStatement(""), sync_)
	c.says(t, "2 D[7] C[SELECT 1] Z[T]", bind("", ""), execute("", 0), sync_)
	onPrimary("read committed")

	begin("BEGIN READ ONLY")
	must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE state = 'idle in transaction'"))
	onPrimary("read committed")

	g.inBlock(t, c)
	c.says(t, "C[COMMIT] Z[T]", query("COMMIT AND CHAIN"))
	onPrimary("read committed")

	g.inBlock(t, c)
	g.n++
	c.says(t, "C[ROLLBACK] C[UPDATE 1] "+fmt.Sprintf(oneRow, g.row(atPrimary)), query("ROLLBACK; UPDATE counter SET n = n + 1; "+readCounter))
}
