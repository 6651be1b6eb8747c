package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// These tests show that what Fencepost guesses without a catalog harms nobody.

// isPinned reports whether any client is pinned for that reason. The client's round trip ends an inspection that is under way.
func isPinned(l *Lab, c *Raw, reason string) bool {
	c.Does(l.T, "SHOW work_mem")
	return strings.Contains(fmt.Sprint(l.Rows("SHOW CLIENTS")), "pinned:"+reason)
}

func TestOnlyRealCodePinsWithoutACatalog(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	for body, pins := range map[string]bool{
		"PERFORM set_config('app.' || k, '', true) WHERE coalesce(k <> '', false)": false,
		"/* PERFORM setseed(0.5); */ NULL":                                         false,
		"RAISE DEBUG 'call dblink_connect() first'":                                false,
		"PERFORM setseed(0.5)":                                                     true,
		"PERFORM set_config('app.' || k, '7', 'f')":                                true,
		"EXECUTE format('SET app.%I = 7', k)":                                      true,
	} {
		l.SQL("CREATE OR REPLACE FUNCTION f(k text) RETURNS void LANGUAGE plpgsql AS $$BEGIN " + body + "; END$$")
		c := MustLogin(t, l.Transaction())
		c.Does(t, "SELECT f('k')")
		Same(t, body, isPinned(l, c, "session"), pins)
		c.Terminate()
	}
}

func TestDefaultOfAGuessedSettingIsNotTheClientsOwn(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.SQL("ALTER DATABASE "+l.DB+" SET app.tenant = 'old'",
		"CREATE FUNCTION clear() RETURNS text LANGUAGE sql AS $$SELECT set_config('app.tenant', '', false)$$")
	clears, bystander := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	clears.Does(t, "SELECT clear()")
	bystander.Asks(t, ShowTenant, "old.")
	clears.Asks(t, ShowTenant, ".")
	l.SQL("ALTER DATABASE " + l.DB + " SET app.tenant = 'new'")
	l.Command("RECONNECT")
	Await(t, "the bystander has the new default", func() bool { return strings.Contains(outcomeOf(bystander, t, ShowTenant), "new.") })
}

func TestLastvalWithoutACatalog(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO t DEFAULT VALUES"
	l := NewLab(t, "", neverKnown, "default_pool_size = 2", `lastval_wait = "10s"`)
	l.SQL("CREATE TABLE t (n int GENERATED ALWAYS AS IDENTITY)", "GRANT ALL ON t, t_n_seq TO PUBLIC",
		"CREATE FUNCTION f() RETURNS void LANGUAGE sql AS '"+insert+"'")
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	for i, sql := range []string{"SELECT f()", "WITH x AS (" + insert + ") SELECT", "BEGIN;" + insert + ";COMMIT", "DO 'BEGIN " + insert + "; END'"} {
		a.Does(t, sql)
		b.Does(t, "SELECT 1", "SELECT 1", "SELECT 1")
		a.Asks(t, "SELECT lastval()", fmt.Sprint(i+1))
	}
}

func TestHiddenLocksPinOnlyTheirOwner(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.SQL("REVOKE EXECUTE ON FUNCTION pg_lock_status FROM PUBLIC")
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	owner.Does(t, "SELECT run('SELECT 1')")
	keepsTenantApart(t, owner, other)
	owner.Does(t, "SELECT pg_advisory_lock(1)", "SELECT 1")
	Same(t, "pinned", isPinned(l, owner, "advisory_locks"), true)
	owner.Does(t, "DISCARD ALL")
	other.Does(t, "SELECT 1")
}

// Finding a temporary table needs only pg_depend.
func TestTemporaryTableIsFoundWithoutPgRoles(t *testing.T) {
	onEachVersion(t, func(t *testing.T, version string) {
		l := newJobLab(t, version, "REVOKE SELECT ON pg_roles FROM PUBLIC")
		l.Set("default_pool_size = 2")
		setJob(l, "CREATE TEMP TABLE mine AS SELECT 7")
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			owner, other := MustLogin(t, at), MustLogin(t, at)
			owner.Does(t, "SELECT run_job()")
			other.Does(t, "BEGIN")
			other.Asks(t, "SELECT to_regclass('mine')", "NULL")
			owner.Asks(t, "TABLE mine", "7")
		}
	})
}
