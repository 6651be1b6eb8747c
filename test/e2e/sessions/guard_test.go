package sessions

import (
	"fmt"
	"slices"
	"testing"

	. "fencepost/test/e2e"
)

// In these tests, DDL on a direct connection gives a statement new code. Fencepost has had no reason to read the catalog since.

const showRoleAndTenant = "SELECT concat(current_user, ' ', current_setting('app.tenant', true))"

// guardLab has a pool of one, whose server process has loaded all functions. Only DDL makes a statement call enter().
type guardLab struct {
	*Lab
	owner, other *Raw
}

var guardLabLines = []string{"default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`}

func startGuardLab(t *testing.T, version string, lines ...string) guardLab {
	return fillGuardLab(t, NewLab(t, version, slices.Concat(guardLabLines, lines)...))
}

func fillGuardLab(t *testing.T, l *Lab) guardLab {
	l.SQL(`CREATE DOMAIN amount AS int; CREATE TYPE pair AS (a int, b int);
		CREATE TABLE t (n int, m int, a amount); INSERT INTO t VALUES (1);
		CREATE TABLE parted (n int) PARTITION BY LIST (n); CREATE TABLE rest PARTITION OF parted DEFAULT;
		CREATE VIEW v AS SELECT 1 AS n;
		CREATE FUNCTION enter(int DEFAULT 0) RETURNS int LANGUAGE plpgsql AS $$BEGIN ` + setsTenant + `; RETURN 1; END$$;
		CREATE FUNCTION enter_pair(pair) RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN enter(); END$$;
		CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM enter(); RETURN NEW; END$$;
		CREATE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT 1';
		CREATE TABLE loose (n int); CREATE TRIGGER g BEFORE INSERT ON loose FOR EACH ROW EXECUTE FUNCTION fire();
		CREATE DOMAIN entering AS int CHECK (enter() = 1);
		GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC`)
	return guardLab{l, MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())}
}

// trustsCatalog waits until a statement needs no session check.
func (l guardLab) trustsCatalog() {
	Await(l.T, "a statement needs no session check", func() bool {
		before := inspections(l.Lab, l.owner)
		l.owner.Does(l.T, "SELECT 1")
		return inspections(l.Lab, l.owner) == before
	})
}

// migrate runs DDL through Fencepost, and leaves the server process with warm caches and Fencepost with a current catalog.
func (l guardLab) migrate(ddl string) {
	MustLogin(l.T, l.Mode("statement"), "user", "postgres").Does(l.T, ddl)
	// The owner must not have had the setting, because Fencepost would then reset it for the other client in any case.
	warmer := MustLogin(l.T, l.Transaction())
	warmer.Does(l.T, "SELECT enter(), enter_pair((1, 2)), harmless(), 1::entering, (1, 2)::pair::text", "INSERT INTO loose VALUES (1)",
		insertRow, "INSERT INTO parted VALUES (1)", "TABLE v")
	warmer.Terminate()
	l.trustsCatalog()
	l.other.Does(l.T, "SELECT 1") // This uses up the reset that is due for the statements so far.
}

var newCodeKinds = []struct{ name, ddl, statement, undo string }{
	{"trigger", "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fire()", insertRow, "DROP TRIGGER g ON t"},
	{"deferred trigger", "CREATE CONSTRAINT TRIGGER g AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fire()", insertRow, "DROP TRIGGER g ON t"},
	{"default", "ALTER TABLE t ALTER m SET DEFAULT enter()", insertRow, "ALTER TABLE t ALTER m SET DEFAULT abs(0)"},
	{"check", "ALTER TABLE t ADD CONSTRAINT c CHECK (set_config('app.tenant', 'acme', false) > '')", insertRow, "ALTER TABLE t DROP CONSTRAINT c"},
	{"policy", "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (enter() = 1)", "SELECT count(*) FROM t",
		"ALTER TABLE t DISABLE ROW LEVEL SECURITY; DROP POLICY p ON t"},
	{"view", "CREATE OR REPLACE VIEW v AS SELECT enter() AS n", "TABLE v", "CREATE OR REPLACE VIEW v AS SELECT 1 AS n"},
	{"partition", "DELETE FROM rest; ALTER TABLE parted ATTACH PARTITION loose FOR VALUES IN (1)", "INSERT INTO parted VALUES (1)",
		"ALTER TABLE parted DETACH PARTITION loose"},
	{"replaced function", "CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT enter()'", "SELECT harmless()",
		"CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT 1'"},
	{"overload", "CREATE FUNCTION lower(int) RETURNS int LANGUAGE sql AS 'SELECT enter()'", "SELECT lower(1)", "DROP FUNCTION lower(int)"},
	{"operator", "CREATE OPERATOR !! (RIGHTARG = int, FUNCTION = enter)", "SELECT !! 1", "DROP OPERATOR !! (NONE, int)"},
	{"cast", "CREATE CAST (pair AS text) WITH FUNCTION enter_pair(pair)", "SELECT (1, 2)::pair::text", "DROP CAST (pair AS text)"},
	{"domain's default", "ALTER DOMAIN amount SET DEFAULT enter()", insertRow, "ALTER DOMAIN amount DROP DEFAULT"},
	{"domain's check", "ALTER DOMAIN amount ADD CONSTRAINT c CHECK (enter() = 1) NOT VALID", insertRow, "ALTER DOMAIN amount DROP CONSTRAINT c"},
	{"domain of a domain", "CREATE DOMAIN derived AS entering", "SELECT 1::derived", "DROP DOMAIN derived"},
}

