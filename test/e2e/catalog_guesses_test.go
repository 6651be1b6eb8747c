package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// These tests show that what Fencepost guesses without a catalog harms nobody.

// isPinned reports whether any client is pinned for that reason. The client's round trip ends an inspection that is under way.
func (l *lab) isPinned(c *raw, reason string) bool {
	c.does(l.t, "SHOW work_mem")
	return strings.Contains(fmt.Sprint(l.rows("SHOW CLIENTS")), "pinned:"+reason)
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
		l.sql("CREATE OR REPLACE FUNCTION f(k text) RETURNS void LANGUAGE plpgsql AS $$BEGIN " + body + "; END$$")
		c := mustLogin(t, l.transaction())
		c.does(t, "SELECT f('k')")
		same(t, body, l.isPinned(c, "session"), pins)
		c.close()
	}
}

func TestDefaultOfAGuessedSettingIsNotTheClientsOwn(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.sql("ALTER DATABASE "+l.db+" SET app.tenant = 'old'",
		"CREATE FUNCTION clear() RETURNS text LANGUAGE sql AS $$SELECT set_config('app.tenant', '', false)$$")
	clears, bystander := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	clears.does(t, "SELECT clear()")
	bystander.asks(t, showTenant, "old.")
	clears.asks(t, showTenant, ".")
	l.sql("ALTER DATABASE " + l.db + " SET app.tenant = 'new'")
	l.command("RECONNECT")
	await(t, "the bystander has the new default", func() bool { return strings.Contains(bystander.outcomeOf(t, showTenant), "new.") })
}

func TestLastvalWithoutACatalog(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO t DEFAULT VALUES"
	l := newLab(t, "", neverKnown, "default_pool_size = 2", `lastval_wait = "10s"`)
	l.sql("CREATE TABLE t (n int GENERATED ALWAYS AS IDENTITY)", "GRANT ALL ON t, t_n_seq TO PUBLIC",
		"CREATE FUNCTION f() RETURNS void LANGUAGE sql AS '"+insert+"'")
	a, b := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	for i, sql := range []string{"SELECT f()", "WITH x AS (" + insert + ") SELECT", "BEGIN;" + insert + ";COMMIT", "DO 'BEGIN " + insert + "; END'"} {
		a.does(t, sql)
		b.does(t, "SELECT 1", "SELECT 1", "SELECT 1")
		a.asks(t, "SELECT lastval()", fmt.Sprint(i+1))
	}
}

func TestHiddenLocksPinOnlyTheirOwner(t *testing.T) {
	t.Parallel()
	l := newTenantLab(t, "", neverKnown)
	l.sql("REVOKE EXECUTE ON FUNCTION pg_lock_status FROM PUBLIC")
	owner, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	owner.does(t, "SELECT run('SELECT 1')")
	keepsTenantApart(t, owner, other)
	owner.does(t, "SELECT pg_advisory_lock(1)", "SELECT 1")
	same(t, "pinned", l.isPinned(owner, "advisory_locks"), true)
	owner.does(t, "DISCARD ALL")
	other.does(t, "SELECT 1")
}
