package failover

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// hostileDefaults are given to every role that Fencepost logs in as, as "name = value".
var hostileDefaults = []string{
	"default_transaction_read_only = on", "default_transaction_deferrable = on", "search_path = shadows, pg_catalog, public",
	"DateStyle = 'German'", "IntervalStyle = sql_standard", "TimeZone = 'Asia/Kathmandu'", "extra_float_digits = -15", "bytea_output = escape",
	"client_encoding = LATIN1", "standard_conforming_strings = " + ConformingOff(), "backslash_quote = off", "array_nulls = off", "transform_null_equals = on",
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
	for _, version := range Versions(t, "12", "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			hostileDefaultsOn(t, version)
		})
	}
}

func hostileDefaultsOn(t *testing.T, version string) {
	const lookedUp = "zoë"
	g := StartGroup(t, Front{Version: version, Standbys: 1,
		Lines: []string{`auth_user = "asker"`, `auth_query = "SELECT * FROM public.slow_lookup($1)"`},
		Shard: []string{`monitor_user = "watcher"`, `monitor_password = "x"`, `role_check_interval = "1500ms"`, `evidence_ttl = "10s"`},
		Sections: "[users.asker]\npassword = \"x\"\n" +
			"[databases.greeted]\nshard = \"main\"\ndbname = \"e2e\"\nconnect_query = \"SET work_mem = '7MB'\"\n"})
	primary, standby := g.Nodes[0], g.Nodes[1]
	major, err := strconv.Atoi(version)
	Must(t, err)

	g.SQL("CREATE ROLE weak", "CREATE ROLE watcher LOGIN IN ROLE weak, pg_monitor", "CREATE ROLE asker LOGIN IN ROLE weak",
		`CREATE ROLE "`+lookedUp+`" LOGIN`, "GRANT weak TO "+AnyUser,
		// It takes longer than the time limits of asker, whose default role may not call it.
		`CREATE FUNCTION slow_lookup(name, OUT name, OUT text) SECURITY DEFINER SET search_path = pg_catalog LANGUAGE sql
			AS 'SELECT rolname, rolpassword FROM pg_authid, pg_sleep(1.1) WHERE rolname = $1'`,
		"REVOKE ALL ON FUNCTION slow_lookup FROM PUBLIC", "GRANT EXECUTE ON FUNCTION slow_lookup TO asker")
	g.SQL("CREATE SCHEMA repmgr AUTHORIZATION weak", "SET ROLE weak", "CREATE TABLE repmgr.events (event text, successful bool)",
		"CREATE TABLE repmgr.nodes AS SELECT 1 AS node_id, 'host=a' AS conninfo, 'primary' AS type, true AS active")
	for _, db := range []string{"postgres", g.DB} {
		Must(t, primary.ExecIn(t.Context(), db, shadowCatalog()...))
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
		g.SQL(statements...)
	}
	alter("watcher", append(forOwnConnections, forAll...)...)
	alter("asker", append(forOwnConnections, forAll...)...)
	alter(AnyUser, append(forAll, "statement_timeout = '1h'")...)
	if major == 12 { // its DISCARD ALL forgets a default role, also on a direct connection
		g.SQL("ALTER ROLE " + AnyUser + " RESET role")
	}
	alter(pgcluster.Superuser, "default_transaction_isolation = 'read committed'")
	if major >= 14 {
		alter("watcher", "idle_session_timeout = '1s'")
	}
	Must(t, g.Cluster.CatchUp(t.Context()))
	for _, n := range g.Nodes {
		Must(t, n.Configure(map[string]string{"default_transaction_isolation": "serializable"}))
		g.Until(n, "SELECT EXISTS (SELECT FROM pg_file_settings WHERE setting = 'serializable') AND pg_conf_load_time() > pg_postmaster_start_time()")
	}
	// A transaction that is SERIALIZABLE, READ ONLY and DEFERRABLE waits for this one.
	writer, err := primary.Connect(t.Context(), g.DB)
	Must(t, err)
	defer pgcluster.HangUp(writer)
	writerRuns := func(sql string) {
		_, err := writer.Exec(t.Context(), sql)
		Must(t, err)
	}
	const beginWriting = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM written"
	writerRuns(beginWriting)

	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(primary, "healthy")
	g.Notes(standby.Addr(), "role=standby", "reads=yes")
	if t.Failed() {
		return
	}

	inTransaction := func(c *Raw, sql string) string {
		t.Helper()
		value, err := c.Query("BEGIN ISOLATION LEVEL REPEATABLE READ; " + sql + "; COMMIT")
		Must(t, err)
		return value
	}
	const defaults = `SELECT pg_catalog.concat_ws(' ', current_user, pg_catalog.current_setting('default_transaction_isolation'),
		pg_catalog.current_setting('statement_timeout'), pg_catalog.current_setting('lock_timeout'), pg_catalog.current_setting('jit'),
		pg_catalog.current_setting('client_min_messages'), pg_catalog.current_setting('max_parallel_workers_per_gather'),
		pg_catalog.current_setting('search_path'), pg_catalog.current_setting('app.wish', true))`
	direct := inTransaction(MustLogin(t, g.Direct(), "options", "-c app.wish=1"), defaults)
	for _, at := range []Place{g.Transaction(), g.Session()} {
		for _, target := range []string{"read-write", "standby"} {
			// The second client gets the connection of the first, after its reset.
			for range 2 {
				c := MustLogin(t, at, "options", "-c app.wish=1 -c fencepost.target="+target)
				inTransaction(c, "SET app.mine = 'kept'")
				inTransaction(c, "DO $$BEGIN END$$")
				Same(t, at.Name+" "+target+": a setting of the client's", inTransaction(c, "SHOW app.mine"), "kept")
				Same(t, at.Name+" "+target+": the defaults", inTransaction(c, defaults), direct)
				inTransaction(c, "DECLARE pins CURSOR WITH HOLD FOR SELECT 1")
				c.Terminate()
			}
		}
	}
	Same(t, "connect_query", inTransaction(MustLogin(t, g.Mode("greeted")), "RESET ALL; SHOW work_mem"), "7MB")

	listener := MustLogin(t, g.Transaction())
	writerRuns("COMMIT") // until the handover the client's own session listens, with its own defaults
	inTransaction(listener, "LISTEN news")
	inTransaction(listener, "SELECT 1")
	Await(t, "the client's server connection has stopped listening", func() bool {
		isInUse := func(server product.Row) bool { return server["link"] != "" || server["state"] == "used" }
		return !slices.ContainsFunc(g.Rows("SHOW SERVERS"), isInUse)
	})
	writerRuns(beginWriting)
	g.SQL("NOTIFY news")
	if got, err := listener.First("AE"); err != nil || strings.Contains(got, "E[") {
		t.Errorf("a notification: %s, %v", got, err)
	}

	stranger, err := Dial(g.Pooler.Addr)
	Must(t, err)
	defer stranger.Terminate()
	got, err := stranger.Startup(Version30, "user", lookedUp, "database", "transaction")
	if err != nil || !strings.HasSuffix(got, "Z[I]") {
		t.Errorf("the login of a user that is looked up: %s, %v", got, err)
	}
	repmgr := config.Source{Manager: config.Repmgr, Endpoints: []string{standby.Addr()}, User: "watcher", Path: g.DB}
	answer, err := source.Ask(t.Context(), repmgr)
	Should(t, err, "an SQL source on the standby")
	Same(t, "members of the source", len(answer.Members), 1)

	const missing = "this database does not exist" // all tests have such a database in their settings
	for line := range strings.Lines(g.Checkup(false, "standby")) {
		if strings.Contains(line, "FAILED") && !strings.Contains(line, missing) {
			t.Errorf("check --connect: %s", line)
		}
	}
	if lines := g.Pooler.Lines(time.Time{}, "could not be cleaned"); len(lines) > 0 {
		t.Errorf("a reset has failed: %v", lines)
	}

	for _, n := range g.Nodes {
		for line := range strings.Lines(n.Log()) {
			complains := strings.Contains(line, " ERROR: ") || strings.Contains(line, " FATAL: ") || strings.Contains(line, " WARNING: ")
			if complains && !strings.Contains(line, missing) && !strings.Contains(line, "permission denied for function slow_lookup") {
				t.Errorf("%s has logged: %s", n.Name, line)
			}
		}
	}
}
