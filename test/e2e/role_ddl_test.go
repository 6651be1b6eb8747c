package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// roleCase is DDL that changes what a new client gets. In its texts $user is the login, $role is a role of which that is a member,
// and $db is the database.
type roleCase struct {
	name       string
	minVersion string
	setup, ddl string
	// options and set are how each client begins, and probe is what it then runs. The default shows its roles.
	options, set, probe string
	// olderEnds is the SQLSTATE that a client from before the DDL gets. If it is empty, that client goes on like a direct one.
	olderEnds string
	// ignoresOlder is set where the older client's fate depends on whether its connection has been replaced yet.
	ignoresOlder bool
	// readsCatalogs is set if DDL on the server shows only in system catalogs.
	readsCatalogs bool
}

const (
	replaceRole = "ALTER ROLE $role RENAME TO $role_old; CREATE ROLE $role ROLE $user"
	revokeRole  = "REVOKE $role FROM $user"
	defaultRole = "ALTER ROLE $user SET role = $role"
	showRoles   = "SELECT concat_ws(' ', session_user, to_regrole(session_user::text)::oid, current_user, to_regrole(current_user::text)::oid)"
	roleTrigger = `CREATE FUNCTION $role() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN IF session_user = ''$user'' THEN SET ROLE $role; END IF; END';` +
		`CREATE EVENT TRIGGER $role ON login EXECUTE FUNCTION $role()`
)

// roleCases begins with those that run under -short.
var roleCases = []roleCase{
	{name: "startup role revoked", options: "-c role=$role", ddl: revokeRole, olderEnds: "42501"},
	{name: "SET ROLE replaced", set: "SET ROLE $role", ddl: replaceRole},
	{name: "startup role replaced", options: "-c role=$role", ddl: replaceRole},
	{name: "default role replaced", setup: defaultRole, ddl: replaceRole},
	{name: "login replaced", ddl: "ALTER ROLE $user RENAME TO $user_old; CREATE ROLE $user LOGIN", olderEnds: "28000"},
	{name: "parameter revoked", minVersion: "15", setup: "GRANT SET ON PARAMETER log_duration TO $user", options: "-c log_duration=on",
		ddl: "REVOKE SET ON PARAMETER log_duration FROM $user", olderEnds: "42501"},

	{name: "SET ROLE recreated", set: "SET ROLE $role", ddl: "DROP ROLE $role; CREATE ROLE $role ROLE $user", olderEnds: "22023"},
	{name: "default role revoked in DO", setup: defaultRole, ddl: "DO 'BEGIN " + revokeRole + "; END'", olderEnds: "42501"},
	{name: "SET option revoked", minVersion: "16", setup: defaultRole, ddl: "REVOKE SET OPTION FOR $role FROM $user", olderEnds: "42501"},
	{name: "default role granted", setup: defaultRole + ";" + revokeRole, ddl: "GRANT $role TO $user", readsCatalogs: true},
	{name: "default role added", ddl: defaultRole, readsCatalogs: true},
	{name: "login recreated", ddl: "DROP ROLE $user; CREATE ROLE $user LOGIN", olderEnds: "28000"},
	{name: "NOLOGIN", ddl: "ALTER ROLE $user NOLOGIN", olderEnds: "28000", readsCatalogs: true},
	{name: "NOSUPERUSER", setup: "ALTER ROLE $user SUPERUSER", options: "-c log_duration=on", ddl: "ALTER ROLE $user NOSUPERUSER", olderEnds: "42501"},
	{name: "session user after NOSUPERUSER", setup: "ALTER ROLE $user SUPERUSER", ddl: "ALTER ROLE $user NOSUPERUSER", ignoresOlder: true,
		probe: "SET LOCAL SESSION AUTHORIZATION $role; SELECT session_user"},
	{name: "role of a login trigger replaced", minVersion: "17", setup: roleTrigger, ddl: replaceRole},
	// No later case could log in.
	{name: "CONNECT revoked", ddl: "REVOKE CONNECT ON DATABASE $db FROM PUBLIC", olderEnds: "42501"},
}

// roleSurroundings are the conditions under which roleCases run.
type roleSurroundings struct {
	name, version, setting string
	// onServer sends the DDL past Fencepost.
	onServer, hidesCatalogs bool
}

