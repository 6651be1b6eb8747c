package sessions

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

const useTemporaryTable = "CREATE TEMP TABLE used ON COMMIT DROP AS SELECT 1"

// hasBuffers relies on the server, which after a temporary table accepts only the size that is really in use.
func hasBuffers(t *testing.T, c *Raw, size string) {
	t.Helper()
	c.Does(t, "BEGIN", useTemporaryTable)
	c.Asks(t, "SHOW temp_buffers", size)
	c.Does(t, "SELECT set_config(reverse('sreffub_pmet'), '"+size+"', true)", "COMMIT")
}

func succeeds(t *testing.T, c *Raw, requests int, messages ...pgproto3.FrontendMessage) {
	t.Helper()
	got, err := c.Exchange(requests, messages...)
	Must(t, err)
	if strings.Contains(got, "E[") {
		t.Fatalf("%v: got %s", messages[0], got)
	}
}

func TestTempBuffersFollowTheirClient(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "", "CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'SET temp_buffers = 2048'")
	for _, set := range [][]pgproto3.FrontendMessage{
		{Query("SET temp_buffers = '16MB'")},
		{Query("SELECT f()")},
		{Query("DO 'BEGIN SET temp_buffers = 2048; END'")},
		UnnamedRequest("SELECT set_config($1, '16MB', false)", "temp_buffers"),
	} {
		hasBuffers(t, b, "8MB")
		succeeds(t, a, 1, set...)
		hasBuffers(t, b, "8MB")
		hasBuffers(t, a, "16MB")
		a.Does(t, "RESET temp_buffers")
		a.Asks(t, "SHOW temp_buffers", "8MB")
	}
	hasBuffers(t, b, "8MB")
	a.Says(t, "1", Parse("s", "SET temp_buffers = '16MB'"), Flush)
	a.Says(t, "2 C[SET] Z[I]", Once("s")...)
}

func TestTempBuffersOfATransaction(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "")
	const begin, set = "BEGIN ISOLATION LEVEL SERIALIZABLE", "SET LOCAL temp_buffers = '16MB'"
	b.Does(t, "BEGIN", useTemporaryTable, "ROLLBACK")
	for _, sql := range [][]string{{begin + ";" + set}, {begin, set}} {
		a.Does(t, sql...)
		a.Asks(t, "SHOW transaction_isolation", "serializable")
		hasBuffers(t, a, "16MB")
		hasBuffers(t, b, "8MB")
	}
	// A transaction that has done some work cannot move, but its retry and all later ones succeed.
	a.Does(t, begin, "SELECT 1")
	a.Says(t, "E[22023] Z[E]", Query(set))
	a.Does(t, "ROLLBACK")
	for range 2 {
		a.Does(t, begin, "SELECT 1", set)
		hasBuffers(t, a, "16MB")
		hasBuffers(t, b, "8MB")
	}
}

func TestTempBuffersAtTheLogin(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, size := range []string{"16MB", "32MB", "16MB"} {
			c := MustLogin(t, at, "options", "-c temp_buffers="+size)
			c.Does(t, "RESET temp_buffers")
			hasBuffers(t, c, size)
			c.Terminate()
		}
		c := MustLogin(t, at)
		c.Does(t, "SET temp_buffers = '1MB'")
		hasBuffers(t, c, "1MB")
	})
	c := MustLogin(t, l.Transaction(), "options", "-c temp_buffers=4MB")
	c.Does(t, "SET temp_buffers = '2MB'", "CREATE TEMP TABLE t AS SELECT 1", "DISCARD ALL")
	hasBuffers(t, c, "4MB")
}

func TestEqualTempBuffersShareAConnection(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "")
	a.Does(t, "SET temp_buffers = '16MB'")
	b.Does(t, "DO 'BEGIN SET temp_buffers = 2048; END'")
	pid, err := a.Query("SELECT pg_backend_pid()")
	Must(t, err)
	for _, c := range []*Raw{a, b, a} {
		hasBuffers(t, c, "16MB")
		c.Asks(t, "SELECT pg_backend_pid()", pid)
	}
}

