package drivers

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

// shop is an application that inserts orders all the time.
type shop struct {
	driver      string
	connections int
	process     *program.Process

	mu       sync.Mutex
	tickets  []string // of the orders that were acknowledged
	failures []string
}

func startShop(t *testing.T, at Place, driver string, connections int, argv ...string) *shop {
	s := &shop{driver: driver, connections: connections}
	process, err := program.Start(program.Command{Name: driver, Argv: argv, Env: at.Environ(), Line: s.note})
	Must(t, err)
	t.Cleanup(func() { _ = process.Kill() })
	s.process = process
	return s
}

func (s *shop) note(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ticket, ok := strings.CutPrefix(line, "ok "); ok {
		s.tickets = append(s.tickets, ticket)
	} else {
		s.failures = append(s.failures, line)
	}
}

func (s *shop) results() (tickets, failures []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.tickets), slices.Clone(s.failures)
}

// awaitOrders waits for enough further orders that each driver has prepared its statement. Each connection may fail once in all.
func (s *shop) awaitOrders(t *testing.T) {
	t.Helper()
	before, _ := s.results()
	Await(t, s.driver+" inserts orders", func() bool {
		Must(t, s.process.Alive())
		tickets, failures := s.results()
		if len(failures) > s.connections {
			t.Fatalf("%s: %q", s.driver, failures)
		}
		return len(tickets) >= len(before)+30
	})
}

var bashBlock = regexp.MustCompile("(?s)```bash\n(.*?)```")

// The manual's own commands move a database from PostgreSQL 15 to 18 under load. make test-drivers adds pgjdbc, which needs Java.
func TestDriversFollowALogicalUpgrade(t *testing.T) {
	t.Parallel()
	pgcluster.Need(t, "15")
	pgcluster.Need(t, "18")
	old := NewGroup(t, Front{Version: "15", Conf: map[string]string{"wal_level": "logical"}, Sections: "[databases.app]\nshard = 'main'\ndbname = 'e2e'"})
	old.SQL("SET ROLE "+AppUser, "CREATE TYPE order_state AS ENUM ('new', 'paid')", "CREATE SEQUENCE tickets",
		`CREATE SEQUENCE "Not yet used"`, `ALTER SEQUENCE "Not yet used" RESTART 500`,
		"CREATE TABLE orders (id bigserial PRIMARY KEY, driver text, state order_state, history order_state[], ticket bigint, version int)", "RESET ROLE")
	old.SQL("ALTER DATABASE e2e SET work_mem = '7MB'", "SELECT lo_from_bytea(4711, 'invoice')", `CREATE UNLOGGED TABLE "Carts" AS SELECT 3 AS items`,
		`CREATE MATERIALIZED VIEW totals AS TABLE "Carts"`, "CREATE MATERIALIZED VIEW report AS TABLE totals")
	// PostgreSQL 15.20 keeps an internal option beside the user's, and 16 reserves the name of this column.
	old.SQL(`CREATE TABLE visits (id int PRIMARY KEY, "system_user" text)`, `ALTER TABLE visits ALTER "system_user" SET (n_distinct = 5)`)
	next := startNewCluster(t)

	python, err := PythonWithAsyncpg()
	Must(t, err)
	shops := []*shop{startShop(t, old.Mode("app"), "asyncpg", 2, python, "testdata/drivers/upgrade/orders.py")}
	if Full {
		jar, err := fetch.JDBC()
		Must(t, err)
		shops = append(shops, startShop(t, old.Mode("app"), "pgjdbc", 1, "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", jar, "testdata/drivers/upgrade/Orders.java"))
	}
	for _, s := range shops {
		s.awaitOrders(t)
	}

	followUpgradePage(t, old, next)

	for _, s := range shops {
		s.awaitOrders(t)
		tickets, failures := s.results()
		t.Logf("%s: %d orders, and %q", s.driver, len(tickets), failures)
		for _, failure := range failures {
			Mentions(t, s.driver, failure, "an administrator asks clients to reconnect") // asyncpg has its own SQLSTATE for a FATAL error.
		}
		found := next.Value(fmt.Sprintf("SELECT count(*)::text FROM orders WHERE driver = '%s' AND ticket IN (%s)", s.driver, strings.Join(tickets, ",")))
		Same(t, "acknowledged orders of "+s.driver, Atoi(t, found), len(tickets))
		lastVersion := next.Value("SELECT version::text FROM orders WHERE ticket = " + tickets[len(tickets)-1])
		Same(t, "the server's version for "+s.driver, lastVersion, cmp.Or(pgcluster.Override(), "18"))
	}
	Same(t, "repeated tickets", next.Value("SELECT (count(*) - count(DISTINCT ticket))::text FROM orders"), "0")
	Same(t, "the unused sequence", next.Value(`SELECT nextval('"Not yet used"')::text`), "500")
	Same(t, "the database's setting", next.Value("SHOW work_mem"), "7MB")
	Same(t, "the large object", next.Value("SELECT encode(lo_get(4711), 'escape')"), "invoice")
	Same(t, "the views of the unlogged table", next.Value("SELECT sum(items)::text FROM report"), "3")
	Same(t, "the column's option", next.Value("SELECT ('n_distinct=5' = ANY (attoptions))::text FROM pg_attribute WHERE attname = 'system_user'"), "true")
}

