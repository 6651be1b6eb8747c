package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// runFunction runs SQL that Fencepost cannot read, because it comes from a table.
const runFunction = `CREATE FUNCTION run_job() RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE (SELECT sql FROM public.job); END$$`

// newJobLab has a pool of one connection, and the function run_job() for the SQL of setJob.
func newJobLab(t *testing.T, version string, schema ...string) *Lab {
	l := NewLab(t, version, "default_pool_size = 1", `catalog_interval = "1h"`, `lastval_wait = "0s"`)
	l.SQL("CREATE TABLE job AS SELECT 'SELECT 1' AS sql", "GRANT SELECT ON job TO PUBLIC", runFunction)
	l.SQL(schema...)
	return l
}

func setJob(l *Lab, sql string) { l.SQL("UPDATE job SET sql = $job$" + sql + "$job$") }

// dblinkSchema has the functions open_named() and open_unnamed(), and links(), which shows the session's connections.
func dblinkSchema(l *Lab) []string {
	server := l.Direct()
	remote := fmt.Sprintf("'host=%s port=%d dbname=%s user=postgres'", server.Host(), server.Port(), l.DB)
	return []string{`CREATE SCHEMA "Far away"`, `GRANT USAGE ON SCHEMA "Far away" TO PUBLIC`, `CREATE EXTENSION dblink SCHEMA "Far away"`,
		`CREATE FUNCTION open_named() RETURNS text SECURITY DEFINER LANGUAGE sql AS $$SELECT "Far away".dblink_connect('far', ` + remote + `)$$`,
		`CREATE FUNCTION open_unnamed() RETURNS text SECURITY DEFINER LANGUAGE sql AS $$SELECT "Far away".dblink_connect(` + remote + `)$$`,
		`CREATE FUNCTION links() RETURNS text SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN
			RETURN coalesce(("Far away".dblink_get_connections())[1], "Far away".dblink_exec('RESET work_mem'));
		EXCEPTION WHEN connection_does_not_exist THEN RETURN 'none'; END$$`,
	}
}

func awaitCatalog(l *Lab) {
	c := MustLogin(l.T, l.Transaction())
	l.KnowsCatalog(c)
	c.Terminate()
}

// nextClientSees lets one client run its SQL and leave, and checks what the next one sees.
func nextClientSees(t *testing.T, at Place, first []string, query, want string) {
	t.Helper()
	c := MustLogin(t, at)
	c.Does(t, first...)
	c.Terminate()
	next := MustLogin(t, at)
	defer next.Terminate()
	got, err := next.Query(query)
	Check(t, fmt.Sprintf("%s, after %.60q", at.Name, first), got, err, want)
}

// keepsConnection checks that the SQL of one client does not cost the next one a server login.
func keepsConnection(t *testing.T, at Place, sql ...string) {
	t.Helper()
	c := MustLogin(t, at)
	pid, err := c.Query("SELECT pg_backend_pid()")
	Must(t, err)
	c.Terminate()
	nextClientSees(t, at, sql, "SELECT pg_backend_pid()", pid)
}

func onEachVersion(t *testing.T, test func(t *testing.T, version string)) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		t.Run(version, func(t *testing.T) { test(t, version) })
	}
}

func TestDblinkConnectionEndsWithItsClient(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		l := newJobLab(t, version)
		l.SQL(dblinkSchema(l)...)
		awaitCatalog(l)
		AtEach(t, l, func(t *testing.T, at Place) {
			for open, link := range map[string]string{"SELECT open_named()": "far", "SELECT open_unnamed()": "RESET"} {
				setJob(l, open)
				for _, first := range [][]string{{open}, {"SELECT run_job()"}, {"BEGIN", "SELECT run_job()"}} {
					nextClientSees(t, at, first, "SELECT links()", "none")
				}
				owner := MustLogin(t, at)
				owner.Does(t, "SELECT run_job()")
				owner.Asks(t, "SELECT links()", link)
				owner.Terminate()
			}
			if at != l.Direct() {
				setJob(l, `SELECT open_named(), open_unnamed(), "Far away".dblink_disconnect('far'), "Far away".dblink_disconnect()`)
				keepsConnection(t, at, "SELECT run_job()")
			}
		})
	})
}

func TestDblinkThatIsNewerThanTheConnection(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"session", "transaction"} {
		l := newJobLab(t, "")
		awaitCatalog(l)
		keepsConnection(t, l.Mode(mode), "SELECT run_job()")
		l.SQL(dblinkSchema(l)...)
		setJob(l, "SELECT open_named()")
		nextClientSees(t, l.Mode(mode), []string{"SELECT run_job()"}, "SELECT links()", "none")
	}
}

