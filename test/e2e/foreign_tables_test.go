package e2e

import (
	"fmt"
	"testing"
)

func TestRemoteSessionsAreNotShared(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, version, setting, sql string
		keepsConnection             bool
	}{
		{name: "known catalog", version: "18", keepsConnection: true},
		{name: "unknown catalog", version: "15", setting: neverKnown, keepsConnection: true},
		{name: "no privilege", version: "15", sql: `REVOKE ALL ON SCHEMA "Odd one" FROM PUBLIC`},
		{name: "old server", version: "12"},
	} {
		t.Run(test.name, func(t *testing.T) {
			lines := []string{"default_pool_size = 1", `catalog_interval = "1h"`}
			if test.setting != "" {
				lines = append(lines, test.setting)
			}
			l := newLab(t, test.version, lines...)
			l.createForeignTables()
			l.sql(test.sql)
			a, b := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
			if test.setting == "" {
				l.knowsCatalog(a)
			}
			pid, err := a.query("SELECT pg_backend_pid()")
			must(t, err)
			a.does(t, "TABLE sets")
			a.asks(t, "TABLE shows", "1.")
			b.asks(t, "TABLE shows", ".")
			b.asks(t, "SELECT (pg_backend_pid() = "+pid+")::text", fmt.Sprint(test.keepsConnection))
		})
	}
}

// createForeignTables makes the views sets and shows, which set and show app.tenant in a remote session on the lab's own database.
// They belong to a superuser, who needs no password for that.
func (l *lab) createForeignTables() {
	server := l.direct()
	l.sql(`CREATE SCHEMA "Odd one"`, `GRANT USAGE ON SCHEMA "Odd one" TO PUBLIC`, `CREATE EXTENSION postgres_fdw SCHEMA "Odd one"`,
		fmt.Sprintf("CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%d', dbname '%s')", server.host(), server.port(), l.db),
		"CREATE USER MAPPING FOR CURRENT_USER SERVER far")
	for name, query := range map[string]string{"sets": "SELECT set_config('app.tenant', '1', false)", "shows": showTenant} {
		l.sql(fmt.Sprintf(`CREATE VIEW remote_%[1]s (v) AS %[2]s;
			CREATE FOREIGN TABLE foreign_%[1]s (v text) SERVER far OPTIONS (table_name 'remote_%[1]s');
			CREATE VIEW %[1]s AS TABLE foreign_%[1]s; GRANT SELECT ON %[1]s TO PUBLIC`, name, query))
	}
}
