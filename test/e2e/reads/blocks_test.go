package reads

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func readOnlyBlocks(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := MustLogin(t, g.Transaction())
	g.write()
	g.diverted(t, c, "C[BEGIN] T %s C[SELECT 1] C[COMMIT] Z[I]", Query(beginReport+"; "+readCounter+"; commit"))
	g.write()
	g.diverted(t, c, "1 2 C[BEGIN] 1 2 %s C[SELECT 1] 1 2 C[COMMIT] Z[I]", Script(Run("BEGIN READ ONLY"), Run(readCounter), Run("COMMIT"), Sync)...)

	// What follows the block in a pipeline passes no standby.
	g.write()
	g.diverted(t, c, "C[BEGIN] Z[T] 1 2 %s C[SELECT 1] Z[T] C[COMMIT] Z[I] C[UPDATE 1] Z[I]",
		Script(Query("BEGIN READ ONLY"), Run(readCounter), Sync, Query("COMMIT"), Query("UPDATE counter SET n = n"))...)
	c.Asks(t, "BEGIN READ ONLY; "+readCounter+"; COMMIT; UPDATE counter SET n = n", atPrimary)

	g.onStandbyAfter(t, c, beginReport)
	c.Says(t, "C[SAVEPOINT] E[25006] Z[E]", Query("SAVEPOINT a; UPDATE counter SET n = 0"))
	for _, sql := range []string{"SELECT pg_advisory_xact_lock(1)", "PREPARE p AS SELECT 1", "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "SELECT 1; COMMIT; SELECT 2"} {
		c.Says(t, "C[ROLLBACK] Z[T]", Query("ROLLBACK TO a"))
		c.Says(t, "E[0A000] Z[E]", Query(sql))
	}
	c.Says(t, "C[ROLLBACK] Z[T]", Query("ROLLBACK TO a"))
	c.Says(t, "1 2 D[1] C[SELECT 1] 1 2 C[COMMIT] 1 E[0A000] Z[I]", Script(Run("SELECT 1"), Run("COMMIT"), Run(readCounter), Sync)...)

	// A setting that no standby can run under follows the client all the same.
	for _, more := range []string{"SELECT 1", "DO 'BEGIN END'"} {
		g.onStandbyAfter(t, c, beginReport)
		c.Does(t, "SET default_transaction_isolation = serializable", more, "COMMIT")
		c.Asks(t, "SHOW transaction_isolation", "serializable")
		c.Does(t, "RESET default_transaction_isolation")
		c.Asks(t, "SHOW transaction_isolation", "read committed")
	}

	// A block that is lost in its middle fails as on the primary.
	g.onStandbyAfter(t, c, beginReport)
	Must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE state = 'idle in transaction'"))
	c.Says(t, "E[57P01] Z[E]", Query(readCounter))
	c.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))

	g.onStandbyAfter(t, c, beginReport)
	g.SQL("BEGIN; LOCK counter; INSERT INTO written VALUES ('block', 1); COMMIT")
	Await(t, "recovery has ended the block", func() bool {
		return g.Holds(standby, "NOT EXISTS (SELECT FROM pg_stat_activity WHERE state = 'idle in transaction')")
	})
	c.Says(t, "E[40001] Z[E]", Query(readCounter))
	c.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))

	// State that only the server knows of would tie the client to the standby.
	c.Does(t, "CREATE FUNCTION hides() RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'PREPARE hidden AS SELECT 1'; END$$")
	g.onStandbyAfter(t, c, beginReport)
	c.Does(t, "SELECT hides()")
	c.Says(t, "C[COMMIT] Z[I] E[0A000] EOF", Query("COMMIT"))
}

func blocksThatLeave(t *testing.T, g *readers, standby *pgcluster.Node) {
	for _, mode := range []string{"fresh", "lagging"} {
		Must(t, g.Cluster.CatchUp(t.Context()))
		blocksOfAClientThatLeave(t, g, standby, g.warm(t, g.Transaction(), "options", "-c fencepost.reads="+mode))
	}

	lagging := MustLogin(t, g.Transaction(), "options", "-c fencepost.reads=lagging")
	for _, level := range []string{"READ COMMITTED", "REPEATABLE READ"} {
		g.onStandbyAfter(t, lagging, "BEGIN READ ONLY ISOLATION LEVEL "+level)
		lagging.Asks(t, "SELECT pg_is_in_recovery()", "t")
		lagging.Does(t, "COMMIT")
	}
}

func blocksOfAClientThatLeave(t *testing.T, g *readers, standby *pgcluster.Node, c *Raw) {
	const open = "SELECT FROM pg_stat_activity WHERE state = 'idle in transaction'"
	begin := func(sql string) {
		Await(t, "a block begins on the standby", func() bool {
			c.Does(t, sql)
			there := g.Holds(standby, "EXISTS ("+open+")")
			if !there {
				c.Does(t, "COMMIT")
			}
			return there
		})
	}
	onPrimary := func(isolation string) {
		t.Helper()
		c.Asks(t, "SELECT pg_is_in_recovery() || current_setting('transaction_read_only') || current_setting('transaction_isolation')", "falseon"+isolation)
		c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
		Await(t, "the standby has no block", func() bool { return g.Holds(standby, "NOT EXISTS ("+open+")") })
	}
	for first, want := range map[string]string{"TABLE scratch": "7", "SELECT pg_try_advisory_xact_lock(1)": "t", readCounter + " -- fencepost: primary": atPrimary} {
		begin(beginReport)
		c.Asks(t, first, want)
		onPrimary("repeatable read")
	}

	exporter := MustLogin(t, g.Transaction())
	exporter.Does(t, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
	snapshot, err := exporter.Query("SELECT pg_export_snapshot()")
	Must(t, err)
	begin(beginReport)
	c.Does(t, "SET TRANSACTION SNAPSHOT '"+snapshot+"'")
	onPrimary("repeatable read")
	exporter.Does(t, "COMMIT")

	begin("BEGIN READ ONLY")
	c.Says(t, "C[SET] Z[T]", Query("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"))
	onPrimary("serializable")

	begin("BEGIN READ ONLY")
	c.Says(t, "1 t T Z[T]", Parse("", "TABLE scratch"), DescribeStatement(""), Sync)
	c.Says(t, "2 D[7] C[SELECT 1] Z[T]", Bind("", ""), Execute("", 0), Sync)
	onPrimary("read committed")

	begin("BEGIN READ ONLY")
	Must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE state = 'idle in transaction'"))
	onPrimary("read committed")

	g.inBlock(t, c)
	c.Says(t, "C[COMMIT] Z[T]", Query("COMMIT AND CHAIN"))
	onPrimary("read committed")

	g.inBlock(t, c)
	g.n++
	c.Says(t, "C[ROLLBACK] C[UPDATE 1] "+fmt.Sprintf(oneRow, g.row(atPrimary)), Query("ROLLBACK; UPDATE counter SET n = n + 1; "+readCounter))
}
