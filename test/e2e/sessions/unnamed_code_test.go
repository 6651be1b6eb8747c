package sessions

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// way is one for code to run without a statement naming it. In its texts ACT is a function that leaves state and returns true, SURE the same
// marked IMMUTABLE, FIRE a trigger's function that calls it, and # makes a name the cell's own.
type way struct {
	name, create, run string
	// drop: statements that name nothing of the cell reach its code, so it must be the only such cell in its database.
	drop  string
	since string // version
}

const aTable = "CREATE TABLE t# (a int); INSERT INTO t# VALUES (1);"

var ways = []way{
	{name: "row trigger", create: aTable + "CREATE TRIGGER x BEFORE INSERT ON t# FOR EACH ROW EXECUTE FUNCTION FIRE()", run: "INSERT INTO t# VALUES (1)"},
	{name: "deferred trigger", create: aTable + "CREATE CONSTRAINT TRIGGER x AFTER UPDATE ON t# INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION FIRE()",
		run: "BEGIN | UPDATE t# SET a = 2 | COMMIT"},
	{name: "trigger of TRUNCATE", create: aTable + "CREATE TRIGGER x AFTER TRUNCATE ON t# EXECUTE FUNCTION FIRE()", run: "TRUNCATE t#"},
	{name: "trigger's condition", create: aTable + "CREATE TRIGGER x BEFORE UPDATE ON t# FOR EACH ROW WHEN (ACT()) EXECUTE FUNCTION suppress_redundant_updates_trigger()",
		run: "WITH w AS (UPDATE t# SET a = 2 RETURNING a) SELECT * FROM w"},
	{name: "trigger of a partition", create: "CREATE TABLE t# (a int) PARTITION BY LIST (a); CREATE TABLE p# PARTITION OF t# DEFAULT;" +
		"CREATE TRIGGER x AFTER INSERT ON p# FOR EACH ROW EXECUTE FUNCTION FIRE()", run: "INSERT INTO t# VALUES (1)"},
	{name: "foreign key", create: "CREATE TABLE t# (a int UNIQUE); CREATE TABLE c# (a int REFERENCES t# (a) ON DELETE CASCADE); INSERT INTO t# VALUES (1);" +
		"INSERT INTO c# VALUES (1); CREATE TRIGGER x AFTER DELETE ON c# FOR EACH ROW EXECUTE FUNCTION FIRE()", run: "DELETE FROM t#"},
	{name: "dynamic SQL", create: aTable + "CREATE TRIGGER x AFTER DELETE ON t# EXECUTE FUNCTION FIRE()", drop: "DROP TABLE t#",
		run: "DO $$BEGIN EXECUTE format('DELETE FROM %I', 't#'); END$$"},
	{name: "default", create: "CREATE TABLE t# (a bool DEFAULT ACT())", run: "INSERT INTO t# DEFAULT VALUES"},
	{name: "default in MERGE", create: "CREATE TABLE t# (a bool DEFAULT ACT())", since: "15",
		run: "MERGE INTO t# USING (SELECT) AS s ON false WHEN NOT MATCHED THEN INSERT DEFAULT VALUES"},
	{name: "check", create: "CREATE TABLE t# (a int CHECK (ACT()))", run: "INSERT INTO t# VALUES (1)"},
	{name: "index", create: "CREATE TABLE t# (a int); CREATE INDEX ON t# (SURE(a))", run: "INSERT INTO t# VALUES (1)"},
	{name: "generated column", create: "CREATE TABLE t# (a int, b bool GENERATED ALWAYS AS (SURE(a)) STORED)", run: "INSERT INTO t# VALUES (1)"},
	{name: "policy", create: aTable + "ALTER TABLE t# ENABLE ROW LEVEL SECURITY; CREATE POLICY x ON t# USING (ACT())", run: "SELECT a FROM t#"},
	{name: "view", create: "CREATE VIEW v# AS SELECT ACT(); CREATE VIEW t# AS SELECT * FROM v#", run: "SELECT * FROM t#"},
	{name: "updatable view", create: "CREATE TABLE t# (a int, b bool DEFAULT ACT()); CREATE VIEW v# AS SELECT a FROM t#", run: "INSERT INTO v# VALUES (1)"},
	{name: "rule", create: aTable + "CREATE RULE x AS ON DELETE TO t# DO INSTEAD SELECT ACT()", run: "DELETE FROM t#"},
	{name: "domain", create: "CREATE DOMAIN d# AS int CHECK (ACT()); CREATE TABLE t# (a d#)", run: "INSERT INTO t# VALUES (1)"},
	{name: "operator", create: "CREATE FUNCTION f#(int, text) RETURNS bool LANGUAGE sql AS 'SELECT ACT()';" +
		"CREATE OPERATOR ~~ (function = f#, leftarg = int, rightarg = text)", run: "SELECT 1 LIKE 'a'", drop: "DROP FUNCTION f# CASCADE"},
	{name: "aggregate", create: "CREATE FUNCTION f#(bool, int) RETURNS bool LANGUAGE sql AS 'SELECT ACT()'; CREATE AGGREGATE g#(int) (sfunc = f#, stype = bool)",
		run: "SELECT g#(1)"},
	{name: "built-in's name", create: "CREATE FUNCTION initcap(int) RETURNS bool LANGUAGE sql AS 'SELECT ACT()'", run: "SELECT initcap(1)", drop: "DROP FUNCTION initcap(int)"},
	{name: "function as a column", create: aTable + "CREATE FUNCTION f#(t#) RETURNS bool LANGUAGE sql AS 'SELECT ACT()'", run: "SELECT t.f# FROM t# AS t"},
	{name: "parameter's default", create: "CREATE FUNCTION f#(a bool = ACT()) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN a; END'", run: "SELECT f#()"},
	{name: "BEGIN ATOMIC", create: "CREATE PROCEDURE f#() BEGIN ATOMIC SELECT ACT(); END", run: "CALL f#()", since: "14"},
	{name: "cast", create: "CREATE TYPE e# AS ENUM ('a'); CREATE TABLE t# (a e#); CREATE FUNCTION f#(int) RETURNS e# LANGUAGE sql AS $$SELECT 'a'::e# WHERE ACT()$$;" +
		"CREATE CAST (int AS e#) WITH FUNCTION f#(int) AS IMPLICIT", run: "INSERT INTO t# VALUES (1)", drop: "DROP FUNCTION f# CASCADE"},
	{name: "event trigger", create: aTable + "ALTER TABLE t# OWNER TO " + AnyUser + "; CREATE FUNCTION f#() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM ACT(); END';" +
		"CREATE EVENT TRIGGER x ON ddl_command_end WHEN TAG IN ('COMMENT') EXECUTE FUNCTION f#()", run: "COMMENT ON TABLE t# IS ''", drop: "DROP EVENT TRIGGER x"},
}

