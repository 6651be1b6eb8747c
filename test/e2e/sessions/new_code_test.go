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

func TestNewCodeOfEachKind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ ddl, statement string }{
		"trigger":        {addTrigger, insertRow},
		"UPDATE in WITH": {addTrigger, "WITH u AS (UPDATE t SET n = 2) SELECT 1"},
		"DELETE in WITH": {addTrigger, "WITH d AS (DELETE FROM t) SELECT 1"},
		"in parentheses": {addTrigger, "(WITH d AS (DELETE FROM t) SELECT 1)"},
		"default":        {"ALTER TABLE t ALTER m SET DEFAULT leave()", insertRow},
		"policy":         {"ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (leave() = 1)", "TABLE t"},
		"view":           {"CREATE OR REPLACE VIEW v AS SELECT leave() AS n", "TABLE v"},
		"rule":           {"CREATE RULE r AS ON INSERT TO t DO ALSO SELECT leave()", insertRow},
		"overload":       {"CREATE FUNCTION lower(int) RETURNS int LANGUAGE sql AS 'SELECT leave()'", "SELECT lower(1)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startNewCodeLab(t, setsTenant, "event_loops = 2")
			l.other.Does(t, "SET work_mem = 77")
			l.SQL(c.ddl)
			l.owner.Does(t, c.statement)
			pid, err := l.other.Query("SELECT pg_backend_pid()")
			Must(t, err)
			l.readCatalog()
			l.other.Asks(t, ShowTenant+" || current_setting('work_mem') || pg_backend_pid()", ".77kB"+pid)
		})
	}
}

func TestNewCodeWithEachState(t *testing.T) {
	t.Parallel()
	const replace = "CREATE OR REPLACE FUNCTION harmless() RETURNS int LANGUAGE sql AS 'SELECT leave()'"
	for name, c := range map[string]struct{ body, ddl, statement, query, want string }{
		"role":            {"SET ROLE " + AnyUser, addTrigger, insertRow, "SHOW role", "none"},
		"dynamic SQL":     {"EXECUTE reverse('77 = mem_krow TES')", addTrigger, insertRow, "SHOW work_mem", "4MB"},
		"temporary table": {"CREATE TEMP TABLE mine ()", addTrigger, insertRow, "SELECT to_regclass('mine')", "NULL"},
		"PREPARE":         {"PREPARE mine AS SELECT 1", addTrigger, insertRow, "SELECT count(*) FROM pg_prepared_statements WHERE from_sql", "0"},
		"lock":            {"PERFORM pg_advisory_lock(1)", replace, "SELECT harmless()", ownLocks, "0"},
		"seed": {"PERFORM setseed(0); UPDATE t SET m = random() * 1e9; PERFORM setseed(0)", replace, "SELECT harmless()",
			"SELECT m = (random() * 1e9)::int FROM t", "f"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startNewCodeLab(t, c.body)
			l.SQL(c.ddl)
			l.owner.Does(t, c.statement)
			l.other.Does(t, "SELECT 1")
			l.readCatalog()
			l.other.Asks(t, c.query, c.want)
		})
	}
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
	l.owner.Does(t, insertRow)
	pid, err := l.other.Query("SELECT pg_backend_pid()")
	Must(t, err)
	l.readCatalog()
	l.other.Asks(t, "SELECT concat(to_regclass('mine'), pg_backend_pid())", pid)
}

// A reset must spare what connect_query has created, so only a new connection is free of what dynamic SQL has left.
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
			l.other.Does(t, "SELECT 1")
			l.readCatalog()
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
	t.Run("a pinned client loses only what it has inherited", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		l.owner.Does(t, insertRow)
		l.other.Does(t, "SET app.mine = 1", "SELECT pg_advisory_lock(1)")
		l.readCatalog()
		l.Eventually(1, "state = 'idle' AND query LIKE '%set_config(%app.tenant%'")
		l.other.Asks(t, ShowTenant+" || current_setting('app.mine') || ("+ownLocks+")", ".11")
	})
}

func TestNewCodeInAnIdlePool(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, "PERFORM pg_advisory_lock(1)")
	l.SQL(addTrigger)
	l.owner.Does(t, insertRow)
	l.owner.Terminate()
	l.Set(`catalog_interval = "1s"`)
	Await(t, "the lock is released without a further client", func() bool { return l.Value("SELECT pg_try_advisory_lock(1)::text") == "true" })
}

func TestNewCodeThatNoCatalogShows(t *testing.T) {
	t.Parallel()
	l := startNewCodeLab(t, setsTenant+"; PERFORM pg_advisory_lock(1); CREATE TEMP TABLE mine ()")
	l.SQL(addTrigger)
	l.owner.Does(t, insertRow)
	l.Set(neverKnown)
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
