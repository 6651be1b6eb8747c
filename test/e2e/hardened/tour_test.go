package hardened

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/connreserve"
	"fencepost/internal/ownsql"
	"fencepost/internal/replay"
	"fencepost/internal/role"
	"fencepost/internal/state"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

const (
	monitorUser     = "watcher"
	monitorDatabase = "postgres"
)

// site is a primary with a synchronous standby. Both log each statement that comes from Fencepost.
type site struct {
	*Group
	// relay leads from the database "relayed" to the primary.
	relay *relay.Relay
}

// The clients' statements and this code name every schema, so that they work beside the shadows.
const schema = `ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;
CREATE TABLE said (n int); CREATE TABLE notes (n int); CREATE TABLE one AS SELECT 1 AS n;
CREATE TABLE many AS SELECT generate_series(1, 3000);
CREATE VIEW region AS SELECT current_setting('app.region', true);
CREATE FUNCTION run(sql text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE sql; END$$;
CREATE FUNCTION lookup(name, OUT name, OUT text) SECURITY DEFINER SET search_path = pg_catalog LANGUAGE sql
	AS 'SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1'`

func newSite(t *testing.T, version string) *site {
	s := &site{Group: StartGroup(t, Front{Version: version, Standbys: 1,
		Lines: []string{`auth_user = "` + AnyUser + `"`, `auth_query = "SELECT * FROM public.lookup($1)"`, "resolve_commits = true",
			`server_login_retry = "100ms"`, `failover_max_reconnect = "10m"`, `catalog_interval = "1h"`},
		Shard: []string{`monitor_user = "` + monitorUser + `"`, `monitor_password = "x"`, `role_check_interval = "100ms"`, `evidence_ttl = "1m"`}})}
	s.relay = StartRelay(t, s.Node.Addr())
	s.Settings.Sections = fmt.Sprintf(`[shards.relayed]
hosts = [{addr = %q, role = "any"}]
[databases]
relayed = {shard = "relayed", dbname = "e2e", pool_mode = "transaction"}
fresh = {shard = "main", dbname = "e2e", pool_mode = "transaction", reads = "fresh"}
single = {shard = "main", dbname = "e2e", pool_mode = "session", pool_size = 1}
fenced = {shard = "main", dbname = "e2e", pool_mode = "transaction", fence = "always", connect_query = "SET work_mem = '7MB'"}
`, s.relay.Addr())
	s.SQL(schema, "CREATE ROLE "+monitorUser+" LOGIN IN ROLE pg_monitor", "CREATE ROLE weak ROLE "+AnyUser)
	s.SQL(WaitsAtCommit...)
	s.SQL("ALTER FUNCTION waits SET search_path = pg_catalog")
	if s.hasLoginTriggers() {
		s.SQL(`CREATE FUNCTION greet() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN SET app.greeting = 'hello'; END$$`,
			"CREATE EVENT TRIGGER greet ON login EXECUTE FUNCTION greet()")
	}
	s.setDefault("log_statement = 'all'")
	Must(t, s.Node.Configure(map[string]string{"synchronous_standby_names": "*", "synchronous_commit": "remote_apply"}))
	s.Until(s.Node, "SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')")
	return s
}

func (s *site) hasLoginTriggers() bool {
	return Atoi(s.T, s.Value("SHOW server_version_num")) >= 170000
}

// setDefault applies to the roles that Fencepost logs in as.
func (s *site) setDefault(setting string) {
	s.SQL("ALTER ROLE "+AnyUser+" SET "+setting, "ALTER ROLE "+monitorUser+" SET "+setting)
}

func (s *site) start() {
	Must(s.T, s.Cluster.CatchUp(s.T.Context()))
	s.Pooler = StartPooler(s.T, s.Settings)
	s.Elects(s.Node, "healthy")
	s.Notes(s.Nodes[1].Addr(), "reads=yes")
}

func (s *site) serverLogs() string { return s.Node.Log() + s.Nodes[1].Log() }

// hasRun reports whether a server has logged a text. It indents the further lines of a statement.
func (s *site) hasRun(sql string) bool {
	return strings.Contains(s.serverLogs(), strings.ReplaceAll(sql, "\n", "\n\t"))
}

// awaitSQL waits until each of the texts was sent to a server.
func (s *site) awaitSQL(texts ...string) {
	s.T.Helper()
	for _, sql := range texts {
		s.repeatUntil(sql, func() {})
	}
}

