package sessions

import (
	"testing"

	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestFunctionsAndSettings(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "15", "18") {
		l := NewLab(t, version, "default_pool_size = 1", `catalog_interval = "1h"`)
		l.SQL(`CREATE FUNCTION tenant() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN current_setting('app.tenant'); END$$`,
			"CREATE TABLE t AS SELECT '1' AS tenant UNION SELECT '2'", "GRANT ALL ON t TO PUBLIC", "ALTER TABLE t ENABLE ROW LEVEL SECURITY",
			"CREATE POLICY p ON t USING (tenant = tenant())",
			`CREATE FUNCTION mine() RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN (SELECT tenant FROM t); END$$`,
			`CREATE FUNCTION quietly(back bool) RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN SET session_replication_role = replica;
				IF back THEN SET session_replication_role = origin; END IF; RETURN 1; END$$`,
			`CREATE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS $$BEGIN RETURN 1; END$$`,
			`CREATE FUNCTION put(k text, v text) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.' || k, v, false)$$`)
		at := l.Transaction()
		a, b := MustLogin(t, at), MustLogin(t, at)

		l.KnowsCatalog(a)

		// Tenants share no plan into which the tenant is folded.
		a.Does(t, "SET app.tenant = 1")
		b.Does(t, "SET app.tenant = 2")
		a.Says(t, "1 Z[I]", Parse("s", "SELECT tenant FROM t"), Sync)
		b.Says(t, "1 Z[I]", Parse("s", "SELECT tenant FROM t"), Sync)
		for range 2 {
			a.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
			b.Says(t, "2 D[2] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
			a.Asks(t, "SELECT mine()", "1")
			b.Asks(t, "SELECT mine()", "2")
		}

		// A harmless function costs no question, and one that replaces it unseen leaks no setting.
		questions := func() float64 {
			return try.Get(l.Pooler.Metrics(t.Context())).Sum("fencepost_pool_session_inspections_total")
		}
		asked := questions()
		a.Does(t, "SELECT harmless()", "WITH x(a) AS (SELECT 1), y(b) AS (SELECT 2) SELECT gen_random_uuid() FROM x, y")
		Same(t, "questions", questions(), asked)
		l.SQL(`CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 9; SET app.other = 9; RETURN 1; END$$`)
		a.Does(t, "SELECT harmless()")
		b.Asks(t, "SELECT concat(current_setting('app.tenant'), current_setting('app.other', true))", "2")

		// A privileged setting that was set back is nothing to carry; one that stays, and one under a computed name, keep their connection.
		a.Does(t, "SELECT quietly(true)")
		b.Asks(t, "SHOW session_replication_role", "origin")
		a.Asks(t, "SHOW session_replication_role", "origin")
		a.Does(t, "SELECT quietly(false)")
		a.Asks(t, "SHOW session_replication_role", "replica")
		a.Terminate()
		b.Asks(t, "SHOW session_replication_role", "origin")
		b.Does(t, "SELECT put('k', 'v')")
		b.Asks(t, "SHOW app.k", "v")
		b.Terminate()
		MustLogin(t, at).Asks(t, "SELECT coalesce(current_setting('app.k', true), '')", "")
	}
}
