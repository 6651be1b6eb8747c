package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// These tests show that clients do not depend on the catalog.

// neverKnown is a setting with which no catalog fits.
const neverKnown = "max_catalog_bytes = 1"

// newTenantLab has a pool of one, and a table t whose trigger sets app.tenant.
func newTenantLab(t *testing.T, version string, lines ...string) *lab {
	l := newLab(t, version, append(lines, "default_pool_size = 1", `catalog_interval = "1h"`, `lastval_wait = "0s"`)...)
	l.sql("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC",
		"CREATE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET app.tenant = 2; RETURN NEW; END$$", tenantTrigger,
		"CREATE FUNCTION run(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE q; END$$")
	return l
}

const showTenant = "SELECT concat(current_setting('app.tenant', true), '.')"

// keepsTenantApart has one client fire the trigger. It keeps the setting, and the other does not get it.
func keepsTenantApart(t *testing.T, owner, other *raw) {
	t.Helper()
	owner.does(t, "INSERT INTO t VALUES (1)")
	other.asks(t, showTenant, ".")
	owner.asks(t, showTenant, "2.")
}

// inspections is their number so far. The client's round trip ends any that is under way.
func (l *lab) inspections(c *raw) int {
	c.does(l.t, "SHOW work_mem")
	return l.measured("pool_session_inspections_total")
}

// A read hangs on a lock. Clients are served meanwhile, and the read outlives them.
func TestNobodyWaitsForTheCatalog(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	locker := mustLogin(t, l.direct(), "user", "postgres")
	locker.does(t, "BEGIN", "LOCK pg_foreign_data_wrapper")
	const waits = "SELECT coalesce(min(pid), 0)::text FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'relation'"
	await(t, "clients come and go during one wait of a reader", func() bool {
		reader := l.value(waits)
		owner, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
		keepsTenantApart(t, owner, other)
		owner.Reset()
		other.Reset()
		return reader != "0" && l.value(waits) == reader
	})
	locker.does(t, "ROLLBACK")
	l.command("RELOAD") // It ends the pause after reads that have failed.
	c := mustLogin(t, l.transaction())
	l.knowsCatalog(c)
	before := l.inspections(c)
	c.does(t, "SELECT * FROM t")
	same(t, "inspections", l.inspections(c), before)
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
	l.sql(sql.String())
	owner, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	l.knowsCatalog(owner)
	keepsTenantApart(t, owner, other)
}

// Revoked catalogs pin nobody, cost no logins, and let nothing leak.
func TestHardenedCatalogs(t *testing.T) {
	t.Parallel()
	for _, revoked := range []string{"pg_proc", "ALL TABLES IN SCHEMA pg_catalog"} {
		t.Run(revoked, func(t *testing.T) {
			t.Parallel()
			l := newTenantLab(t, "18")
			l.sql("REVOKE SELECT ON " + revoked + " FROM PUBLIC")
			owner, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
			pid, err := owner.query("SELECT pg_backend_pid()")
			must(t, err)
			owner.does(t, "INSERT INTO t VALUES (1)", "SELECT run('SET work_mem = 77')")
			other.asks(t, showTenant+" || current_setting('work_mem')", ".4MB")
			owner.asks(t, "SHOW work_mem", "77kB")
			for _, create := range []string{"SELECT run('CREATE TEMP TABLE mine ()')", "CREATE TEMP TABLE mine ()"} {
				c := mustLogin(t, l.transaction())
				c.does(t, create, "SELECT * FROM mine")
				c.close()
				other.asks(t, "SELECT to_regclass('mine')", "NULL")
			}
			other.asks(t, "SELECT pg_backend_pid()", pid)
		})
	}
}

func TestCatalogThatDoesNotFit(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	owner, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	keepsTenantApart(t, owner, other)
	await(t, "the log says it", func() bool { return len(l.pooler.Lines(time.Time{}, "catalog is too large")) == 1 })
	owner.does(t, "CREATE TABLE u ()")
	keepsTenantApart(t, owner, other)
	same(t, "reads", l.measured("catalog_looks_total"), 1)
	l.set("max_catalog_bytes = 0")
	l.knowsCatalog(owner)
}