// leftover is a kind of state.
type leftover struct {
	name, act string // in PL/pgSQL
	before    string // both clients run it first
	probe     string
	own, none string // what that gives where the state is, and where not; or the SQLSTATE
	travels   bool   // it pins nobody
	isHidden  bool   // no check of the session finds it
}

// heard: the owner is not probed but notified, since another server connection may listen for it.
const heard = "A[mine|]"

var leftovers = []leftover{
	{name: "setting", act: "SET app.tenant = 2", probe: "SELECT concat(current_setting('app.tenant', true), '.')", own: "2.", none: ".", travels: true},
	{name: "setting that both have", act: "PERFORM set_config('app.own', '2', false)", before: "SET app.own = 1", probe: "SHOW app.own", own: "2", none: "1", travels: true},
	{name: "declared setting", act: "SET work_mem = '7MB'", probe: "SELECT current_setting('work_mem') = '7MB'", own: "t", none: "f", travels: true},
	{name: "role", act: "SET ROLE WEAKER", probe: "SELECT current_user <> session_user", own: "t", none: "f", travels: true},
	{name: "computed setting", act: "PERFORM set_config('app.' || lower('C'), '2', false)", probe: "SELECT concat(current_setting('app.c', true), '.')", own: "2.", none: ".",
		isHidden: true},
	{name: "privileged setting", act: "PERFORM privileged()", probe: "SELECT current_setting('log_temp_files') = '7GB'", own: "t", none: "f"},
	{name: "temporary table", act: "CREATE TEMP TABLE IF NOT EXISTS mine ()", probe: "SELECT to_regclass('mine') IS NOT NULL", own: "t", none: "f"},
	{name: "advisory lock", act: "PERFORM pg_advisory_lock(1)", probe: "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()", own: "1", none: "0"},
	{name: "held cursor", act: "EXECUTE 'DECLARE mine CURSOR WITH HOLD FOR SELECT 1'", probe: "SELECT count(*) FROM pg_cursors WHERE name = 'mine'", own: "1", none: "0"},
	{name: "prepared statement", act: "EXECUTE 'PREPARE mine AS SELECT 1'", probe: "SELECT count(*) FROM pg_prepared_statements WHERE from_sql", own: "1", none: "0"},
	{name: "channel", act: "LISTEN mine", probe: "SELECT count(*) FROM pg_listening_channels()", own: heard, none: "0"},
	{name: "sequence", act: "PERFORM nextval('numbers')", probe: "SELECT lastval() > 0", own: "t", none: "55000", isHidden: true},
	{name: "seed", act: "PERFORM setseed(0.5)", probe: "SELECT random() IN (SELECT * FROM seeded)", own: "t", none: "f", isHidden: true},
}

