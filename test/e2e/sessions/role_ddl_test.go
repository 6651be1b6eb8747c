package sessions

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	. "fencepost/test/e2e"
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
	for _, in := range all {
		for _, version := range Versions(t, in.version) {
			t.Run(in.name+"/"+version, func(t *testing.T) {
				t.Parallel()
				l := in.newLab(t, version)
				for i, c := range roleCases {
					isInvisible := c.readsCatalogs && in.hidesCatalogs
					if version >= c.minVersion && !isInvisible {
						t.Run(c.name, func(t *testing.T) { c.run(t, l, in, roleNames(l, i)) })
					}
				}
			})
		}
	}
}

func (in roleSurroundings) newLab(t *testing.T, version string) *Lab {
	interval := `catalog_interval = "1h"`
	if in.onServer {
		interval = `catalog_interval = "200ms"`
	}
	l := NewLab(t, version, "default_pool_size = 1", interval, in.setting)
	if in.hidesCatalogs {
		l.SQL("REVOKE SELECT ON ALL TABLES IN SCHEMA pg_catalog FROM PUBLIC", "REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")
	}
	return l
}

// roleNames returns a function that puts names of their own into the texts of a case.
func roleNames(l *Lab, n int) func(string) string {
	return strings.NewReplacer("$user", fmt.Sprint(l.DB, "_user", n), "$role", fmt.Sprint(l.DB, "_role", n), "$db", l.DB).Replace
}

var sqlstateInError = regexp.MustCompile(`E\[(\w{5})`)

// rowsOrSQLState is the SQLSTATE among some answers, or the answers if they have none.
func rowsOrSQLState(answers string) string {
	if m := sqlstateInError.FindStringSubmatch(answers); m != nil {
		return m[1]
	}
	return answers
}

func outcomeOf(c *Raw, t *testing.T, sql string) string {
	t.Helper()
	got, err := c.Exchange(1, Query(sql))
	Must(t, err, sql)
	return rowsOrSQLState(got)
}

// begin logs in, and returns the outcome of the probe or of an earlier step that has failed.
func (c roleCase) begin(t *testing.T, at Place, named func(string) string) (*Raw, string) {
	t.Helper()
	client := MustDial(t, at.Addr)
	got, err := client.Startup(Version30, "user", named("$user"), "database", at.Database, "options", named(c.options))
	Must(t, err)
	if !strings.HasSuffix(got, "Z[I]") {
		return client, rowsOrSQLState(got)
	}
	if c.set != "" {
		client.Does(t, named(c.set))
	}
	return client, outcomeOf(client, t, named(cmp.Or(c.probe, showRoles)))
}

// parameterGrants lets one test at a time change the privileges on a parameter. All databases of the shared server have them in one row,
// and PostgreSQL fails concurrent changes of it.
var parameterGrants sync.Mutex

func (c roleCase) run(t *testing.T, l *Lab, in roleSurroundings, named func(string) string) {
	if strings.Contains(c.ddl, "ON PARAMETER") {
		parameterGrants.Lock()
		defer parameterGrants.Unlock()
	}
	newcomer := func(at Place) string {
		client, outcome := c.begin(t, at, named)
		client.Terminate()
		return outcome
	}
	l.SQL(named("CREATE ROLE $user LOGIN; CREATE ROLE $role ROLE $user;" + c.setup))
	defer l.Command("RECONNECT") // The server is shared, and has no room for a connection of each case.
	direct, before := c.begin(t, l.Direct(), named)
	defer direct.Terminate()
	older, got := c.begin(t, l.Transaction(), named)
	defer older.Terminate()
	Same(t, "before the DDL", got, before)

	if in.onServer {
		l.SQL(named(c.ddl))
	} else {
		superuserAt(t, l.Pooler.Addr, "transaction").Does(t, named(c.ddl))
	}
	want := newcomer(l.Direct())
	if want == before {
		t.Fatalf("the DDL changes nothing: %s", want)
	}
	if in.onServer {
		Await(t, "a new client gets "+want, func() bool { return newcomer(l.Transaction()) == want })
	} else {
		Same(t, "a new client", newcomer(l.Transaction()), want)
	}

	switch {
	case c.ignoresOlder:
	case c.olderEnds != "":
		Same(t, "the older client", outcomeOf(older, t, showRoles), c.olderEnds)
	default:
		resetsLike(t, older, direct)
		Same(t, "a new client after the older one", newcomer(l.Transaction()), want)
	}
}