func TestDiscardAllEndsEveryPin(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	seeded := l.Value("SELECT random()::text FROM setseed(0.5)")
	isClean := "SELECT random() <> " + seeded + " AND session_user = 'postgres' AND current_setting('auto_explain.log_analyze', true) IS NULL"
	a := MustLogin(t, l.Transaction(), "user", "postgres", "work_mem", "2MB")
	b := MustLogin(t, l.Transaction(), "user", "postgres")
	for _, pin := range []string{
		"SELECT setseed(0.5)", "BEGIN; SET LOCAL seed = 0.5; COMMIT", "LOAD 'auto_explain'", "SET SESSION AUTHORIZATION pg_monitor",
		"SELECT set_config('app.' || 'x', '1', false)", "SELECT FROM set_config('app.long', repeat('x', 70000), false)",
		"SELECT FROM set_config('app.unreadable', repeat('x', 700000), false)",
		"CREATE TEMP TABLE t ()", "SELECT pg_advisory_lock(1)", "DECLARE c CURSOR WITH HOLD FOR SELECT", "PREPARE p AS SELECT",
	} {
		a.Does(t, pin, "DISCARD ALL")
		b.Asks(t, isClean, "t")
		succeeds(t, b, 2, Script(Query(pin), UnnamedRequest("DISCARD ALL"))...)
		a.Asks(t, isClean, "t")
		a.Asks(t, "SHOW work_mem", "2MB")
	}

	// What lasts is remembered among pins that would cost no connection.
	const computed = "SELECT set_config('app.' || 'x', '1', false)"
	a.Does(t, computed, "LOAD 'auto_explain'", computed, "DISCARD ALL")
	b.Asks(t, isClean, "t")

	// Neither an earlier DISCARD ALL nor one that fails takes a seed away.
	succeeds(t, b, 2, Query("DISCARD ALL"), Query("SELECT setseed(0.5)"))
	b.Does(t, "BEGIN")
	b.Says(t, "E[25001] Z[E]", Query("DISCARD ALL"))
	b.Does(t, "ROLLBACK")
	b.Asks(t, "SELECT random()", seeded)

	first := MustLogin(t, l.Session(), "user", "postgres")
	first.Does(t, "LOAD 'auto_explain'", "SELECT setseed(0.5)")
	first.Terminate()
	MustLogin(t, l.Session(), "user", "postgres").Asks(t, isClean, "t")
}

func TestDiscardAllEndsThePinOfAFailedCheck(t *testing.T) {
	t.Parallel()
	_, a, b := newSharedConnection(t, "", "REVOKE EXECUTE ON FUNCTION pg_cursor FROM PUBLIC")
	a.Does(t, "SET work_mem = '2MB'", "CREATE TEMP TABLE t ()", "DISCARD ALL")
	b.Asks(t, "SELECT 1", "1")
	a.Asks(t, "SHOW work_mem", "4MB")
}

func TestRemovableStateCostsNoLogin(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	l.SQL("CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'",
		"CREATE FUNCTION put(k text) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.' || k, '1', false)$$")
	l.KnowsCatalog(MustLogin(t, l.Transaction(), "user", "postgres"))
	isClean := "session_user = 'postgres' AND current_setting('app.x', true) IS DISTINCT FROM '1' AND random() <> " +
		l.Value("SELECT random()::text FROM setseed(0.5)")
	inBothModes := []string{
		"SELECT put('x')", "SELECT set_config('app.' || 'x', '1', false)", "SELECT set_config(reverse('dees'), '0.5', false)",
		"SET temp_buffers = '16MB'; SELECT f()",
	}
	for at, uses := range map[Place][]string{
		l.Transaction(): inBothModes,
		l.Session():     append(inBothModes, "SET SESSION AUTHORIZATION pg_monitor", "SELECT setseed(0.5)"),
	} {
		for _, sql := range uses {
			t.Run(at.Name+" "+sql, func(t *testing.T) {
				first := MustLogin(t, at, "user", "postgres")
				pid, err := first.Query("SELECT pg_backend_pid()")
				Must(t, err)
				first.Does(t, sql, "DISCARD ALL", "SELECT 1")
				first.Terminate()
				next := MustLogin(t, at, "user", "postgres")
				next.Asks(t, "SELECT "+isClean, "t")
				next.Asks(t, "SELECT pg_backend_pid()", pid)
			})
		}
	}
}
