package e2e

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/poll"
)

// leavings are what PostgreSQL keeps for a session: statements that leave it, and a question that shows it.
var leavings = []struct{ name, leave, ask, clean string }{
	{"search_path", "SET search_path = pg_catalog, x", "SHOW search_path", `"$user", public`},
	{"work_mem", "SET work_mem = '5MB'", "SHOW work_mem", "4MB"},
	{"statement_timeout", "SET statement_timeout = '77s'", "SHOW statement_timeout", "0"},
	{"temporary table", "CREATE TEMP TABLE mine AS SELECT 1 AS a", "SELECT to_regclass('pg_temp.mine')", "NULL"},
	{"advisory lock", "SELECT pg_advisory_lock(7)", "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()", "0"},
	{"PREPARE", "PREPARE mine AS SELECT 1", "SELECT count(*) FROM pg_prepared_statements WHERE from_sql", "0"},
	{"extra_float_digits", "SET extra_float_digits = 3", "SHOW extra_float_digits", "1"},
	{"set_config", "SELECT set_config('lock_timeout', '7s', false)", "SHOW lock_timeout", "0"},
	{"default_transaction_read_only", "SET default_transaction_read_only = on", "SHOW default_transaction_read_only", "off"},
	{"held cursor", "BEGIN; DECLARE mine CURSOR WITH HOLD FOR SELECT 1; COMMIT", "SELECT count(*) FROM pg_cursors WHERE name = 'mine'", "0"},
	{"role", "SET ROLE pg_monitor", "SELECT current_user = session_user", "t"},
	{"setting of the application's", "SET app.tenant = 'mine'", "SELECT coalesce(current_setting('app.tenant', true), '')", ""},
	{"characteristics", "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SHOW default_transaction_isolation", "read committed"},
	{"DO", "DO $$BEGIN PERFORM set_config('work_mem', '6MB', false); PERFORM pg_advisory_lock(8); SET app.role = 'mine'; END$$",
		"SELECT current_setting('work_mem') || coalesce(current_setting('app.role', true), '') || (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())", "4MB0"},
	{"function", "SELECT leave('mine')", "SELECT coalesce(current_setting('app.left', true), '')", ""},
}

const leaveFunction = "CREATE FUNCTION leave(x text) RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN set_config('app.left', x, false); END$$"

// Nothing that one client leaves in its session reaches another one, whether it stays, says goodbye or vanishes; itself it
// finds everything as it was.
func TestStateBelongsToItsClient(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, "14", "18") {
		l := newLab(t, version, "default_pool_size = 2")
		l.sql("GRANT pg_monitor TO " + anyUser)
		l.sql(leaveFunction)
		for _, x := range leavings {
			for _, extended := range []bool{false, true} {
				if extended && strings.Contains(x.leave, ";") && x.name != "DO" {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/extended=%v", version, x.name, extended), func(t *testing.T) {
					at := l.transaction()
					others := []*raw{mustLogin(t, at), mustLogin(t, at), mustLogin(t, at)}
					clean := func(when string) {
						t.Helper()
						for range 3 {
							for _, c := range others {
								got, err := c.query(x.ask)
								check(t, "another client "+when, got, err, x.clean)
							}
						}
					}
					clean("before")
					c := mustLogin(t, at)
					if extended {
						_, err := c.exchange(1, parse("", x.leave), bind("", ""), execute("", 0), sync_)
						must(t, err)
					} else if _, err := c.query(x.leave); err != nil {
						t.Fatal(err)
					}
					clean("while it is there")
					got, err := c.query(x.ask)
					if must(t, err); got == x.clean {
						t.Errorf("the client itself finds %q", got)
					}
					c.close()
					clean("after it has gone")
				})
			}
		}
	}
}