func TestTemporarySlotFromUnreadCode(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		l := newJobLab(t, version)
		create := "pg_create_physical_replication_slot('" + l.DB + "_' || pg_backend_pid(), true, true)"
		l.SQL("CREATE FUNCTION make_slot() RETURNS void SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN PERFORM " + create + "; END$$")
		setJob(l, "SELECT make_slot()")
		awaitCatalog(l)
		AtEach(t, l, func(t *testing.T, at Place) {
			for _, first := range [][]string{
				{"SELECT make_slot()"}, {"SELECT run_job()"}, {"BEGIN", "SELECT run_job()"}, {"PREPARE p AS SELECT make_slot()", "EXECUTE p"},
				{"SELECT " + strings.Repeat(" ", 300<<10) + "make_slot()"},
			} {
				nextClientSees(t, at, first, countOwnSlots, "0")
			}
		})
	})
}

// No query shows a loaded library or a seed, so only the catalog can.
func TestFunctionLeavesNoHiddenStateInSessionMode(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		l := newJobLab(t, version, "CREATE FUNCTION seed() RETURNS void LANGUAGE sql AS 'SELECT setseed(0.5)'",
			"CREATE FUNCTION load() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN LOAD 'auto_explain'; RETURN NULL; END$$",
			"CREATE TABLE t ()", "GRANT ALL ON t TO PUBLIC", "CREATE TRIGGER load AFTER INSERT ON t EXECUTE FUNCTION load()")
		setJob(l, "INSERT INTO t DEFAULT VALUES")
		isSeeded := "SELECT random() = " + l.Value("SELECT random()::text FROM setseed(0.5)")
		const isLoaded = "SELECT current_setting('auto_explain.log_analyze', true) IS NOT NULL"
		// The first client does not wait for the catalog, but has it read.
		nextClientSees(t, l.Session(), []string{"SELECT run_job()"}, isLoaded, "f")
		Await(t, "the catalog is known", func() bool { return l.CatalogIs("known") })
		for _, at := range []Place{l.Direct(), l.Session()} {
			nextClientSees(t, at, []string{"SELECT seed()"}, isSeeded, "f")
			nextClientSees(t, at, []string{"INSERT INTO t DEFAULT VALUES"}, isLoaded, "f")
			nextClientSees(t, at, []string{"SELECT run_job()"}, isLoaded, "f")
		}
		keepsConnection(t, l.Session(), "SELECT seed()", "TABLE t", "CREATE TEMP TABLE mine ()")
		Same(t, "the catalog is known", l.CatalogIs("known"), true)
	})
}

// The connection is closed if the server cannot be asked, but only after code that may have used dblink.
func TestDblinkThatCannotBeChecked(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		for _, revoked := range []string{`ALL ON SCHEMA "Far away"`, "USAGE ON LANGUAGE plpgsql", "SELECT ON pg_extension"} {
			l := newJobLab(t, version)
			l.SQL(dblinkSchema(l)...)
			l.SQL("REVOKE " + revoked + " FROM PUBLIC")
			setJob(l, "SELECT open_unnamed()")
			for _, at := range []Place{l.Direct(), l.Session(), l.Transaction()} {
				nextClientSees(t, at, []string{"SELECT run_job()"}, "SELECT links()", "none")
			}
			keepsConnection(t, l.Session(), "TABLE job")
			keepsConnection(t, l.Transaction(), "TABLE job")
		}
	})
}

func TestHardenedServerKeepsItsConnections(t *testing.T) {
	t.Parallel()
	for _, hardening := range [][]string{
		{"CREATE SCHEMA private", "CREATE EXTENSION dblink SCHEMA private", "CREATE EXTENSION postgres_fdw SCHEMA private"},
		{"REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog FROM PUBLIC", "REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC"},
		{"REVOKE EXECUTE ON FUNCTION pg_get_replication_slots, pg_lock_status FROM PUBLIC"},
	} {
		l := newJobLab(t, "", hardening...)
		c := MustLogin(t, l.Transaction())
		Await(t, "the catalog's read has ended", func() bool {
			c.Does(t, "SELECT 1")
			return l.CatalogIs("known") || l.CatalogIs("unknown")
		})
		keepsConnection(t, l.Session(), "SELECT run_job()")
		keepsConnection(t, l.Transaction(), "SELECT run_job()")
	}
}
