package e2e

import (
	"testing"

	"fencepost/soak/rig/try"
)

func TestFunctionsAndSettings(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "15", "18") {
		l := newLab(t, version, "default_pool_size = 1", `catalog_interval = "1h"`)
		l.sql(`CREATE FUNCTION tenant() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN current_setting('app.tenant'); END$$`,
			"CREATE TABLE t AS SELECT '1' AS tenant UNION SELECT '2'", "GRANT ALL ON t TO PUBLIC", "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
			"CREATE POLICY p ON t USING (tenant = tenant())",
			`CREATE FUNCTION mine() RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN (SELECT tenant FROM t); END$$`,
			`CREATE FUNCTION quietly(back bool) RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN SET session_replication_role = replica;
				IF back THEN SET session_replication_role = origin; END IF; RETURN 1; END$$`,
			`CREATE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS $$BEGIN RETURN 1; END$$`,
			`CREATE FUNCTION put(k text, v text) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.' || k, v, false)$$`)
		at := l.transaction()
		a, b := mustLogin(t, at), mustLogin(t, at)

		l.knowsCatalog(a)

		// Tenants share no plan into which the tenant is folded.
		a.does(t, "SET app.tenant = 1")
		b.does(t, "SET app.tenant = 2")
		a.says(t, "1 Z[I]", parse("s", "SELECT tenant FROM t"), sync_)
		b.says(t, "1 Z[I]", parse("s", "SELECT tenant FROM t"), sync_)
		for range 2 {
			a.says(t, "2 D[1] C[SELECT 1] Z[I]", bind("", "s"), execute("", 0), sync_)
			b.says(t, "2 D[2] C[SELECT 1] Z[I]", bind("", "s"), execute("", 0), sync_)
			a.asks(t, "SELECT mine()", "1")
			b.asks(t, "SELECT mine()", "2")
		}

		// A harmless function costs no question, and one that replaces it unseen leaks no setting.
		questions := func() float64 {
			return try.Get(l.pooler.Metrics(t.Context())).Sum("fencepost_pool_session_inspections_total")
		}
		asked := questions()
		a.does(t, "SELECT harmless()", "WITH x(a) AS (SELECT 1), y(b) AS (SELECT 2) SELECT gen_random_uuid() FROM x, y")
		same(t, "questions", questions(), asked)
		l.sql(`CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 9; SET app.other = 9; RETURN 1; END$$`)
		a.does(t, "SELECT harmless()")
		b.asks(t, "SELECT current_setting('app.tenant') || current_setting('app.other')", "2")

		// A privileged setting that was set back is nothing to carry; one that stays, and one under a computed name, keep their connection.
		a.does(t, "SELECT quietly(true)")
		b.asks(t, "SHOW session_replication_role", "origin")
		a.asks(t, "SHOW session_replication_role", "origin")
		a.does(t, "SELECT quietly(false)")
		a.asks(t, "SHOW session_replication_role", "replica")
		a.close()
		b.asks(t, "SHOW session_replication_role", "origin")
		b.does(t, "SELECT put('k', 'v')")
		b.asks(t, "SHOW app.k", "v")
		b.close()
		mustLogin(t, at).asks(t, "SELECT coalesce(current_setting('app.k', true), '')", "")
	}
}