// Who keeps a server connection is seen on the console, and only as long as it does. Where that is refused the session ends, and
// what it had left is gone.
func TestPinsAreVisible(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	at := l.transaction()
	c := mustLogin(t, at)
	for _, step := range [][2]string{{"CREATE TEMP TABLE x (a int)", "temporary_objects"}, {"SELECT pg_advisory_lock(1)", "temporary_objects,advisory_locks"},
		{"DROP TABLE x", "advisory_locks"}, {"SELECT pg_advisory_unlock(1)", ""}, {"SELECT pg_advisory_lock(1)", "advisory_locks"}, {"DISCARD ALL", ""}} {
		_, err := c.query(step[0])
		must(t, err)
		must(t, poll.Eventually(func() (bool, error) {
			for _, row := range l.rows("SHOW CLIENTS") {
				if row["database"] == at.database && row["pinned"] == step[1] {
					return true, nil
				}
			}
			return false, nil
		}))
	}
	refusing := startPooler(t, settings{host: l.node.Addr(), dbname: l.db, lines: []string{"default_pool_size = 1"},
		sections: "[databases.refusing]\nshard = \"main\"\ndbname = \"" + l.db + "\"\npin = \"refuse\""})
	at = place{"refusing", refusing.addr, "refusing"}
	c = mustLogin(t, at)
	for _, sql := range []string{"SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE x (a int)", "PREPARE x AS SELECT 1", "DECLARE x CURSOR WITH HOLD FOR SELECT 1"} {
		c.says(t, "E[0A000] Z[I]", query(sql))
		c.says(t, "E[0A000] Z[I]", parse("", sql), bind("", ""), execute("", 0), sync_)
		c.says(t, "E[0A000] Z[I]", parse("s", sql), sync_)
	}
	c.says(t, "C[BEGIN] Z[T]", query("BEGIN"))
	c.says(t, "C[CREATE TABLE] Z[T]", query("CREATE TEMP TABLE x (a int) ON COMMIT DROP"))
	c.says(t, "E[0A000] Z[E]", query("CREATE TEMP TABLE y (a int)"))
	c.says(t, "C[ROLLBACK] Z[I]", query("COMMIT"))
	_, err := c.query("DO 'BEGIN PERFORM pg_advisory_lock(1); END'") // not to be seen before
	must(t, err)
	got, err := c.answers(1)
	check(t, "after an advisory lock", got, err, "E[0A000] EOF")
	got, err = mustLogin(t, at).query("SELECT count(*) FROM pg_locks AS l JOIN pg_database AS d ON d.oid = l.database WHERE locktype = 'advisory' AND datname = current_database()")
	check(t, "locks left", got, err, "0")
}

// The number that a client has drawn from a sequence is told to nobody else: in a later transaction there is none.
func TestSequencesBelongToTheirClient(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	l.sql("CREATE TABLE numbered (id serial, x int)", "GRANT ALL ON numbered, numbered_id_seq TO PUBLIC")
	at := l.transaction()
	a, b := mustLogin(t, at), mustLogin(t, at)
	for _, ask := range []string{"SELECT lastval()", "SELECT CURRVAL ('numbered_id_seq')"} {
		a.says(t, "C[INSERT 0 1] Z[I]", query("INSERT INTO numbered (x) VALUES (1)"))
		b.says(t, "T E[55000] Z[I]", query(ask))
		c := mustLogin(t, at)
		a.says(t, "C[INSERT 0 1] Z[I]", query("INSERT INTO numbered (x) VALUES (1)"))
		c.says(t, "1 Z[I]", parse("s", ask), sync_)
		c.says(t, "2 E[55000] Z[I]", bind("", "s"), execute("", 0), sync_)
	}
	b.says(t, "C[BEGIN] Z[T]", query("BEGIN"))
	b.says(t, "T E[55000] Z[E]", query("SELECT lastval()"))
	b.says(t, "C[ROLLBACK] Z[I]", query("ROLLBACK"))
	b.says(t, "C[INSERT 0 1] T D[5] C[SELECT 1] Z[I]", query("INSERT INTO numbered (x) VALUES (1); SELECT lastval()"))
}