func (s *site) repeatUntil(sql string, action func()) {
	s.T.Helper()
	err := poll.Eventually(func() (bool, error) {
		action()
		return s.hasRun(sql), nil
	})
	if err != nil {
		s.T.Errorf("no server was sent %.200q; their errors: %s", sql, s.serverErrors())
	}
}

func (s *site) serverErrors() (lines []string) {
	for line := range strings.Lines(s.serverLogs()) {
		if strings.Contains(line, " ERROR: ") && !strings.Contains(line, "canceling statement") {
			lines = append(lines, line)
		}
	}
	return lines
}

// tour has Fencepost send each kind of its own SQL, and checks that it has. A new kind belongs here.
func (s *site) tour() {
	s.awaitSQL(role.DetectAuroraQuery, role.ProbeQuery)
	s.tourLogins()
	s.tourSessions()
	s.tourTempBuffers()
	s.tourChannels()
	s.tourStandby()
	s.tourCancel()
	s.tourSignals()
	s.tourPings()
	s.tourReplay()
	s.tourLostCommit()
	s.Checkup(false, "standby") // All tests have a database in their settings that does not exist.
	s.awaitSQL("current_setting('max_connections')", "public.lookup($1)")
}

func (s *site) tourLogins() {
	t := s.T
	c := MustLogin(t, s.Mode("fenced"), "options", "-c lock_timeout=1h -c role=weak")
	defer c.Terminate()
	c.Asks(t, "SHOW work_mem", "7MB")
	c.Says(t, "T D[primary] C[SELECT 1] Z[I]", Query("SHOW fencepost.reads"))
	s.KnowsCatalog(c)
	s.awaitSQL(catalog.LoginStateQuery, catalog.FunctionSampleQuery, LookMark, "NONE;"+role.IdentityQuery, "current_setting(n, true)")
	if s.hasLoginTriggers() {
		s.awaitSQL(catalog.LoginTriggerCodeQuery)
	}

	s.Set(`catalog_interval = "100ms"`)
	defer s.Set(`catalog_interval = "1h"`)
	s.repeatUntil("SELECT 'holds'", func() {
		next := MustLogin(t, s.Mode("fenced"))
		next.Does(t, "SELECT 1")
		next.Terminate()
	})
}

func (s *site) tourSessions() {
	t := s.T
	c := MustLogin(t, s.Transaction(), "options", "-c search_path=shadows,pg_catalog,public")
	other := MustLogin(t, s.Transaction())
	defer other.Terminate()
	for _, sql := range []string{"SET app.mine = 'kept'", "SET ROLE weak", "RESET search_path", "CREATE TABLE public.more ()",
		"SELECT public.run('SET app.hidden = 1')", "DISCARD ALL", "CREATE TEMP TABLE mine ()", "SELECT pg_catalog.pg_advisory_lock(2)"} {
		c.Does(t, sql)
		other.Does(t, "SELECT 1")
	}
	c.Does(t, "CREATE FUNCTION public.unread() RETURNS int LANGUAGE sql AS 'SELECT 1'; SELECT public.unread()")
	c.Terminate()
	s.awaitSQL(state.PrivilegedSettingsQuery([]string{"search_path"}), "WITH declared AS", "AS guesses", "WITH RECURSIVE r(source",
		state.SessionObjectsQuery(state.CanReadAllCatalogs), state.AdvisoryLocksQuery, "pg_get_userbyid(", "pg_catalog.concat_ws(")

	// Fencepost sends these only in rare cases, and their text is fixed.
	direct := MustLogin(t, s.Direct())
	defer direct.Terminate()
	direct.Does(t, state.ResetSessionSQL, state.ReseedRandomSQL, state.DisconnectFDWSQL, catalog.UserMappingQuery, role.AuroraRecheckQuery,
		catalog.DblinkUsableQuery, state.LoadedFDWQuery, state.LeaveRoleQuery, strings.Join(state.DblinkStatements, ";"))
}

func (s *site) tourChannels() {
	c := MustLogin(s.T, s.Transaction(), "client_encoding", "LATIN1")
	defer c.Terminate()
	c.Does(s.T, "LISTEN news")
	s.repeatUntil("pg_catalog.convert(", func() { s.SQL("NOTIFY news, 'é'") })
	second := MustLogin(s.T, s.Mode("fenced"))
	defer second.Terminate()
	second.Does(s.T, "LISTEN news")
	s.awaitSQL("convert_to(pg_listening_channels", "fencepost channels", connreserve.FreeSlotsQuery)
}