// cell is a way and a kind of state.
type cell struct {
	way
	state leftover
	texts *strings.Replacer
}

// Whichever way code runs, what it leaves in the session stays with the client whose statement ran it, and the next client of the only server
// connection does not see it. The code is there before Fencepost starts, or comes through it, or past it, or the catalog is never known. Without
// FENCEPOST_E2E_FULL each cell has one of the four on one version, and the ways that must be alone have the first kinds of state only.
func TestCodeThatRunsUnnamed(t *testing.T) {
	t.Parallel()
	for v, version := range []string{"15", "18"} {
		version = cmp.Or(pgcluster.Override(), version)
		for m, made := range []string{"before", "through", "past", "unknown"} {
			t.Run(version+"/"+made, func(t *testing.T) {
				t.Parallel()
				var joint, alone []cell
				for i, w := range ways {
					for j, state := range leftovers {
						texts := strings.NewReplacer("#", fmt.Sprintf("_%d_%d", i, j), "ACT", fmt.Sprint("act", j), "SURE", fmt.Sprint("sure", j), "FIRE", fmt.Sprint("fire", j))
						switch {
						case !Full && ((i+j)%8 != 4*v+m || w.drop != "" && j > 5), w.since > version:
						case w.name == "foreign key" && state.name == "role" && version >= "18": // the server refuses it there
						case w.drop == "":
							joint = append(joint, cell{w, state, texts})
						default:
							alone = append(alone, cell{w, state, texts})
						}
					}
				}
				runCells(t, version, made, joint, alone)
			})
		}
	}
}

func runCells(t *testing.T, version, made string, joint, alone []cell) {
	node, db := NewDatabase(t, version)
	l := &Lab{T: t, Node: node, DB: db}
	l.SQL(leavers(db + "_weaker"))
	start := func() {
		if l.Pooler != nil {
			Should(t, l.Pooler.End())
		}
		lines := []string{"default_pool_size = 1", "query_wait_timeout = '20s'"}
		if made == "past" {
			lines = append(lines, "catalog_interval = '100ms'")
		}
		if made == "unknown" {
			lines = append(lines, neverKnown)
		}
		l.Pooler = StartPooler(t, Settings{Host: node.Addr(), DBName: db, Sections: "[users.postgres]\npassword = 'any'", Lines: lines})
	}
	if made == "through" || made == "unknown" {
		start()
	}
	run := func(cells []cell, drop string) {
		// The last catalog counts where it shows code that pins, so it must not have the earlier cells any more.
		if drop != "" {
			onceThrough(l, "postgres", drop)
		}
		if drop != "" && made == "through" {
			c := MustLogin(t, l.Transaction())
			l.KnowsCatalog(c)
			c.Terminate()
		}
		var sql string
		for _, c := range cells {
			sql += ";" + c.texts.Replace(c.create)
		}
		switch made {
		case "before":
			l.SQL(sql)
			start()
			c := MustLogin(t, l.Transaction())
			l.KnowsCatalog(c)
			c.Terminate()
		case "unknown":
			l.SQL(sql)
		case "through":
			onceThrough(l, AnyUser, "SELECT 1")
			onceThrough(l, "postgres", sql)
		case "past":
			start() // anew: so many changes would stretch its interval
			onceThrough(l, AnyUser, "SELECT 1")
			intervalPasses(l)
			l.SQL(sql)
		}
		for _, c := range cells {
			// A read of the catalog may find the new code at any moment. Hidden state outlasts that only on a connection that no
			// earlier client has used, as TestNewCodeWithHiddenState shows.
			if isNew := made == "through" || made == "past"; isNew && c.state.isHidden {
				l.Command("RECONNECT")
			}
			if err := c.hold(l.Transaction()); err != nil {
				t.Errorf("%s, %s: %v", c.name, c.state.name, err)
				l.SQL(TerminateAll(db)) // the next cell is not to blame
				l.Eventually(0, "true")
			}
		}
	}
	drop := ""
	for _, c := range alone { // first: dynamic SQL would reach all the others
		run([]cell{c}, drop)
		drop = c.texts.Replace(c.drop)
	}
	run(joint, drop)
}

