package reads

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/fetch"
	. "fencepost/test/e2e"
)

// Applications that know nothing of standbys get the same results with fresh reads, and a standby serves them.
func TestDriverReads(t *testing.T) {
	if !Full {
		t.Skip("needs Django and Java: make test-drivers")
	}
	t.Parallel()
	t.Run("Django", func(t *testing.T) {
		t.Parallel()
		readsOnStandby(t, 20*12, "/usr/bin/python3", "testdata/drivers/reads/django_reads.py")
	})
	t.Run("HikariCP", func(t *testing.T) {
		t.Parallel()
		classPath, err := fetch.HikariCP()
		Must(t, err)
		// Of its 30 READ ONLY transactions, 7 are REPEATABLE READ. The others move for the current_timestamp in their second read.
		readsOnStandby(t, 30*3+23, "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", classPath,
			"testdata/drivers/reads/HikariReads.java")
	})
	t.Run("pgjdbc with a small cache", func(t *testing.T) {
		t.Parallel()
		jar, err := fetch.JDBC()
		Must(t, err)
		readsOnStandby(t, 100, "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", jar, "testdata/drivers/reads/EvictingReads.java")
	})
}

// shopReads finds the executions of an application's reads in a server's log; not the further fetches from a portal.
var shopReads = regexp.MustCompile(`(?im)LOG:  (statement|execute \S+): select .* from "?shop_`)

// readsOnStandby runs a program directly and through Fencepost. It has so many reads that a standby may serve.
// Reads stay on the primary for a moment after DDL. So between its DDL and its reads, the program reads the file that GATE names.
func readsOnStandby(t *testing.T, reads int, command ...string) {
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{`reads = "fresh"`, `reads_wait = "5s"`, `catalog_interval = "10m"`}})
	g.SQL("ALTER DATABASE e2e SET log_statement = 'all'")
	want, err := g.Direct().Command(t, []string{"GATE=" + os.DevNull}, command[0], command[1:]...)
	Must(t, err, Short(want))
	got, err := runWithCurrentCatalog(t, g, command)
	Must(t, err, Short(got))
	if got != want || len(want) < 1000 {
		t.Errorf("of %d bytes:\n%s", len(want), Difference(want, got))
	}
	served := len(shopReads.FindAllString(g.Nodes[1].Log(), -1))
	rows, err := g.Pooler.Console(t.Context(), "SHOW READS")
	Must(t, err)
	t.Logf("the standby has run %d of %d reads: %v", served, reads, rows)
	if len(rows) != 1 || served > reads || served < reads/2 || !onlyAtFirst.MatchString(rows[0]["why_primary"]) {
		t.Error("reads have stayed on the primary")
	}
}

// runWithCurrentCatalog gives the program a named pipe as its GATE, and closes that when Fencepost has read the catalog.
func runWithCurrentCatalog(t *testing.T, g *Group, command []string) (output string, _ error) {
	gate := filepath.Join(t.TempDir(), "gate")
	Must(t, syscall.Mkfifo(gate, 0o600))
	var program errgroup.Group
	program.Go(func() (err error) {
		output, err = g.Transaction().Command(t, []string{"GATE=" + gate}, command[0], command[1:]...)
		return err
	})

	var pipe *os.File
	Await(t, "the program has run its DDL", func() bool {
		var err error
		pipe, err = os.OpenFile(gate, os.O_WRONLY|syscall.O_NONBLOCK, 0) // This fails until the pipe has a reader.
		return err == nil
	})
	g.KnowsCatalog(MustLogin(t, g.Transaction(), "user", AppUser))
	Must(t, pipe.Close())
	err := program.Wait()
	return output, err
}

// onlyAtFirst are the reasons of the first reads behind DDL, and of those that find no connection to the standby open. How many these are
// depends on the machine. The last two reasons are those of transactions that must run on the primary.
var onlyAtFirst = regexp.MustCompile(`^((no_catalog|catalog_due|no_connection|repeatable_read|transaction_time)=\d+(, )?)*$`)

func TestDuckDBScansInParallel(t *testing.T) {
	python := os.Getenv("FENCEPOST_DUCKDB_PYTHON")
	if python == "" {
		t.Skip("set FENCEPOST_DUCKDB_PYTHON to the python of an environment with duckdb and duckdb-extension-postgres-scanner")
	}
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		g.SQL("CREATE TABLE scanned AS SELECT id, repeat('x', 100) FROM generate_series(1, 120000) AS id", "ANALYZE scanned",
			"GRANT SELECT ON scanned TO PUBLIC", "ALTER DATABASE e2e SET log_statement = 'all'")
	})
	g.warm(t, g.Transaction())
	got, err := g.Transaction().Command(t, nil, python, "testdata/drivers/reads/duckdb_scan.py")
	Must(t, err, Short(got))
	Same(t, "right answers", strings.Count(got, "120000 7200060000"), 5)
	if !strings.Contains(g.Node.Log(), "SET TRANSACTION SNAPSHOT") {
		t.Error("the scan has used only one connection")
	}
}
