//go:build linux

package troubles

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// server is a PostgreSQL with the database app, and the roles app and monitor. It asks for no password.
type server struct{ *pgcluster.Node }

const createVisits = "CREATE TABLE visits (); GRANT INSERT ON visits TO PUBLIC"

func newServer(t *testing.T, conf map[string]string, hba ...string) server {
	roles := []pgcluster.Role{{Name: "app", Password: "secret"}, {Name: "monitor"}}
	node := pgcluster.New(t, pgcluster.Options{Conf: conf, HBA: hba, Roles: roles, Databases: []string{"app"}}).Primary()
	if err := node.ExecIn(t.Context(), "app", createVisits); err != nil {
		t.Fatal(err)
	}
	return server{node}
}

// ownServer replaces the server that the rows share, for a trouble that would disturb them.
func (r *run) ownServer(conf map[string]string, hba ...string) {
	r.server = newServer(r.t, conf, hba...)
	r.settings.server = r.server.Addr()
}

func (r *run) sql(format string, args ...any) {
	r.t.Helper()
	r.must(r.server.Exec(r.t.Context(), fmt.Sprintf(format, args...)))
}

// ownRole has the pool log in as a new role, and returns its name.
func (r *run) ownRole() string {
	name := fmt.Sprint("owner", r.port)
	r.sql("CREATE ROLE %s LOGIN", name)
	r.settings.database["user"] = name
	return name
}

// ownDatabase gives the pool a new database, and returns its name.
func (r *run) ownDatabase() string {
	name := fmt.Sprint("app", r.port)
	r.sql("%s", r.server.CreateDatabase(name))
	r.must(r.server.ExecIn(r.t.Context(), name, createVisits))
	r.settings.database["dbname"] = name
	return name
}

// lookUpAs has the pooler find its users by auth_query. The role is no superuser, so connection limits apply to it.
func (r *run) lookUpAs(role, database string) {
	r.must(r.server.ExecIn(r.t.Context(), database, "GRANT SELECT ON pg_authid TO "+role))
	r.write("userlist.txt", fmt.Sprintf("%q \"unused\"\n", role))
	r.set("auth_user", role)
}

// endSessionsOf is what an administrator does to a role's server connections.
func (r *run) endSessionsOf(role string) {
	var ended int
	query := fmt.Sprintf("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename = '%s'", role)
	r.must(r.server.QueryRow(r.t.Context(), query, &ended))
	if ended == 0 {
		r.t.Fatalf("%s has no session to end", role)
	}
}