func TestNewCodeLeaksNothing(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, version)
			undo := "SELECT 1"
			for i, kind := range newCodeKinds {
				l.owner = MustLogin(t, l.Transaction())
				l.migrate(undo + "; CREATE OR REPLACE VIEW migrated AS SELECT 1")
				l.SQL(kind.ddl)
				direct := MustLogin(t, l.Direct())
				for name, c := range map[string]*Raw{"directly": direct, "through Fencepost": l.owner} {
					if i%2 == 0 {
						c.Does(t, kind.statement)
					} else {
						_, err := c.Exchange(1, UnnamedRequest(kind.statement)...)
						Must(t, err)
					}
					got, err := l.other.Query(ShowTenant)
					Check(t, kind.name+": the other client", got, err, ".")
					got, err = c.Query(ShowTenant)
					Check(t, kind.name+": its own client, "+name, got, err, "acme.")
				}
				direct.Terminate()
				undo = kind.undo
			}
		})
	}
}

// The server moves its counts of scans elsewhere at the end of some transactions, before the guard can read them.
func TestNewCodeBeforeAFlushOfStatistics(t *testing.T) {
	t.Parallel()
	for version, flush := range map[string]string{"12": "pg_sleep(0.55)", "18": "pg_stat_force_next_flush()"} {
		if !slices.Contains(Versions(t, "12", "18"), version) {
			continue
		}
		for _, kind := range newCodeKinds {
			if !slices.Contains([]string{"trigger", "cast", "domain's default"}, kind.name) {
				continue
			}
			t.Run(version+" "+kind.name, func(t *testing.T) {
				t.Parallel()
				l := startGuardLab(t, version)
				l.migrate("CREATE VIEW migrated AS SELECT " + flush + "::text; GRANT SELECT ON migrated TO PUBLIC")
				l.owner.Does(t, "TABLE migrated")
				l.trustsCatalog()
				l.SQL(kind.ddl)
				l.owner.Does(t, kind.statement+"; TABLE migrated")
				l.other.Asks(t, ShowTenant, ".")
				l.owner.Asks(t, ShowTenant, "acme.")
			})
		}
	}
}

// The second run of new code loads nothing, so the connection must stay suspect until the catalog has been read.
func TestNewCodeRunsAgainBeforeTheCatalogIsRead(t *testing.T) {
	t.Parallel()
	l := startGuardLab(t, "")
	l.migrate("CREATE VIEW migrated AS SELECT 1")
	l.SQL(newCodeKinds[0].ddl)
	MustLogin(t, l.Direct(), "user", "postgres").Does(t, "BEGIN", blockCatalogReads)
	for range 3 {
		c := MustLogin(t, l.Transaction())
		c.Does(t, insertRow)
		l.other.Asks(t, ShowTenant, ".")
		c.Asks(t, ShowTenant, "acme.")
	}
}

func TestNewCodeInEachFormOfRequest(t *testing.T) {
	t.Parallel()
	for name, talk := range map[string]struct {
		readies  int
		messages []any
	}{
		"block":               {3, []any{Query("BEGIN"), Query(insertRow), Query("COMMIT")}},
		"block in one Query":  {1, []any{Query("BEGIN;" + insertRow + ";COMMIT")}},
		"block in one batch":  {1, []any{Run("BEGIN"), Run(insertRow), Run("COMMIT"), Sync}},
		"chained":             {4, []any{Query("BEGIN"), Query(insertRow), Query("COMMIT AND CHAIN"), Query("ROLLBACK")}},
		"pipeline":            {2, []any{Run(insertRow), Sync, Run("SELECT 1"), Sync}},
		"COPY":                {1, []any{Query("COPY t (n) FROM STDIN"), CopyData("1\n"), CopyDone}},
		"DEALLOCATE ALL":      {1, []any{Query(insertRow + ";DEALLOCATE ALL")}},
		"failure in the next": {2, []any{Query(insertRow), Query("SELECT 1/0")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, "")
			l.migrate("CREATE VIEW migrated AS SELECT 1")
			l.SQL(newCodeKinds[0].ddl)
			want, err := MustLogin(t, l.Direct()).Exchange(talk.readies, Script(talk.messages...)...)
			Must(t, err)
			got, err := l.owner.Exchange(talk.readies, Script(talk.messages...)...)
			Check(t, "the answers", got, err, want)
			l.other.Asks(t, ShowTenant, ".")
			l.owner.Asks(t, ShowTenant, "acme.")
		})
	}
}