func TestRoleDDL(t *testing.T) {
	t.Parallel()
	all := []roleSurroundings{
		{name: "through Fencepost", version: "18"},
		{name: "on the server, text", version: "15", setting: `session_isolation = "text"`, onServer: true},
		{name: "never known", version: "15", setting: neverKnown},
		{name: "on the server, hidden catalogs", version: "18", onServer: true, hidesCatalogs: true},
	}
	cases := roleCases
	if testing.Short() {
		all, cases = all[:2], cases[:6]
	}
	for _, in := range all {
		for _, version := range versions(t, in.version) {
			t.Run(in.name+"/"+version, func(t *testing.T) {
				t.Parallel()
				l := in.newLab(t, version)
				for i, c := range cases {
					isInvisible := c.readsCatalogs && in.hidesCatalogs
					if version >= c.minVersion && !isInvisible {
						t.Run(c.name, func(t *testing.T) { c.run(t, l, in, roleNames(l, i)) })
					}
				}
			})
		}
	}
}

func (in roleSurroundings) newLab(t *testing.T, version string) *lab {
	interval := `catalog_interval = "1h"`
	if in.onServer {
		interval = `catalog_interval = "200ms"`
	}
	l := newLab(t, version, "default_pool_size = 1", interval, in.setting)
	if in.hidesCatalogs {
		l.sql("REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog FROM PUBLIC", "REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")
	}
	return l
}

// roleNames returns a function that puts names of their own into the texts of a case.
func roleNames(l *lab, n int) func(string) string {
	return strings.NewReplacer("$user", fmt.Sprint(l.db, "_user", n), "$role", fmt.Sprint(l.db, "_role", n), "$db", l.db).Replace
}

var sqlstateInError = regexp.MustCompile(`E\[(\w{5})`)

// rowsOrSQLState is the SQLSTATE among some answers, or the answers if they have none.
func rowsOrSQLState(answers string) string {
	if m := sqlstateInError.FindStringSubmatch(answers); m != nil {
		return m[1]
	}
	return answers
}

func (c *raw) outcomeOf(t *testing.T, sql string) string {
	t.Helper()
	got, err := c.exchange(1, query(sql))
	must(t, err, sql)
	return rowsOrSQLState(got)
}

// begin logs in, and returns the outcome of the probe or of an earlier step that has failed.
func (c roleCase) begin(t *testing.T, at place, named func(string) string) (*raw, string) {
	t.Helper()
	client := mustDial(t, at.addr)
	got, err := client.startup(version30, "user", named("$user"), "database", at.database, "options", named(c.options))
	must(t, err)
	if !strings.HasSuffix(got, "Z[I]") {
		return client, rowsOrSQLState(got)
	}
	if c.set != "" {
		client.does(t, named(c.set))
	}
	return client, client.outcomeOf(t, named(cmp.Or(c.probe, showRoles)))
}

func (c roleCase) run(t *testing.T, l *lab, in roleSurroundings, named func(string) string) {
	newcomer := func(at place) string {
		client, outcome := c.begin(t, at, named)
		client.close()
		return outcome
	}
	l.sql(named("CREATE ROLE $user LOGIN; CREATE ROLE $role ROLE $user;" + c.setup))
	defer l.command("RECONNECT") // The server is shared, and has no room for a connection of each case.
	direct, before := c.begin(t, l.direct(), named)
	defer direct.close()
	older, got := c.begin(t, l.transaction(), named)
	defer older.close()
	same(t, "before the DDL", got, before)

	if in.onServer {
		l.sql(named(c.ddl))
	} else {
		superuserAt(t, l.pooler.addr, "transaction").does(t, named(c.ddl))
	}
	want := newcomer(l.direct())
	if want == before {
		t.Fatalf("the DDL changes nothing: %s", want)
	}
	if in.onServer {
		await(t, "a new client gets "+want, func() bool { return newcomer(l.transaction()) == want })
	} else {
		same(t, "a new client", newcomer(l.transaction()), want)
	}

	switch {
	case c.ignoresOlder:
	case c.olderEnds != "":
		same(t, "the older client", older.outcomeOf(t, showRoles), c.olderEnds)
	default:
		resetsLike(t, older, direct)
		same(t, "a new client after the older one", newcomer(l.transaction()), want)
	}
}

