package logins

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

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