// Where no further connection is allowed, the catalog is read on one of the pool.
func TestCatalogWithinConnectionLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"max_db_connections", "CONNECTION LIMIT"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			l := newTenantLab(t, "")
			if limit == "max_db_connections" {
				l.set("max_db_connections = 1")
			}
			c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
			if limit == "CONNECTION LIMIT" {
				l.sql("ALTER DATABASE " + l.db + " CONNECTION LIMIT 1")
			}
			c.says(t, "1 Z[I]", parse("", "SELECT 7"), sync_)
			await(t, "the catalog is known", func() bool { return l.catalogIs("known") })
			l.eventually(1, "strpos(query, '"+lookMark+"') > 0")
			c.says(t, "2 D[7] C[SELECT 1] Z[I]", script(runNamed(""), sync_)...)
			keepsTenantApart(t, c, other)
		})
	}
}

func TestIsolationByTextAlone(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", `session_isolation = "text"`)
	a, b := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	a.does(t, "INSERT INTO t VALUES (1)", "SELECT run('SELECT 1')")
	same(t, "inspections", l.inspections(a), 0)
	b.asks(t, showTenant, "2.") // This leak is what the setting accepts.
	a.does(t, "SET work_mem = 77", "CREATE TABLE u ()")
	b.asks(t, "SHOW work_mem", "4MB")
	a.asks(t, "SHOW work_mem", "77kB")
	same(t, "catalogs", len(l.rows("SHOW CATALOG")), 0)
}

// Beside many locks of others, they are listed only after code that is known to take one. A lock that is missed so reaches nobody else.
func TestInspectionBesideManyLocks(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{lines: []string{"default_pool_size = 1", `catalog_interval = "1h"`}}) // The locks would affect others on a shared server.
	g.sql("CREATE FUNCTION run(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE q; END$$",
		"CREATE FUNCTION take() RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock(-1)'")
	mustLogin(t, g.direct()).does(t, "SELECT count(pg_advisory_lock(n)) FROM generate_series(1, 2500) AS n")
	c, other := mustLogin(t, g.transaction()), mustLogin(t, g.transaction())
	g.knowsCatalog(c)
	await(t, "an inspection leaves the locks out", func() bool {
		c.does(t, "SELECT pg_advisory_unlock_all()", "SELECT run('SELECT pg_ad' || 'visory_lock(-1)')")
		return !g.isPinned(c, "advisory_locks")
	})
	other.asks(t, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()", "0")
	c.does(t, "SELECT take()")
	same(t, "pinned after a known function", g.isPinned(c, "advisory_locks"), true)
}

func TestInspectionIsNoPreparedStatementForScripts(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "")
	c := mustLogin(t, l.transaction())
	const names = "SELECT string_agg(name, ' ') FROM pg_prepared_statements"
	c.does(t, "SELECT run('SELECT 1')")
	c.asks(t, names, "NULL")
	for range 30 {
		c.does(t, "SELECT run('SELECT 1')")
	}
	c.does(t, "PREPARE mine AS SELECT 1")
	c.asks(t, names, "mine")
}

// A trigger may have loaded a library before the catalog showed that it can. No reset removes that.
func TestConnectionIsReplacedForNewStickyCode(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.sql("CREATE OR REPLACE FUNCTION tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN IF false THEN LOAD 'x'; END IF; RETURN NEW; END$$")
	c := mustLogin(t, l.transaction())
	pid, err := c.query("INSERT INTO t VALUES (1) RETURNING pg_backend_pid()")
	must(t, err)
	await(t, "the first read has failed", func() bool { return l.catalogIs("unknown") })
	l.set("max_catalog_bytes = 0")
	l.knowsCatalog(c)
	mustLogin(t, l.transaction()).asks(t, "SELECT pg_backend_pid() = "+pid, "f")
}
