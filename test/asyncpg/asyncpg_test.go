//go:build asyncpg

package asyncpg

import (
	"encoding/json"
	"flag"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

var (
	version = flag.String("pg", "", "the major version of PostgreSQL")
	only    = flag.String("only", "", "a regular expression for the names of asyncpg's tests")
)

type result struct{ Outcome, Why string }

func TestSuite(t *testing.T) {
	path, err := product.Build(t.Context(), product.Prebuilt(), t.TempDir())
	try.Must(t, err)
	direct := suite(t, server(t).Addr())
	for _, mode := range []string{"session", "transaction"} {
		t.Run(mode, func(t *testing.T) {
			through := suite(t, pooler(t, path, mode))
			for _, name := range slices.Sorted(maps.Keys(direct)) {
				got, want := through[name], direct[name]
				switch why := reason(mode, name, got.Why); {
				case got.Outcome == want.Outcome, got.Outcome == "ok":
				case why != "" && got.Outcome == "failed":
					t.Logf("%s: %s", name, why)
				default:
					t.Errorf("%s: %s directly, %s through Fencepost:\n%s", name, want.Outcome, got.Outcome, program.Tail(got.Why, 14))
				}
			}
		})
	}
}

// server is a new one for each run: a test that fails leaves its tables behind.
func server(t *testing.T) *pgcluster.Node {
	return pgcluster.New(t, pgcluster.Options{Version: *version, Conf: map[string]string{"max_connections": "300", "log_min_messages": "fatal"}}).Primary()
}

func pooler(t *testing.T, path, mode string) (addr string) {
	f, err := product.Start(t.Context(), product.Config{Program: path, Dir: t.TempDir(), Settings: product.Settings{
		// Some tests hold as many connections at once.
		"fencepost": {"auth_type": "trust", "pool_mode": mode, "default_pool_size": 120},
		"shards":    {"main": product.Section{"hosts": product.AnyRole(server(t).Addr())}},
		"databases": {"*": product.Section{"shard": "main"}},
		"users":     {pgcluster.Superuser: product.Section{"password": "any"}},
	}})
	try.Must(t, err)
	t.Cleanup(func() { try.Must(t, f.End()) })
	return f.Addr
}

// suite runs the tests against an address.
func suite(t *testing.T, addr string) (results map[string]result) {
	dir := os.Getenv("FENCEPOST_ASYNCPG")
	if dir == "" {
		t.Fatal("asyncpg is not here: run make test-asyncpg")
	}
	host, port, err := net.SplitHostPort(addr)
	try.Must(t, err)
	file := filepath.Join(t.TempDir(), "results.json")
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "python/bin/python"), "-B", "testdata/suite.py", dir, file, *only)
	cmd.Env = append(program.Environ("PG"), "PGHOST="+host, "PGPORT="+port, "PGUSER="+pgcluster.Superuser, "PGDATABASE=postgres")
	try.Must(t, program.Run(cmd))
	b, err := os.ReadFile(file)
	try.Must(t, err)
	try.Must(t, json.Unmarshal(b, &results))
	count := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		r := results[name]
		if count[r.Outcome]++; r.Outcome == "hang" {
			t.Errorf("%s hangs", name)
		}
	}
	if t.Logf("%d tests: %v", len(results), count); count["ok"] == 0 {
		t.Error("none has passed")
	}
	return results
}