// resetsLike checks that two clients have the same roles, also after each way of resetting them.
func resetsLike(t *testing.T, through, direct *Raw) {
	t.Helper()
	Same(t, "the older client", outcomeOf(through, t, showRoles), outcomeOf(direct, t, showRoles))
	direct.Does(t, "RESET ROLE")
	atLogin := outcomeOf(direct, t, showRoles)
	for _, reset := range []string{"RESET ROLE", "SET role TO DEFAULT", "DISCARD ALL"} {
		direct.Does(t, "SET ROLE NONE", reset)
		if outcomeOf(direct, t, showRoles) != atLogin { // In old minor releases, DISCARD ALL does not lead back to the login's role.
			continue
		}
		for _, sql := range []string{"SET ROLE NONE", reset, showRoles, "SET ROLE NONE"} {
			Same(t, reset+": "+sql, outcomeOf(through, t, sql), outcomeOf(direct, t, sql))
		}
		batches := slices.Concat(Script(Run(reset), Sync), Script(Run(showRoles), Sync))
		want, err := direct.Exchange(2, batches...)
		Must(t, err)
		got, err := through.Exchange(2, batches...)
		Check(t, "extended "+reset, got, err, want)
	}
}

func TestRevokedRoleIsNotHandedOn(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", "default_pool_size = 1", `catalog_interval = "1h"`, `session_isolation = "text"`)
	role := l.DB + "_role"
	l.SQL("CREATE ROLE " + role + " ROLE " + AnyUser)
	first, last := MustLogin(t, l.Transaction(), "role", role), MustLogin(t, l.Transaction(), "role", role)
	first.Asks(t, "SELECT current_user", role)
	last.Asks(t, "SELECT current_user", role)
	superuserAt(t, l.Pooler.Addr, "transaction").Does(t, "REVOKE "+role+" FROM "+AnyUser)
	last.Asks(t, "SELECT current_user", role)
	Same(t, "the connection's next client", outcomeOf(first, t, showRoles), "42501")
}

func TestRoleRenamedBeforeFirstStatement(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", `catalog_interval = "1h"`)
	named := roleNames(l, 0)
	l.SQL(named("CREATE ROLE $user LOGIN; CREATE ROLE $role ROLE " + AnyUser))
	inSessionMode, direct := MustLogin(t, l.Session(), "role", named("$role")), MustLogin(t, l.Direct(), "role", named("$role"))
	silent := MustDial(t, l.Pooler.Addr)
	_, err := silent.Startup(Version30, "user", named("$user"), "database", "transaction")
	Must(t, err)
	superuserAt(t, l.Pooler.Addr, "session").Does(t,
		named("ALTER ROLE $user RENAME TO $user_old; CREATE ROLE $user LOGIN; ALTER ROLE $role RENAME TO $role_old; CREATE ROLE $role ROLE "+AnyUser))
	resetsLike(t, inSessionMode, direct)
	Same(t, "a client whose login was replaced", outcomeOf(silent, t, showRoles), "28000")
}

// In another cluster, an OID may belong to any role.
func TestRoleKeepsItsNameInAnotherCluster(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15")
	other, otherDB := NewDatabase(t, "18")
	if other == l.Node {
		t.Skip("only one version of PostgreSQL is installed")
	}
	role := l.DB + "_role"
	l.SQL("CREATE ROLE " + role + " ROLE " + AnyUser)
	Must(t, other.Exec(t.Context(), "CREATE ROLE "+role+"_decoy ROLE "+AnyUser, "CREATE ROLE "+role+" ROLE "+AnyUser))
	c := MustLogin(t, l.Transaction(), "role", role)
	c.Says(t, "1 Z[I]", Parse("reset", "RESET ROLE"), Sync)
	Await(t, "the client has returned its connection", func() bool {
		return !strings.Contains(fmt.Sprint(l.Rows("SHOW SERVERS")), "state:active")
	})
	l.Pooler.Edit(t, strings.NewReplacer(l.Node.Addr(), other.Addr(), l.DB, otherDB).Replace)
	l.Command("RELOAD")
	Await(t, "the client is in the other cluster", func() bool {
		return strings.Contains(outcomeOf(c, t, "SELECT current_database()"), otherDB)
	})
	c.Asks(t, "SELECT current_user", role)
	c.Says(t, "2 C[RESET] Z[I]", Bind("", "reset"), Execute("", 0), Sync)
	c.Asks(t, "SELECT current_user", role)
}
