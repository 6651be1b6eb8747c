package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/soak/rig/pgcluster"
)

// hostileDefaults are given to every role that Fencepost logs in as, as "name = value".
var hostileDefaults = []string{
	"default_transaction_read_only = on", "default_transaction_deferrable = on", "search_path = shadows, pg_catalog, public",
	"DateStyle = 'German'", "IntervalStyle = sql_standard", "TimeZone = 'Asia/Kathmandu'", "extra_float_digits = -15", "bytea_output = escape",
	"client_encoding = LATIN1", "standard_conforming_strings = off", "backslash_quote = off", "array_nulls = off", "transform_null_equals = on",
	"quote_all_identifiers = on", "client_min_messages = debug5", "debug_print_parse = on", "debug_print_plan = on", "role = weak", "row_security = off",
	"jit_above_cost = 0", "lock_timeout = '1s'",
}

// shadowCatalog makes objects that fail, and that hide those of pg_catalog for a query which does not name the schema.
func shadowCatalog() []string {
	sql := []string{"CREATE SCHEMA shadows", "GRANT USAGE ON SCHEMA shadows TO PUBLIC"}
	const fails = " LANGUAGE plpgsql AS $$BEGIN RAISE 'a shadow was called'; END$$"
	for _, types := range [][2]string{{"text", "text"}, {"name", "name"}, {"name", "text"}, {"oid", "oid"}, {"int", "int"}} {
		sql = append(sql, fmt.Sprintf("CREATE FUNCTION shadows.compare(%s, %s) RETURNS bool", types[0], types[1])+fails)
		for _, operator := range []string{"=", "<>", ">"} {
			sql = append(sql, fmt.Sprintf("CREATE OPERATOR shadows.%s (LEFTARG = %s, RIGHTARG = %s, FUNCTION = shadows.compare)", operator, types[0], types[1]))
		}
	}
	for _, function := range []string{"current_setting(text)", "current_setting(text, bool)", "set_config(text, text, bool)", "pg_is_in_recovery()", "pg_backend_pid()"} {
		sql = append(sql, "CREATE FUNCTION shadows."+function+" RETURNS text"+fails)
	}
	return append(sql, "CREATE TABLE shadows.pg_settings ()", "CREATE TABLE shadows.pg_proc ()")
}

// None of Fencepost's own queries fails or waits because of a default of the server or a role, and clients keep those defaults.
func TestHostileDefaults(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			hostileDefaultsOn(t, version)
		})
	}
}

