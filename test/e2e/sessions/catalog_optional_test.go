package sessions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	. "fencepost/test/e2e"
)

// These tests show that clients do not depend on the catalog.

// neverKnown is a setting with which no catalog fits.
const neverKnown = "max_catalog_bytes = 1"

// blockCatalogReads makes every read of the catalog wait. It locks a system catalog that has no cache, because after a vacuum of pg_class
// the next login opens all those that have one, and would wait too. The session check does not read it, but DROP TABLE does.
const blockCatalogReads = "LOCK pg_inherits"

// newTenantLab has a pool of one, and a table t whose trigger sets app.tenant.
func newTenantLab(t *testing.T, version string, lines ...string) *Lab {
	l := NewLab(t, version, append(lines, "default_pool_size = 1", `catalog_interval = "1h"`, `lastval_wait = "0s"`)...)
	l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC",
		"CREATE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$", tenantTrigger,
		"CREATE FUNCTION run(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE q; END$$")
	return l
}

// keepsTenantApart has one client fire the trigger. It keeps the setting, and the other does not get it.
func keepsTenantApart(t *testing.T, owner, other *Raw) {
	t.Helper()
	owner.Does(t, "INSERT INTO t VALUES (1)")
	other.Asks(t, ShowTenant, ".")
	owner.Asks(t, ShowTenant, "2.")
}

// inspections is their number so far. The client's round trip ends any that is under way.
func inspections(l *Lab, c *Raw) int {
	c.Does(l.T, "SHOW work_mem")
	return l.Measured("pool_session_inspections_total")
}

// A read hangs on a lock. Clients are served meanwhile, and the read outlives them.
func TestNobodyWaitsForTheCatalog(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	locker := MustLogin(t, l.Direct(), "user", "postgres")
	locker.Does(t, "BEGIN", blockCatalogReads)
	const waits = "SELECT coalesce(min(pid), 0)::text FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'"
	Await(t, "clients come and go during one wait of a reader", func() bool {
		reader := l.Value(waits)
		owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		keepsTenantApart(t, owner, other)
		owner.Reset()
		other.Reset()
		return reader != "0" && l.Value(waits) == reader
	})
	locker.Does(t, "ROLLBACK")
	l.Command("RELOAD") // It ends the pause after reads that have failed.
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	before := inspections(l, c)
	c.Does(t, "SELECT * FROM t")
	Same(t, "inspections", inspections(l, c), before)
}

func TestDottedStringsPinNobody(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	var sql strings.Builder
	for i := range 5 {
		var names strings.Builder
		for k := range 60 {
			fmt.Fprintf(&names, "nextval('t%d.audit%d_seq'), 'mail%[1]d.example%[2]d', ", i, k)
		}
		fmt.Fprintf(&sql, `CREATE SCHEMA t%d; CREATE TABLE t%[1]d.t (n int);
			CREATE FUNCTION t%[1]d.audit() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN EXECUTE TG_ARGV[0]; PERFORM %s 1; RETURN NEW; END$$;
			CREATE TRIGGER audit AFTER INSERT ON t%[1]d.t EXECUTE FUNCTION t%[1]d.audit();`, i, &names)
	}
	l.SQL(sql.String())
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(owner)
	keepsTenantApart(t, owner, other)
}

// Revoked catalogs pin nobody, cost no logins, and let nothing leak.
func TestHardenedCatalogs(t *testing.T) {
	t.Parallel()
	for _, revoked := range []string{"pg_proc", "ALL TABLES IN SCHEMA pg_catalog"} {
		t.Run(revoked, func(t *testing.T) {
			t.Parallel()
			l := newTenantLab(t, "18")
			l.SQL("REVOKE SELECT ON " + revoked + " FROM PUBLIC")
			owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			pid, err := owner.Query("SELECT pg_backend_pid()")
			Must(t, err)
			owner.Does(t, "INSERT INTO t VALUES (1)", "SELECT run('SET work_mem = 77')")
			other.Asks(t, ShowTenant+" || current_setting('work_mem')", ".4MB")
			owner.Asks(t, "SHOW work_mem", "77kB")
			for _, create := range []string{"SELECT run('CREATE TEMP TABLE mine ()')", "CREATE TEMP TABLE mine ()"} {
				c := MustLogin(t, l.Transaction())
				c.Does(t, create, "SELECT * FROM mine")
				c.Terminate()
				other.Asks(t, "SELECT to_regclass('mine')", "NULL")
			}
			other.Asks(t, "SELECT pg_backend_pid()", pid)
		})
	}
}

