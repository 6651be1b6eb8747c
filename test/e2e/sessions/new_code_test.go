package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// In these tests, a migration on a direct connection adds code that statements run before Fencepost knows of it.

const (
	setsTenant = "PERFORM set_config('app.tenant', 'acme', false)"
	insertRow  = "INSERT INTO t VALUES (1)"
	addTrigger = "CREATE TRIGGER g BEFORE INSERT OR UPDATE OR DELETE ON t EXECUTE FUNCTION fire()"
	ownLocks   = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
)

// newCodeLab has a pool of one, and a catalog that knows the function leave() with this body. Nothing calls that function yet.
type newCodeLab struct {
	*Lab
	owner, other *Raw
}

func startNewCodeLab(t *testing.T, body string, lines ...string) newCodeLab {
	l := NewLab(t, "", append([]string{"default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`}, lines...)...)
	l.SQL("CREATE TABLE t (n int, m int)", insertRow, "CREATE VIEW v AS SELECT 1 AS n", "GRANT ALL ON t, v TO PUBLIC",
		"CREATE FUNCTION leave() RETURNS int LANGUAGE plpgsql AS $$BEGIN "+body+"; RETURN 1; END$$",
		"CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM leave(); RETURN NULL; END$$",
		"CREATE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	lab := newCodeLab{l, MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())}
	l.KnowsCatalog(lab.owner)
	lab.other.Does(t, "SELECT 1") // This uses up the reset that is due for the statements before the first catalog.
	return lab
}

// readCatalog has the catalog read through another pool, so that the clients' own connection is not used meanwhile.
func (l newCodeLab) readCatalog() {
	c := MustLogin(l.T, l.Mode("statement"))
	before := l.Measured("catalog_looks_total")
	l.Set(`catalog_interval = "1s"`)
	Await(l.T, "the catalog is read", func() bool {
		c.Does(l.T, "SELECT 1")
		return l.Measured("catalog_looks_total") > before
	})
	l.Set(CatalogStaysKnown)
	l.KnowsCatalog(c)
}

func TestNewCodeWithEachState(t *testing.T) {
	t.Parallel()
	const replace = "CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT leave()'"
	const hasPrepared = "SELECT count(*) FROM pg_prepared_statements WHERE from_sql"
	for name, c := range map[string]struct{ body, ddl, statement, query, wantOwner, wantOther string }{
		"role":            {"SET ROLE " + AnyUser, addTrigger, insertRow, "SHOW role", AnyUser, "none"},
		"dynamic SQL":     {"EXECUTE reverse('77 = mem_krow TES')", addTrigger, insertRow, "SHOW work_mem", "77kB", "4MB"},
		"temporary table": {"CREATE TEMP TABLE mine ()", addTrigger, insertRow, "SELECT to_regclass('mine')", "mine", "NULL"},
		"PREPARE":         {"PREPARE mine AS SELECT 1", addTrigger, insertRow, hasPrepared, "1", "0"},
		"dynamic PREPARE": {"EXECUTE reverse('1 TCELES SA enim ERAPERP')", addTrigger, insertRow, hasPrepared, "1", "0"},
		"lock":            {"PERFORM pg_advisory_lock(1)", replace, "SELECT harmless()", ownLocks, "1", "0"},
		"UPDATE in WITH":  {setsTenant, addTrigger, "WITH u AS (UPDATE t SET n = 2) SELECT 1", ShowTenant, "acme.", "."},
		"rule":            {setsTenant, "CREATE RULE r AS ON INSERT TO t DO ALSO SELECT leave()", insertRow, ShowTenant, "acme.", "."},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startNewCodeLab(t, c.body, "reserve_pool_size = 1", `reserve_pool_timeout = "1ms"`)
			l.SQL(c.ddl)
			direct := MustLogin(t, l.Direct())
			direct.Does(t, c.statement)
			direct.Asks(t, c.query, c.wantOwner)
			direct.Does(t, "DISCARD ALL")

			l.owner.Does(t, c.statement)
			l.SQL("DROP TRIGGER IF EXISTS g ON t") // No catalog need ever show the code.
			l.other.Asks(t, c.query, c.wantOther)
			l.owner.Asks(t, c.query, c.wantOwner)
			l.owner.Terminate()
			l.other.Asks(t, c.query, c.wantOther)
		})
	}
}

func TestNewCodeSetsTheSeed(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "PERFORM setseed(0); UPDATE seeded SET first = random() * 1e9; PERFORM setseed(0)")
	l.SQL("CREATE TABLE seeded AS SELECT 0 AS first", "GRANT ALL ON seeded TO PUBLIC", addTrigger)
	l.owner.Does(t, insertRow)
	l.other.Asks(t, "SELECT first = (random() * 1e9)::int FROM seeded", "f")
}

// A client that leaves inside its transaction gets no session check.
func TestNewCodeOfAClientThatLeaves(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "PERFORM pg_advisory_lock(1); PREPARE mine AS SELECT 1")
	l.SQL(addTrigger)
	l.owner.Does(t, "BEGIN", insertRow)
	l.owner.Terminate()
	l.other.Asks(t, "SELECT ("+ownLocks+") + count(*) FROM pg_prepared_statements WHERE from_sql", "0")
}

