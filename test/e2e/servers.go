package e2e

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
)

// Roles of every server. The server asks app for its password, and takes client at its word.
const (
	AppUser     = "app"
	AppPassword = "correct horse, battery: 'staple'"
	AnyUser     = "client"
	// Groups whose members the server asks for their passwords in one way.
	SCRAMUsers = "scram_users"
	MD5Users   = "md5_users"
)

// Full asks for every driver, and for the longer form of each test.
var Full = os.Getenv("FENCEPOST_E2E_FULL") != ""

// EveryVersion asks for all versions of PostgreSQL, beyond those that a test names.
var EveryVersion = Full && os.Getenv("FENCEPOST_E2E_FULL") != "usual-versions"

// ConformingOff is the value "off" for standard_conforming_strings. If FENCEPOST_PG names a version that refuses it, it is "on".
func ConformingOff() string {
	if pgcluster.Override() >= "19" {
		return "on"
	}
	return "off"
}

// WorkDir holds the program under test and the settings files.
var WorkDir string

// Main is the TestMain of each subject's package.
func Main(m *testing.M) {
	os.Exit(runTests(m))
}

func runTests(m *testing.M) int {
	// The subjects share the folder testdata, so their tests run in its parent.
	if err := os.Chdir(".."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	dir, err := os.MkdirTemp("", "fencepost-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	WorkDir = dir
	defer stopServers()
	// A process that a test starts without a state folder of its own must stay out of the user's.
	_ = os.Unsetenv("STATE_DIRECTORY")
	_ = os.Setenv("XDG_STATE_HOME", dir)
	_ = os.Unsetenv("GOGC") // make sets it for this process; Fencepost chooses its own
	// Debian's /usr/bin/psql and pgbench are a Perl script that looks for these.
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench"); len(found) > 0 {
		_ = os.Setenv("PATH", filepath.Dir(found[len(found)-1])+":"+os.Getenv("PATH"))
	}
	// Tests often wait for a server or a clock, so a few keep a processor busy. More of them would only slow each other down.
	if err := flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))); err != nil { // the command line comes behind it
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// Program builds Fencepost, under the race detector if the tests run under it. FENCEPOST_E2E_PROGRAM names one that is
// built already.
var Program = sync.OnceValues(func() (string, error) {
	return product.Build(context.Background(), product.Prebuilt(), WorkDir, fmt.Sprint("-race=", RaceDetector))
})

// servers are shared by all tests, one for each version, each test in a database of its own.
var servers = struct {
	sync.Mutex
	started map[string]func() (*pgcluster.Cluster, error)
}{started: map[string]func() (*pgcluster.Cluster, error){}}

// watchers has a watcher for the node of each shared server.
var watchers sync.Map

// watcher is the session that polls pg_stat_activity: a new server process costs as much as many looks.
type watcher struct {
	sync.Mutex
	pgcluster.Session
}

// look first waits as long as a login takes, so that a statement under way has reached its server.
func (w *watcher) look(ctx context.Context, sql string, into ...any) error {
	<-time.After(20 * time.Millisecond)
	w.Lock()
	defer w.Unlock()
	return w.QueryRow(ctx, sql, into...)
}

// Server returns the running server of a version, starting it when it is first asked for.
func Server(t testing.TB, version string) *pgcluster.Node {
	t.Helper()
	version = cmp.Or(pgcluster.Override(), pgcluster.ForTest(t, version))
	servers.Lock()
	start := servers.started[version]
	if start == nil {
		start = sync.OnceValues(func() (*pgcluster.Cluster, error) {
			c, err := pgcluster.Start(context.Background(), ServerOptions(version))
			if err != nil {
				return nil, err
			}
			n := c.Primary()
			watchers.Store(n, &watcher{Session: pgcluster.Session{URL: n.URL(pgcluster.Superuser, "", "postgres")}})
			return c, n.ExecIn(context.Background(), "template1", "GRANT ALL ON SCHEMA public TO PUBLIC")
		})
		servers.started[version] = start
	}
	servers.Unlock()
	c, err := start()
	if err != nil {
		t.Fatalf("PostgreSQL %s: %v", version, err)
	}
	return c.Primary()
}

// ServerOptions are those of every server of the tests.
func ServerOptions(version string) pgcluster.Options {
	return pgcluster.Options{
		Version: version,
		Conf:    map[string]string{"max_connections": "400", "autovacuum": "off", "log_connections": "off"},
		HBA: []string{"host all " + AppUser + " 127.0.0.1/32 scram-sha-256", "host all +" + SCRAMUsers + " 127.0.0.1/32 scram-sha-256",
			"host all +" + MD5Users + " 127.0.0.1/32 md5"},
		Roles: []pgcluster.Role{{Name: AppUser, Password: AppPassword}, {Name: AnyUser}, {Name: SCRAMUsers}, {Name: MD5Users}},
	}
}

func stopServers() {
	var g errgroup.Group
	for _, start := range servers.started {
		g.Go(func() error {
			if c, err := start(); err == nil { // else the tests that wanted it have failed, and said why
				return c.Stop()
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		fmt.Fprintln(os.Stderr, "stop servers:", err)
	}
}

// Versions returns the versions to test on, as far as they can be had: those named, and with EveryVersion also all of pgcluster.Versions.
// With FENCEPOST_PG it returns only that one.
func Versions(t testing.TB, named ...string) []string {
	t.Helper()
	if only := pgcluster.Override(); only != "" {
		return []string{only}
	}
	if EveryVersion {
		named = slices.Compact(slices.Sorted(slices.Values(slices.Concat(pgcluster.Versions(), named))))
	}
	var here []string
	for _, version := range named {
		here = append(here, pgcluster.ForTest(t, version))
	}
	return slices.Compact(here)
}