func hostileDefaultsOn(t *testing.T, version string) {
	const lookedUp = "zoë"
	g := startGroup(t, front{version: version, standbys: 1,
		lines: []string{`auth_user = "asker"`, `auth_query = "SELECT * FROM public.slow_lookup($1)"`},
		shard: []string{`monitor_user = "watcher"`, `monitor_password = "x"`, `role_check_interval = "1500ms"`, `evidence_ttl = "10s"`},
		sections: "[users.asker]\npassword = \"x\"\n" +
			"[databases.greeted]\nshard = \"main\"\ndbname = \"e2e\"\nconnect_query = \"SET work_mem = '7MB'\"\n"})
	primary, standby := g.nodes[0], g.nodes[1]
	major, err := strconv.Atoi(version)
	must(t, err)

	g.sql("CREATE ROLE weak", "CREATE ROLE watcher LOGIN IN ROLE weak, pg_monitor", "CREATE ROLE asker LOGIN IN ROLE weak",
		`CREATE ROLE "`+lookedUp+`" LOGIN`, "GRANT weak TO "+anyUser,
		// It takes longer than the time limits of asker, whose default role may not call it.
		`CREATE FUNCTION slow_lookup(name, OUT name, OUT text) SECURITY DEFINER SET search_path = pg_catalog LANGUAGE sql
			AS 'SELECT rolname, rolpassword FROM pg_authid, pg_sleep(1.1) WHERE rolname = $1'`,
		"REVOKE ALL ON FUNCTION slow_lookup FROM PUBLIC", "GRANT EXECUTE ON FUNCTION slow_lookup TO asker")
	g.sql("CREATE SCHEMA repmgr AUTHORIZATION weak", "SET ROLE weak", "CREATE TABLE repmgr.events (event text, successful bool)",
		"CREATE TABLE repmgr.nodes AS SELECT 1 AS node_id, 'host=a' AS conninfo, 'primary' AS type, true AS active")
	for _, db := range []string{"postgres", g.db} {
		must(t, primary.ExecIn(t.Context(), db, shadowCatalog()...))
	}
	forAll, forOwnConnections := append([]string{"force_parallel_mode = on"}, hostileDefaults...), []string{"statement_timeout = '1s'"}
	if major >= 16 {
		forAll[0] = "debug_parallel_query = on"
	}
	if major >= 17 {
		forOwnConnections = append(forOwnConnections, "transaction_timeout = '1s'")
	}
	alter := func(role string, settings ...string) {
		var statements []string
		for _, setting := range settings {
			statements = append(statements, "ALTER ROLE "+role+" SET "+setting)
		}
		g.sql(statements...)
	}
	alter("watcher", append(forOwnConnections, forAll...)...)
	alter("asker", append(forOwnConnections, forAll...)...)
	alter(anyUser, append(forAll, "statement_timeout = '1h'")...)
	if major == 12 { // its DISCARD ALL forgets a default role, also on a direct connection
		g.sql("ALTER ROLE " + anyUser + " RESET role")
	}
	alter(pgcluster.Superuser, "default_transaction_isolation = 'read committed'")
	if major >= 14 {
		alter("watcher", "idle_session_timeout = '1s'")
	}
	must(t, g.cluster.CatchUp(t.Context()))
	for _, n := range g.nodes {
		must(t, n.Configure(map[string]string{"default_transaction_isolation": "serializable"}))
		g.until(n, "SELECT EXISTS (SELECT FROM pg_file_settings WHERE setting = 'serializable') AND pg_conf_load_time() > pg_postmaster_start_time()")
	}
	// A transaction that is SERIALIZABLE, READ ONLY and DEFERRABLE waits for this one.
	writer, err := primary.Connect(t.Context(), g.db)
	must(t, err)
	defer pgcluster.HangUp(writer)
	writerRuns := func(sql string) {
		_, err := writer.Exec(t.Context(), sql)
		must(t, err)
	}
	const beginWriting = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM written"
	writerRuns(beginWriting)

	g.pooler = startPooler(t, g.settings)
	g.elects(primary, "healthy")
	g.notes(standby.Addr(), "role=standby", "reads=yes")
	if t.Failed() {
		return
	}

	inTransaction := func(c *raw, sql string) string {
		t.Helper()
		value, err := c.query("BEGIN ISOLATION LEVEL REPEATABLE READ; " + sql + "; COMMIT")
		must(t, err)
		return value
	}
	const defaults = `SELECT pg_catalog.concat_ws(' ', current_user, pg_catalog.current_setting('default_transaction_isolation'),
		pg_catalog.current_setting('statement_timeout'), pg_catalog.current_setting('lock_timeout'), pg_catalog.current_setting('jit'),
		pg_catalog.current_setting('client_min_messages'), pg_catalog.current_setting('max_parallel_workers_per_gather'),
		pg_catalog.current_setting('search_path'), pg_catalog.current_setting('app.wish', true))`
	direct := inTransaction(mustLogin(t, g.direct(), "options", "-c app.wish=1"), defaults)
	for _, at := range []place{g.transaction(), g.session()} {
		for _, target := range []string{"read-write", "standby"} {
			// The second client gets the connection of the first, after its reset.
			for range 2 {
				c := mustLogin(t, at, "options", "-c app.wish=1 -c fencepost.target="+target)
				inTransaction(c, "SET app.mine = 'kept'")
				inTransaction(c, "DO $$BEGIN END$$")
				same(t, at.name+" "+target+": a setting of the client's", inTransaction(c, "SHOW app.mine"), "kept")
				same(t, at.name+" "+target+": the defaults", inTransaction(c, defaults), direct)
				inTransaction(c, "DECLARE pins CURSOR WITH HOLD FOR SELECT 1")
				c.close()
			}
		}
	}
	same(t, "connect_query", inTransaction(mustLogin(t, g.mode("greeted")), "RESET ALL; SHOW work_mem"), "7MB")

	listener := mustLogin(t, g.transaction())
	writerRuns("COMMIT") // until the handover the client's own session listens, with its own defaults
	inTransaction(listener, "LISTEN news")
	inTransaction(listener, "SELECT 1")
	writerRuns(beginWriting)
	g.sql("NOTIFY news")
	if got, err := listener.first("AE"); err != nil || strings.Contains(got, "E[") {
		t.Errorf("a notification: %s, %v", got, err)
	}

	stranger, err := dial(g.pooler.addr)
	must(t, err)
	defer stranger.close()
	got, err := stranger.startup(version30, "user", lookedUp, "database", "transaction")
	if err != nil || !strings.HasSuffix(got, "Z[I]") {
		t.Errorf("the login of a user that is looked up: %s, %v", got, err)
	}
	repmgr := config.Source{Manager: config.Repmgr, Endpoints: []string{standby.Addr()}, User: "watcher", Path: g.db}
	answer, err := source.Ask(t.Context(), repmgr)
	should(t, err, "an SQL source on the standby")
	same(t, "members of the source", len(answer.Members), 1)

	const missing = "this database does not exist" // all tests have such a database in their settings
	for line := range strings.Lines(g.checkup(false, "standby")) {
		if strings.Contains(line, "FAILED") && !strings.Contains(line, missing) {
			t.Errorf("check --connect: %s", line)
		}
	}
	if lines := g.pooler.Lines(time.Time{}, "could not be cleaned"); len(lines) > 0 {
		t.Errorf("a reset has failed: %v", lines)
	}

	for _, n := range g.nodes {
		for line := range strings.Lines(n.Log()) {
			complains := strings.Contains(line, " ERROR: ") || strings.Contains(line, " FATAL: ") || strings.Contains(line, " WARNING: ")
			if complains && !strings.Contains(line, missing) && !strings.Contains(line, "permission denied for function slow_lookup") {
				t.Errorf("%s has logged: %s", n.Name, line)
			}
		}
	}
}
