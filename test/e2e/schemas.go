package e2e

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/poll"
)

// ShowTenant shows a setting that tests use as a tenant's name.
const ShowTenant = "SELECT concat(current_setting('app.tenant', true), '.')"

// NewSaidLab is a lab with the table said.
func NewSaidLab(t *testing.T, lines ...string) *Lab {
	t.Helper()
	l := NewLab(t, "18", lines...)
	l.SQL("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	return l
}

// Holds waits until a query on the server itself has the wanted value.
func (l *Lab) Holds(t testing.TB, sql, want string) {
	t.Helper()
	var got string
	if err := poll.Eventually(func() (bool, error) { got = l.Value(sql); return got == want, nil }); err != nil {
		t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

// RowsSaid counts the rows of that table.
const RowsSaid = "SELECT count(*)::text FROM said"

// NewNumbersLab is a lab with sequences that cache so many values.
func NewNumbersLab(t *testing.T, cache int, lines ...string) *Lab {
	l := NewLab(t, "15", lines...)
	l.SQL("CREATE TABLE a (id serial, who int)", "CREATE TABLE b (id serial)", "CREATE TABLE plain (id int)", fmt.Sprint("ALTER SEQUENCE a_id_seq CACHE ", cache),
		"GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC", "GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO PUBLIC")
	return l
}

// Leavings are what PostgreSQL keeps for a session: statements that leave it, and a question that shows it.
var Leavings = []struct{ Name, Leave, Ask, Clean string }{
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

// LeaveFunction creates a function that leaves a setting in its session.
const LeaveFunction = "CREATE FUNCTION leave(x text) RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN set_config('app.left', x, false); END$$"

// NewOpenLab also serves each database of the server under its own name, in that mode.
func NewOpenLab(t *testing.T, version, mode string, lines ...string) *Lab {
	n, db := NewDatabase(t, version)
	every := fmt.Sprintf("[databases.\"*\"]\nshard = \"main\"\npool_mode = %q", mode)
	return &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: lines, Sections: every})}
}