// leavers are the functions that leave each kind of state, once in a transaction, and what they need.
func leavers(role string) string {
	sql := `CREATE ROLE ` + role + `; GRANT ` + role + ` TO ` + AnyUser + `; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC;
		CREATE SEQUENCE numbers; GRANT ALL ON numbers TO PUBLIC; SELECT setseed(0.5); CREATE TABLE seeded AS SELECT random() FROM generate_series(1, 9);
		CREATE FUNCTION privileged() RETURNS void SECURITY DEFINER LANGUAGE sql AS $$SET log_temp_files = '7GB'$$;`
	for j, state := range leftovers {
		sql += fmt.Sprintf(`CREATE FUNCTION act%d() RETURNS bool LANGUAGE plpgsql AS $$BEGIN
				IF current_setting('app.acted', true) IS DISTINCT FROM 'yes' THEN SET LOCAL app.acted = yes; %s; END IF; RETURN true; END$$;
			CREATE FUNCTION sure%[1]d(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN act%[1]d(); END';
			CREATE FUNCTION fire%[1]d() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM act%[1]d(); RETURN new; END';`, j, strings.ReplaceAll(state.act, "WEAKER", role))
	}
	return sql
}

func onceThrough(l *Lab, user, sql string) {
	l.T.Helper()
	c := MustLogin(l.T, l.Transaction(), "user", user)
	defer c.Terminate()
	_, err := c.Query(sql)
	Must(l.T, err, Short(sql))
}

// intervalPasses waits until the last look at the catalog holds no more. No client is there to make another.
func intervalPasses(l *Lab) {
	l.T.Helper()
	console := l.Pooler.OpenConsole()
	defer console.Close()
	Await(l.T, "the catalog is outdated", func() bool {
		rows, err := console.Run(l.T.Context(), "SHOW CATALOG")
		Must(l.T, err)
		return len(rows) > 0 && rows[0]["state"] == "outdated"
	})
}

func (c cell) hold(at Place) (err error) {
	defer try.Catch(&err)
	sees := func(who string, client *Raw, want string) error {
		got, err := client.Query(c.state.probe)
		if err != nil {
			got = err.Error()
		}
		if got != want && !strings.Contains(got, ": "+want+" ") {
			return fmt.Errorf("%s sees %q, want %q", who, got, want)
		}
		return nil
	}
	return at.With(func(other *Raw) error {
		err := at.With(func(owner *Raw) error {
			if c.state.before != "" {
				try.Get(other.Query(c.state.before))
				try.Get(owner.Query(c.state.before))
			}
			for sql := range strings.SplitSeq(c.texts.Replace(c.run), " | ") {
				if _, err := owner.Query(sql); err != nil {
					return err
				}
			}
			if c.state.travels {
				if err := sees("the other client", other, c.state.none); err != nil {
					return err
				}
			}
			if c.state.own != heard {
				return sees("the owner", owner, c.state.own)
			}
			got := try.Get(owner.Exchange(1, &pgproto3.Query{String: "NOTIFY mine"}))
			if !strings.Contains(got, heard) && try.Get(owner.First("A")) != heard {
				return errors.New("the owner is not notified")
			}
			return nil
		})
		return errors.Join(err, sees("the next client", other, c.state.none))
	})
}