// No query shows whose hidden state a connection has. Its last client keeps it only if no other client can have left any.
func TestNewCodeWithHiddenState(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isShared bool
		want     string
	}{"one client": {false, "acme."}, "two clients": {true, "."}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startNewCodeLab(t, "PERFORM setseed(0), set_config('app.' || reverse('tnanet'), 'acme', false)", `session_isolation = "always"`)
			l.SQL(addTrigger)
			l.Command("RECONNECT")
			if c.isShared {
				l.other.Does(t, insertRow)
			}
			l.owner.Does(t, insertRow)
			l.readCatalog()
			l.owner.Asks(t, ShowTenant, c.want)
			l.other.Asks(t, ShowTenant, ".")
		})
	}
}

// Each new partition of a table with such a trigger is new code, and must not cost a login for each connection.
func TestNewCodeWithATemporaryTableNeedsNoLogin(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "CREATE TEMP TABLE mine ()")
	l.SQL(addTrigger)
	pid, err := l.other.Query("SELECT pg_backend_pid()")
	Must(t, err)
	l.owner.Does(t, insertRow)
	l.owner.Terminate()
	l.readCatalog()
	l.other.Asks(t, "SELECT concat(to_regclass('mine'), pg_backend_pid())", pid)
}

func TestNewDynamicSQLBesideConnectQuery(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ dynamicSQL, query, want string }{
		"temporary table": {"CREATE TEMP TABLE mine ()", "SELECT to_regclass('mine')", "NULL"},
		"lock":            {"SELECT pg_advisory_lock(1)", ownLocks, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startNewCodeLab(t, "EXECUTE (SELECT sql FROM script)", "[databases.transaction]", `connect_query = "SET work_mem = '7MB'"`)
			l.SQL("CREATE TABLE script AS SELECT '"+c.dynamicSQL+"' AS sql", "GRANT SELECT ON script TO PUBLIC", addTrigger)
			l.owner.Does(t, insertRow)
			l.owner.Terminate()
			l.other.Asks(t, c.query, c.want)
			l.other.Asks(t, "SHOW work_mem", "7MB")
		})
	}
}

func TestNewCodeOnALeasedConnection(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) newCodeLab {
		l := startNewCodeLab(t, setsTenant)
		l.SQL(addTrigger)
		return l
	}
	t.Run("its own client keeps the state", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		l.owner.Does(t, "BEGIN", insertRow)
		l.readCatalog()
		l.owner.Does(t, "COMMIT")
		l.other.Asks(t, ShowTenant, ".")
		l.owner.Asks(t, ShowTenant, "acme.")
	})
	t.Run("an inspection does not adopt it", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		l.owner.Does(t, insertRow)
		l.other.Does(t, "BEGIN", "SELECT 1")
		l.readCatalog()
		MustLogin(t, l.Mode("statement")).Does(t, "CREATE TABLE u ()") // Transactions that DDL overtakes are inspected.
		l.other.Does(t, "COMMIT")
		l.other.Asks(t, ShowTenant, ".")
	})
	t.Run("a client that is pinned next inherits nothing", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		l.owner.Does(t, insertRow)
		l.other.Does(t, "SET app.mine = 1", "SELECT pg_advisory_lock(1)")
		l.other.Asks(t, ShowTenant+" || current_setting('app.mine') || ("+ownLocks+")", ".11")
	})
}

func TestNewCodeInAnIdlePool(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "PERFORM pg_advisory_lock(1)")
	l.SQL(addTrigger)
	l.owner.Does(t, insertRow)
	l.owner.Terminate()
	Await(t, "the lock is released without a further client", func() bool { return l.Value("SELECT pg_try_advisory_lock(1)::text") == "true" })
}

func TestNewCodeThatNoCatalogShows(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, setsTenant+"; PERFORM pg_advisory_lock(1); CREATE TEMP TABLE mine ()")
	l.SQL(addTrigger)
	l.Set(neverKnown)
	l.owner.Does(t, insertRow)
	l.owner.Terminate()
	l.other.Asks(t, ShowTenant+" || concat(to_regclass('mine'), ("+ownLocks+"))", ".0")
}

func TestRoutineMigrationsKeepTheConnection(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "PERFORM pg_advisory_lock(1)")
	pid, err := l.owner.Query("SELECT pg_backend_pid()")
	Must(t, err)
	migration := strings.Join([]string{"CREATE TABLE u%[1]d (id serial, at timestamptz DEFAULT now())", "CREATE TEMP TABLE scratch%[1]d ()",
		"CREATE FUNCTION f%[1]d() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.m = 1; RETURN NEW; END$$",
		"CREATE TRIGGER g%[1]d BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f%[1]d()"}, ";")
	for i := range 2 {
		l.SQL(fmt.Sprintf(migration, i))
		l.owner.Does(t, insertRow)
		l.other.Does(t, insertRow)
		l.readCatalog()
	}
	l.owner.Asks(t, "SELECT pg_backend_pid()", pid)
}
