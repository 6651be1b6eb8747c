package sessions

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func TestRemoteSessionsAreNotShared(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, version, setting, sql string
		keepsConnection             bool
	}{
		{name: "known catalog", version: "18", keepsConnection: true},
		{name: "unknown catalog", version: "15", setting: neverKnown, keepsConnection: true},
		{name: "unknown catalog and hidden libraries", version: "14", setting: neverKnown, keepsConnection: true},
		{name: "no privilege", version: "15", sql: `REVOKE ALL ON SCHEMA "Odd one" FROM PUBLIC`},
		{name: "old server", version: "12"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.version == "12" {
				pgcluster.NeedExactly(t, test.version)
			}
			lines := []string{"default_pool_size = 1", `catalog_interval = "1h"`}
			if test.setting != "" {
				lines = append(lines, test.setting)
			}
			l := NewLab(t, test.version, lines...)
			createForeignTables(l)
			l.SQL(test.sql)
			a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			if test.setting == "" {
				l.KnowsCatalog(a)
			}
			pid, err := a.Query("SELECT pg_backend_pid()")
			Must(t, err)
			a.Does(t, "TABLE sets")
			a.Asks(t, "TABLE shows", "1.")
			b.Asks(t, "TABLE shows", ".")
			b.Asks(t, "SELECT (pg_backend_pid() = "+pid+")::text", fmt.Sprint(test.keepsConnection))
		})
	}
}

func TestRemoteSessionsEndInSessionMode(t *testing.T) {
	t.Parallel()
	for version, keepsConnection := range map[string]bool{"18": true, "12": false} {
		t.Run(version, func(t *testing.T) {
			if !keepsConnection {
				pgcluster.NeedExactly(t, version)
			}
			l := NewLab(t, version, "default_pool_size = 1")
			createForeignTables(l)
			a := MustLogin(t, l.Session())
			pid, err := a.Query("SELECT pg_backend_pid()")
			Must(t, err)
			a.Does(t, "TABLE sets")
			a.Asks(t, "TABLE shows", "1.")
			a.Terminate()
			b := MustLogin(t, l.Session())
			b.Asks(t, "TABLE shows", ".")
			b.Asks(t, "SELECT (pg_backend_pid() = "+pid+")::text", fmt.Sprint(keepsConnection))
		})
	}
}

func TestSessionModeKeepsConnectionsWithoutRemoteSessions(t *testing.T) {
	t.Parallel()
	// Neither server lets the user call postgres_fdw_disconnect_all().
	for version, sql := range map[string]string{
		"12": "DROP VIEW sets, shows, remote_sets, remote_shows",
		"15": `REVOKE ALL ON SCHEMA "Odd one" FROM PUBLIC`,
	} {
		t.Run(version, func(t *testing.T) {
			l := NewLab(t, version, "default_pool_size = 1")
			createForeignTables(l)
			l.SQL(sql)
			a := MustLogin(t, l.Session())
			pid, err := a.Query("SELECT pg_backend_pid()")
			Must(t, err)
			a.Terminate()
			b := MustLogin(t, l.Session())
			b.Asks(t, "SELECT pg_backend_pid()", pid)
			if version == "15" {
				b.Does(t, "TABLE sets")
				b.Terminate()
				MustLogin(t, l.Session()).Asks(t, "TABLE shows", ".")
			}
		})
	}
}

// createForeignTables makes the views sets and shows, which set and show app.tenant in a remote session on the lab's own database.
// They belong to a superuser, who needs no password for that.
func createForeignTables(l *Lab) {
	server := l.Direct()
	l.SQL(`CREATE SCHEMA "Odd one"`, `GRANT USAGE ON SCHEMA "Odd one" TO PUBLIC`, `CREATE EXTENSION postgres_fdw SCHEMA "Odd one"`,
		fmt.Sprintf("CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%d', dbname '%s')", server.Host(), server.Port(), l.DB),
		"CREATE USER MAPPING FOR CURRENT_USER SERVER far")
	for name, query := range map[string]string{"sets": "SELECT set_config('app.tenant', '1', false)", "shows": ShowTenant} {
		l.SQL(fmt.Sprintf(`CREATE VIEW remote_%[1]s (v) AS %[2]s;
			CREATE FOREIGN TABLE foreign_%[1]s (v text) SERVER far OPTIONS (table_name 'remote_%[1]s');
			CREATE VIEW %[1]s AS TABLE foreign_%[1]s; GRANT SELECT ON %[1]s TO PUBLIC`, name, query))
	}
}

// PostgreSQL 12 can neither show nor close a remote session. Without pg_extension, only the user mappings show that there may be one.
func TestRemoteSessionsFromUnreadCode(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		revocations := []string{"", "REVOKE SELECT ON pg_extension FROM PUBLIC"}
		if version >= "15" { // From this version on, a setting shows that the session has loaded the extension.
			revocations = append(revocations, "REVOKE SELECT ON pg_extension, pg_user_mappings FROM PUBLIC")
		}
		for _, revoke := range revocations {
			l := newJobLab(t, version, revoke)
			createForeignTables(l)
			setJob(l, "TABLE sets")
			if revoke == "" {
				awaitCatalog(l)
			}
			for _, at := range []Place{l.Direct(), l.Session(), l.Transaction()} {
				for _, first := range [][]string{{"SELECT run_job()"}, {"BEGIN", "SELECT run_job()", "COMMIT AND CHAIN"}} {
					nextClientSees(t, at, first, "TABLE shows", ".")
				}
			}
		}
	})
}