// The server cannot say whether the client has a temporary table here. A lock, or code that may take one, must not hide the CREATE.
func TestTemporaryTableBesideALockWithHardenedCatalogs(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	l.SQL("REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog FROM PUBLIC")
	other := MustLogin(t, l.Transaction())
	for _, sql := range []string{"SELECT pg_advisory_lock(1)", "SELECT run('SELECT 1')"} {
		c := MustLogin(t, l.Transaction())
		c.Does(t, "BEGIN", sql, "CREATE TEMP TABLE mine AS SELECT 7", "COMMIT", "SELECT pg_advisory_unlock_all()")
		Same(t, "pinned after "+sql, isPinned(l, c, "temporary_objects"), true)
		c.Asks(t, "TABLE mine", "7")
		c.Terminate()
		other.Asks(t, "SELECT to_regclass('mine')", "NULL")
	}
	// The connection still has its schema for temporary objects, which must not pin a client that has only taken a lock.
	other.Does(t, "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)")
	Same(t, "pinned without a table", isPinned(l, other, "temporary_objects"), false)
}

func TestCatalogThatDoesNotFit(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	keepsTenantApart(t, owner, other)
	Await(t, "the log says it", func() bool { return len(l.Pooler.Lines(time.Time{}, "catalog is too large")) == 1 })
	owner.Does(t, "CREATE TABLE u ()")
	keepsTenantApart(t, owner, other)
	Same(t, "reads", l.Measured("catalog_looks_total"), 1)
	l.Set("max_catalog_bytes = 0")
	l.KnowsCatalog(owner)
}

// Where no further connection is allowed, the catalog is read on one of the pool.
func TestCatalogWithinConnectionLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"max_db_connections", "CONNECTION LIMIT"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			l := newTenantLab(t, "")
			if limit == "max_db_connections" {
				l.Set("max_db_connections = 1")
			}
			c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			if limit == "CONNECTION LIMIT" {
				l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 1")
			}
			c.Says(t, "1 Z[I]", Parse("", "SELECT 7"), Sync)
			Await(t, "the catalog is known", func() bool { return l.CatalogIs("known") })
			l.Eventually(1, "strpos(query, '"+LookMark+"') > 0")
			c.Says(t, "2 D[7] C[SELECT 1] Z[I]", Script(RunNamed(""), Sync)...)
			keepsTenantApart(t, c, other)
		})
	}
}

// The pool's only connection is lost while the catalog is read on it. Clients get a new one, and the read is repeated.
func TestCatalogReadLosesItsPooledConnection(t *testing.T) {
	t.Parallel()
	l, snare := SnaredLab(t, "")
	l.Set("max_db_connections = 1")
	snare.Set(LookMark)
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	Same(t, "snares that have caught nothing", len(snare.Set()), 0)
	c.Asks(t, "SELECT n FROM t", "1")
}

func TestIsolationByTextAlone(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", `session_isolation = "text"`)
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	a.Does(t, "INSERT INTO t VALUES (1)", "SELECT run('SELECT 1')")
	Same(t, "inspections", inspections(l, a), 0)
	b.Asks(t, ShowTenant, "2.") // This leak is what the setting accepts.
	a.Does(t, "SET work_mem = 77", "CREATE TABLE u ()")
	b.Asks(t, "SHOW work_mem", "4MB")
	a.Asks(t, "SHOW work_mem", "77kB")
	Same(t, "catalogs", len(l.Rows("SHOW CATALOG")), 0)
}

func TestInspectionIsNoPreparedStatementForScripts(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	c := MustLogin(t, l.Transaction())
	const names = "SELECT string_agg(name, ' ') FROM pg_prepared_statements"
	c.Does(t, "SELECT run('SELECT 1')")
	c.Asks(t, names, "NULL")
	for range 30 {
		c.Does(t, "SELECT run('SELECT 1')")
	}
	c.Does(t, "PREPARE mine AS SELECT 1")
	c.Asks(t, names, "mine")
}

// A trigger may have loaded a library before the catalog showed that it can. No reset removes that.
func TestConnectionIsReplacedForNewStickyCode(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.SQL("CREATE OR REPLACE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN IF false THEN LOAD 'x'; END IF; RETURN NEW; END$$")
	c := MustLogin(t, l.Transaction())
	pid, err := c.Query("INSERT INTO t VALUES (1) RETURNING pg_backend_pid()")
	Must(t, err)
	Await(t, "the first read has failed", func() bool { return l.CatalogIs("unknown") })
	l.Set("max_catalog_bytes = 0")
	l.KnowsCatalog(c)
	MustLogin(t, l.Transaction()).Asks(t, "SELECT pg_backend_pid() = "+pid, "f")
}