func (s *site) tourStandby() {
	c := MustLogin(s.T, s.Mode("fresh"))
	defer c.Terminate()
	for _, sql := range []string{role.PrimaryPositionQuery, role.StandbyPositionQuery, role.UncommittedOnStandbyQuery} {
		s.repeatUntil(sql, func() { c.Asks(s.T, "SELECT n FROM public.one", "1") })
	}
	s.repeatUntil(catalog.CustomSettingDefaultsQuery([]string{"app.region"}), func() { c.Does(s.T, "TABLE public.region") })
	report := MustLogin(s.T, s.Transaction(), "options", "-c fencepost.reads=lagging")
	defer report.Terminate()
	s.repeatUntil("advisory locks and sequences on a standby", func() {
		report.Does(s.T, "BEGIN READ ONLY", "SELECT n FROM public.one", "SELECT public.run('SELECT 1')", "COMMIT")
	})
	s.repeatUntil("'LockBlockers'", func() { c.Does(s.T, "SELECT FROM public.many a, public.many b OFFSET 9000000") })
}

// block leaves a client's statement waiting for a table that a prepared transaction has locked.
func (s *site) block(c *Raw, sql string) (release func()) {
	s.SQL("BEGIN", "LOCK one", "PREPARE TRANSACTION 'blocker'")
	Must(s.T, c.Send(Query(sql)))
	s.Eventually(1, "wait_event = 'relation'")
	return func() { s.SQL("ROLLBACK PREPARED 'blocker'") }
}

func (s *site) tourTempBuffers() {
	s.repeatUntil(state.ProbeTempBuffersSQL, func() {
		c := MustLogin(s.T, s.Session())
		defer c.Terminate()
		c.Does(s.T, "SET temp_buffers = '16MB'", "DO 'BEGIN END'")
	})
}

func (s *site) tourCancel() {
	c := MustLogin(s.T, s.Session())
	release := s.block(c, "INSERT INTO public.notes SELECT n FROM public.one")
	s.repeatUntil("pg_prepared_xacts", func() { s.Command("SHOW HOLDERS") })
	c.Socket.Close()
	s.awaitSQL("'Blockers'", "'StrongLock'", backend.ActivityQuery)
	release()
	s.AtRest()
}

func (s *site) tourSignals() {
	c := MustLogin(s.T, s.Transaction(), "options", "-c search_path=shadows,pg_catalog,public")
	defer c.Terminate()
	target := MustLogin(s.T, s.Transaction())
	defer target.Terminate()
	call := fmt.Sprintf("SELECT pg_catalog.pg_cancel_backend(%d)", target.PID)
	c.Asks(s.T, call, "t")
	c.Does(s.T, "BEGIN", "SELECT 1")
	c.Asks(s.T, call, "t")
	c.Does(s.T, "COMMIT")
	s.awaitSQL(ownsql.CancelPermissionQuery)
}

// In a full pool, only the side connection can get a ping its answer.
func (s *site) tourPings() {
	c, holder := MustLogin(s.T, s.Mode("single")), MustLogin(s.T, s.Mode("single"))
	defer c.Terminate()
	holder.Does(s.T, "SELECT 1")
	c.Says(s.T, "1 2 I Z[I]", Script(Parse("ping", ""), RunNamed("ping"), Sync)...)
	holder.Terminate()
	c.Does(s.T, "DEALLOCATE ping")
}

func (s *site) tourReplay() {
	s.Set("resolve_commits = false")
	defer s.Set("resolve_commits = true")
	c := MustLogin(s.T, s.Mode("relayed"))
	defer c.Terminate()
	release := s.block(c, "SELECT n FROM public.one")
	s.relay.Reset()
	release()
	Must(s.T, c.Expect("T D[1] C[SELECT 1] Z[I]"))
	s.awaitSQL(replay.ShowTrees, replay.LookUp)
}

func (s *site) tourLostCommit() {
	c := MustLogin(s.T, s.Mode("relayed"))
	defer c.Terminate()
	s.KnowsCatalog(c)
	release := s.Hold()
	c.Does(s.T, "BEGIN", "INSERT INTO public.said VALUES (1)")
	Must(s.T, c.Send(Query("COMMIT")))
	s.Eventually(1, "wait_event = 'advisory'")
	s.relay.Reset()
	s.awaitSQL(commitoutcome.ReceiptSupportQuery, commitoutcome.ReceiptQuery, "THEN txid_status(", "pg_terminate_backend(pid)", commitoutcome.RetrySleepQuery)
	release()
	Must(s.T, c.Expect("C[COMMIT] Z[I]"))
	s.awaitSQL("lo_create(")
}