// A reader pastes the blocks into a shell that goes on after an error. A part of the schema or of the data must not pass for the whole.
func TestUpgradePageStopsAtAFailedCopy(t *testing.T) {
	t.Parallel()
	pgcluster.Need(t, "15")
	pgcluster.Need(t, "18")
	old := StartGroup(t, Front{Version: "15", Conf: map[string]string{"wal_level": "logical"}})
	old.SQL("CREATE ROLE auditor", "GRANT SELECT ON written TO auditor", "CREATE SEQUENCE tickets")
	next := startNewCluster(t)
	setup, blocks := upgradePage(t, old, next)

	mustStop := func(blockWith, preparation, message string) {
		t.Helper()
		block := blocks[slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, blockWith) })]
		out, err := old.Direct().Command(t, nil, "bash", "-c", setup+preparation+"\n"+block)
		Mentions(t, "the output", out, message)
		if err == nil || strings.HasSuffix(out, "done\n") {
			t.Fatalf("the commands have gone on after %q:\n%s", message, out)
		}
		Same(t, "publications", old.Value("SELECT count(*)::text FROM pg_publication"), "0")
	}
	mustStop("--schema-only", "OLD_PG_DUMP=/nowhere/pg_dump", "/nowhere/pg_dump")
	mustStop("--schema-only", "", `role "auditor" does not exist`) // The grants come last, so the tables are there.

	next.SQL("DROP SEQUENCE tickets")
	mustStop("--data-only", "", `relation "public.tickets" does not exist`)
}

// startNewCluster starts the server to which the page moves the database.
func startNewCluster(t *testing.T) *Group {
	next := StartGroup(t, Front{Version: "18"})
	next.SQL("DROP TABLE written", "SELECT lo_unlink(lo_create(0)) FROM generate_series(1, 100)") // The types get other OIDs.
	// The page creates the database from template0, which the test servers lack.
	Must(t, next.Node.Exec(t.Context(), "ALTER DATABASE e2e RENAME TO template0"))
	return next
}

func conninfo(g *Group) string {
	return fmt.Sprintf("host=%s port=%d user=postgres dbname=%s", g.Node.Host, g.Node.Port, g.DB)
}

// upgradePage returns the page's blocks. The first one is the setup of the reader's shell, and gets the test's servers and programs.
func upgradePage(t *testing.T, old, next *Group) (setup string, blocks []string) {
	for _, match := range bashBlock.FindAllStringSubmatch(File(t, "../../docs/upgrade-postgresql.md"), -1) {
		blocks = append(blocks, match[1])
	}
	setup = blocks[0]
	setup += fmt.Sprintf("OLD='%s'\n", conninfo(old))
	setup += fmt.Sprintf("NEW='%s'\n", conninfo(next))
	setup += fmt.Sprintf("OLD_PG_DUMP='%s/pg_dump'\n", old.Node.BinDir)
	setup += fmt.Sprintf("PATH='%s':$PATH\n", next.Node.BinDir)
	return setup, blocks[1:]
}

func followUpgradePage(t *testing.T, old, next *Group) {
	setup, blocks := upgradePage(t, old, next)
	setup += fmt.Sprintf("CONSOLE='postgresql://ops@%s/fencepost'\n", old.Pooler.Addr)
	for _, commands := range blocks {
		switch {
		case strings.Contains(commands, "PAUSE"): // The replica lags, so that the page must wait for it.
			next.SQL("CREATE FUNCTION lag() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM pg_sleep(2); RETURN NEW; END$$",
				"CREATE TRIGGER lag BEFORE INSERT ON written FOR EACH ROW EXECUTE FUNCTION lag()", "ALTER TABLE written ENABLE REPLICA TRIGGER lag")
			old.Fill("slow", 1)
		case strings.Contains(commands, "RELOAD"):
			old.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, "hosts", Hosts(next.Node)) })
		}
		out, err := old.Direct().Command(t, nil, "bash", "-euo", "pipefail", "-c", setup+commands)
		t.Log(commands, out)
		if err != nil || strings.Contains(out, "ERROR") {
			t.Fatal("the commands have failed:", err)
		}
	}
	Same(t, "rows of the slow transaction", next.Value("SELECT count(*)::text FROM written"), "1")
}