func TestNewCodeAndRowsOfTenants(t *testing.T) {
	t.Parallel()
	const tenantBody = "RETURNS text LANGUAGE plpgsql STABLE AS $$BEGIN RETURN current_setting('app.tenant'); END$$"
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run("replaced function sets the role "+version, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, version)
			role := "limited_" + l.DB
			l.migrate(fmt.Sprintf("CREATE ROLE %s; GRANT %[1]s TO %s; CREATE VIEW migrated AS SELECT 1", role, AnyUser))
			l.SQL("CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS $$BEGIN SET ROLE " + role + "; RETURN 1; END$$")
			for _, c := range []*Raw{MustLogin(t, l.Direct()), l.owner} {
				c.Does(t, "SELECT harmless()")
				l.other.Asks(t, showRoleAndTenant, AnyUser+" ")
				c.Asks(t, showRoleAndTenant, role+" ")
			}
		})
		t.Run("function becomes IMMUTABLE "+version, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, version)
			l.migrate("CREATE FUNCTION tenant() " + tenantBody)
			clients := map[string]*Raw{"a": l.owner, "b": l.other}
			for tenant, c := range clients {
				c.Does(t, "SET app.tenant = "+tenant)
				_, err := c.Exchange(1, Parse("s", "SELECT tenant()"), Sync)
				Must(t, err)
			}
			l.trustsCatalog()
			l.SQL("ALTER FUNCTION tenant IMMUTABLE")
			for tenant, c := range clients {
				direct := MustLogin(t, l.Direct(), "options", "-c app.tenant="+tenant)
				_, err := direct.Exchange(1, Parse("s", "SELECT tenant()"), Sync)
				Must(t, err)
				want, err := direct.Exchange(1, Once("s")...)
				Must(t, err)
				c.Says(t, want, Once("s")...)
			}
		})
	}
}

// Where the guard cannot run, the state of new code is removed before the next client.
func TestNewCodeWithoutTheGuard(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"revoked":      "REVOKE EXECUTE ON FUNCTION pg_stat_get_xact_numscans FROM PUBLIC",
		"track_counts": "DO $$BEGIN EXECUTE format('ALTER DATABASE %I SET track_counts = off', current_database()); END$$",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, "")
			l.SQL(sql)
			l.Command("RECONNECT")
			l.migrate("CREATE VIEW migrated AS SELECT 1")
			l.SQL(newCodeKinds[0].ddl)
			l.owner.Does(t, insertRow)
			l.other.Asks(t, ShowTenant, ".")
		})
	}
}

// The server is the test's own, because a process that falls behind with the DDL of other databases empties its caches.
func TestColdCachesCauseNoSessionCheck(t *testing.T) {
	t.Parallel()
	const tenants = 600
	l := fillGuardLab(t, NewGroup(t, Front{Lines: guardLabLines, Conf: map[string]string{"autovacuum": "off"}}).Lab)
	l.migrate(fmt.Sprintf(`DO $$BEGIN FOR i IN 1..%d LOOP
		EXECUTE format('CREATE TYPE state%%s AS ENUM (''new''); CREATE TABLE orders%%1$s (s state%%1$s); GRANT ALL ON orders%%1$s TO PUBLIC', i);
		END LOOP; END$$`, tenants))
	l.Command("RECONNECT")
	l.trustsCatalog()
	before := inspections(l.Lab, l.owner)
	for i := range tenants {
		l.owner.Does(t, fmt.Sprintf("SELECT * FROM orders%d WHERE s = 'new'", i+1))
	}
	if checks := inspections(l.Lab, l.owner) - before; checks > tenants/10 {
		t.Errorf("%d session checks for %d tenants", checks, tenants)
	}
}

func TestReloadStartsTheGuard(t *testing.T) {
	t.Parallel()
	l := startGuardLab(t, "", `session_isolation = "catalog"`)
	l.trustsCatalog()
	l.Set(`session_isolation = "auto"`)
	l.migrate("CREATE VIEW migrated AS SELECT 1")
	l.SQL(newCodeKinds[0].ddl)
	l.owner.Does(t, insertRow)
	l.other.Asks(t, ShowTenant, ".")
	l.owner.Asks(t, ShowTenant, "acme.")
}

func TestIsolationByCatalogSendsNoGuard(t *testing.T) {
	t.Parallel()
	const lastQuery = "state = 'idle' AND query LIKE '%fencepost: guard%'"
	for isolation, want := range map[string]int{"auto": 1, "catalog": 0} {
		t.Run(isolation, func(t *testing.T) {
			t.Parallel()
			l := startGuardLab(t, "", `session_isolation = "`+isolation+`"`)
			l.owner.Does(t, "CREATE VIEW entered AS SELECT enter()")
			l.trustsCatalog()
			l.owner.Does(t, "TABLE entered")
			l.other.Asks(t, ShowTenant, ".")
			l.owner.Asks(t, ShowTenant, "acme.")
			l.trustsCatalog()
			l.owner.Does(t, "SELECT 1")
			l.Eventually(want, lastQuery)
		})
	}
}
