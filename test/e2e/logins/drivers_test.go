package logins

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/actors/frontend/client"
	"fencepost/soak/rig/fetch"
	process "fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

// TestDriversLogIn is TestLoginsAreThoseOfPostgreSQL for other drivers: each of their logins has the outcome that it has at a server.
// FENCEPOST_PSQL names a psql to try beside the system's.
func TestDriversLogIn(t *testing.T) {
	if !Full {
		t.Skip("needs Java, Maven and Node: make test-drivers")
	}
	t.Parallel()
	drivers := loginDrivers(t)
	eachTLSMode(t, func(mode string, server, pooler Place, logins []string) {
		for name, argv := range drivers {
			mine := logins
			if name == "asyncpg" || name == "lib/pq" { // they have no such option
				mine = slices.DeleteFunc(slices.Clone(logins), func(l string) bool { return strings.Contains(l, "channel_binding") })
			}
			list := filepath.Join(t.TempDir(), "logins")
			Must(t, os.WriteFile(list, []byte(strings.Join(mine, "\n")), 0o600))
			outcomes := func(at Place) []string {
				out, err := at.Command(t, nil, "env", slices.Concat([]string{"-u", "PGSSLMODE", "-u", "PGGSSENCMODE"}, argv, []string{list})...) // the driver's defaults
				Must(t, err, name, out)
				return strings.Split(strings.TrimSpace(out), "\n")
			}
			want, got := outcomes(server), outcomes(pooler)
			if len(want) != len(mine) || len(got) != len(mine) {
				t.Fatalf("%s: %d and %d answers to %d logins", name, len(want), len(got), len(mine))
			}
			counted := map[string]int{}
			for i := range mine {
				if counted[want[i]]++; got[i] != want[i] {
					t.Errorf("%s, client_tls_sslmode %s, %s: %s, from a server %s", name, mode, mine[i], got[i], want[i])
				}
			}
			if counted["in"] == 0 {
				t.Errorf("%s never got in", name)
			}
			t.Logf("%s, client_tls_sslmode %s: %v", name, mode, counted)
		}
	})
}

// loginDrivers returns a command for each driver. It takes a file with a login on each line, and prints "in" or the SQLSTATE for each.
func loginDrivers(t *testing.T) map[string][]string {
	jar, err := fetch.JDBC()
	Must(t, err)
	psycopg, err := PythonWithPsycopg()
	Must(t, err)
	python, err := PythonWithAsyncpg()
	Must(t, err)
	modules, err := fetch.NodePostgres()
	Must(t, err)
	pq := filepath.Join(t.TempDir(), "pq")
	Must(t, process.RunIn("testdata/drivers/pq", "go", "build", "-buildvcs=false", "-o", pq))
	const script = "testdata/drivers/logins.py"
	drivers := map[string][]string{
		"psycopg2":      {python, script, "psycopg2"},
		"asyncpg":       {python, script, "asyncpg"},
		"psycopg":       {psycopg, script, "psycopg"},
		"psql":          {python, script, "psql"},
		"lib/pq":        {pq},
		"JDBC":          {"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", jar, "testdata/drivers/Logins.java"},
		"node-postgres": {"env", "NODE_PATH=" + modules, "node", "testdata/drivers/node/logins.js"},
	}
	if psql := os.Getenv("FENCEPOST_PSQL"); psql != "" {
		drivers[psql] = []string{python, script, psql}
	}
	return drivers
}

// Every driver connects with its defaults where Fencepost offers its self-signed certificate, and uses TLS if it prefers that.
func TestDriversAcceptTheSelfSignedCertificate(t *testing.T) {
	if !Full {
		t.Skip("needs Java, Maven, Node, PHP, Django and psqlODBC: make test-drivers")
	}
	t.Parallel()
	l := NewLab(t, "18", listenEverywhere, `auth_type = "scram-sha-256"`, "log_connections = true")
	l.SQL("GRANT ALL ON SCHEMA public TO PUBLIC")
	list := filepath.Join(t.TempDir(), "logins")
	Must(t, os.WriteFile(list, []byte("user="+AnyUser+" password=any"), 0o600))
	connects := func(name, lastLine string, argv ...string) {
		before := len(l.Pooler.Lines(time.Time{}, client.LogMsgLoggedIn))
		out, err := l.Transaction().Command(t, nil, "env", append([]string{"-u", "PGSSLMODE", "-u", "PGGSSENCMODE"}, argv...)...)
		if err != nil || !strings.HasSuffix(strings.TrimSpace(out), lastLine) {
			t.Errorf("%s: %v\n%s", name, err, Short(out))
			return
		}
		Await(t, "the login in the log", func() bool { return len(l.Pooler.Lines(time.Time{}, client.LogMsgLoggedIn)) > before })
		prefersTLS := name != "node-postgres" && name != "psqlODBC"
		Same(t, name+" uses TLS", strings.Contains(l.Pooler.Lines(time.Time{}, client.LogMsgLoggedIn)[before].Text, "TLSv1.3"), prefersTLS)
	}
	for name, argv := range loginDrivers(t) {
		connects(name, "in", append(argv, list)...)
	}
	connects("PDO", "1", "php", "-r", `echo (new PDO('pgsql:'))->query('SELECT 1')->fetchColumn();`)
	connects("psqlODBC", "done", "/usr/bin/python3", "testdata/drivers/odbc.py")
	connects("Django", "(1,)", "PYTHONPATH=testdata/drivers/django", "PYTHONDONTWRITEBYTECODE=1", "/usr/bin/python3", "-m", "django", "shell",
		"--settings=shop.settings", "-c", "from django.db import connection; c = connection.cursor(); c.execute('SELECT 1'); print(c.fetchone())")
}