// resetsLike checks that two clients have the same roles, also after each way of resetting them.
func resetsLike(t *testing.T, through, direct *raw) {
	t.Helper()
	same(t, "the older client", through.outcomeOf(t, showRoles), direct.outcomeOf(t, showRoles))
	direct.does(t, "RESET ROLE")
	atLogin := direct.outcomeOf(t, showRoles)
	for _, reset := range []string{"RESET ROLE", "SET role TO DEFAULT", "DISCARD ALL"} {
		direct.does(t, "SET ROLE NONE", reset)
		if direct.outcomeOf(t, showRoles) != atLogin { // In old minor releases, DISCARD ALL does not lead back to the login's role.
			continue
		}
		for _, sql := range []string{"SET ROLE NONE", reset, showRoles, "SET ROLE NONE"} {
			same(t, reset+": "+sql, through.outcomeOf(t, sql), direct.outcomeOf(t, sql))
		}
		batches := slices.Concat(script(run(reset), sync_), script(run(showRoles), sync_))
		want, err := direct.exchange(2, batches...)
		must(t, err)
		got, err := through.exchange(2, batches...)
		check(t, "extended "+reset, got, err, want)
	}
}

func TestRevokedRoleIsNotHandedOn(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", "default_pool_size = 1", `catalog_interval = "1h"`, `session_isolation = "text"`)
	role := l.db + "_role"
	l.sql("CREATE ROLE " + role + " ROLE " + anyUser)
	first, last := mustLogin(t, l.transaction(), "role", role), mustLogin(t, l.transaction(), "role", role)
	first.asks(t, "SELECT current_user", role)
	last.asks(t, "SELECT current_user", role)
	superuserAt(t, l.pooler.addr, "transaction").does(t, "REVOKE "+role+" FROM "+anyUser)
	last.asks(t, "SELECT current_user", role)
	same(t, "the connection's next client", first.outcomeOf(t, showRoles), "42501")
}

func TestRoleRenamedBeforeFirstStatement(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", `catalog_interval = "1h"`)
	named := roleNames(l, 0)
	l.sql(named("CREATE ROLE $user LOGIN; CREATE ROLE $role ROLE " + anyUser))
	inSessionMode, direct := mustLogin(t, l.session(), "role", named("$role")), mustLogin(t, l.direct(), "role", named("$role"))
	silent := mustDial(t, l.pooler.addr)
	_, err := silent.startup(version30, "user", named("$user"), "database", "transaction")
	must(t, err)
	superuserAt(t, l.pooler.addr, "session").does(t,
		named("ALTER ROLE $user RENAME TO $user_old; CREATE ROLE $user LOGIN; ALTER ROLE $role RENAME TO $role_old; CREATE ROLE $role ROLE "+anyUser))
	resetsLike(t, inSessionMode, direct)
	same(t, "a client whose login was replaced", silent.outcomeOf(t, showRoles), "28000")
}

// In another cluster, an OID may belong to any role.
func TestRoleKeepsItsNameInAnotherCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15")
	other, otherDB := newDatabase(t, "18")
	if other == l.node {
		t.Skip("only one version of PostgreSQL is installed")
	}
	role := l.db + "_role"
	l.sql("CREATE ROLE " + role + " ROLE " + anyUser)
	must(t, other.Exec(t.Context(), "CREATE ROLE "+role+"_decoy ROLE "+anyUser, "CREATE ROLE "+role+" ROLE "+anyUser))
	c := mustLogin(t, l.transaction(), "role", role)
	c.says(t, "1 Z[I]", parse("reset", "RESET ROLE"), sync_)
	await(t, "the client has returned its connection", func() bool {
		return !strings.Contains(fmt.Sprint(l.rows("SHOW SERVERS")), "state:active")
	})
	l.pooler.rewrite(t, strings.NewReplacer(l.node.Addr(), other.Addr(), l.db, otherDB).Replace)
	l.command("RELOAD")
	await(t, "the client is in the other cluster", func() bool {
		return strings.Contains(c.outcomeOf(t, "SELECT current_database()"), otherDB)
	})
	c.asks(t, "SELECT current_user", role)
	c.says(t, "2 C[RESET] Z[I]", bind("", "reset"), execute("", 0), sync_)
	c.asks(t, "SELECT current_user", role)
}
