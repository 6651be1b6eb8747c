package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// These tests count in the server's log what Fencepost adds to ordinary statements.

// listOfSettings begins a session check that lists all settings. Logins and reads of the catalog list them too, at any time.
const listOfSettings = "WITH declared AS (SELECT name, setting"

// newLoggingGroup has a pool of one, so that clients take turns on a connection.
func newLoggingGroup(t *testing.T) *Group {
	return NewGroup(t, Front{
		Lines: []string{"default_pool_size = 1", `catalog_interval = "1h"`},
		Conf:  map[string]string{"log_statement": "all", "log_connections": "on"},
	})
}

// logOf returns what the server logs for some work. The client's round trips end any query of Fencepost's own.
func logOf(g *Group, c *Raw, work func()) string {
	c.Does(g.T, "SHOW work_mem")
	before := len(g.Node.Log())
	work()
	c.Does(g.T, "SHOW work_mem")
	return g.Node.Log()[before:]
}

func TestResetOfOneSettingListsNoSettings(t *testing.T) {
	t.Parallel()
	g := newLoggingGroup(t)
	g.SQL("CREATE ROLE tenant", "GRANT tenant TO "+AnyUser)
	const shown = "SELECT concat_ws(' ', current_setting('work_mem'), current_setting('default_transaction_isolation'), current_setting('role')," +
		" current_setting('statement_timeout'), nullif(current_setting('app.tenant', true), ''))"
	const defaults, asBefore = "4MB read committed none 0", "4MB read committed none 1h"
	for _, row := range []struct {
		statements []string
		want       string
	}{
		{[]string{"SET default_transaction_isolation TO 'repeatable read'", "SET default_transaction_isolation TO DEFAULT"}, asBefore},
		{[]string{"SET work_mem = '7MB'", "RESET work_mem"}, asBefore},
		{[]string{"SET work_mem = '7MB'", `SET SESSION "WORK_MEM" = DEFAULT`}, asBefore},
		{[]string{"SET work_mem = '7MB'", "RESET sort_mem"}, asBefore},
		{[]string{"BEGIN", "SET work_mem = '7MB'", "RESET work_mem", "COMMIT"}, asBefore},
		{[]string{"RESET work_mem; SET work_mem = '7MB'"}, "7MB read committed none 1h"},
		{[]string{"SET app.tenant = 'a'", "RESET app.tenant"}, asBefore},
		{[]string{"SET ROLE tenant", "RESET ROLE"}, asBefore},
		{[]string{"RESET statement_timeout"}, defaults},
		{[]string{"SET lock_timeout = '1min'", "RESET lock_timeout"}, asBefore},
	} {
		c, other := MustLogin(t, g.Transaction(), "lock_timeout", "1h"), MustLogin(t, g.Transaction())
		g.KnowsCatalog(c)
		c.Does(t, "SET statement_timeout = '1h'")
		logged := logOf(g, c, func() { c.Does(t, row.statements...) })
		Same(t, fmt.Sprint("lists of settings after ", row.statements), strings.Count(logged, listOfSettings), 0)
		other.Asks(t, shown, defaults)
		c.Asks(t, shown, row.want)
		c.Asks(t, "SHOW lock_timeout", "1h")
	}
}

func TestResetThatDoesNotHappenKeepsTheSetting(t *testing.T) {
	t.Parallel()
	g := newLoggingGroup(t)
	c, other := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	g.KnowsCatalog(c)
	staysApart := func() {
		t.Helper()
		other.Asks(t, "SHOW work_mem", "4MB")
		c.Asks(t, "SHOW work_mem", "7MB")
	}
	c.Does(t, "SET work_mem = '7MB'", "BEGIN", "RESET work_mem", "ROLLBACK")
	staysApart()
	c.Says(t, "1 2 Z[I]", Parse("", "RESET work_mem"), Bind("", ""), Sync)
	staysApart()
}

func TestValueThatEqualsTheDefaultStaysWithItsClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", `catalog_interval = "1h"`)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	const source = "SELECT source FROM pg_settings WHERE name = 'statement_timeout'"
	c.Does(t, "SET statement_timeout = '1h'", "RESET statement_timeout; SET statement_timeout = 0")
	other.Asks(t, source, "default")
	c.Asks(t, source, "session")
	c.Does(t, "BEGIN", "RESET statement_timeout", "SET LOCAL statement_timeout = '1h'", "COMMIT")
	other.Asks(t, source, "default")
}

// Fencepost's query runs without the role that was allowed to reset the setting.
func TestResetOfAPrivilegedSettingPinsNobody(t *testing.T) {
	t.Parallel()
	g := newLoggingGroup(t)
	g.SQL("CREATE ROLE admin SUPERUSER", "GRANT admin TO "+AnyUser)
	c, other := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())
	g.KnowsCatalog(c)
	for range 4 {
		c.Does(t, "BEGIN", "SET LOCAL ROLE admin", "SET session_replication_role = replica", "RESET session_replication_role", "COMMIT")
		other.Asks(t, "SHOW session_replication_role", "origin")
	}
}

func TestResetCustomSettingStaysKnownOnANewConnection(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	c.Does(t, "SET app.tenant = 'a'", "RESET app.tenant", "SHOW work_mem")
	l.Command("RECONNECT")
	c.Asks(t, "SELECT current_setting('app.tenant') || '.'", ".")
}

// Sequelize's findOrCreate wraps its INSERT in a temporary function.
func TestTemporaryFunctionCostsNoLogin(t *testing.T) {
	t.Parallel()
	g := newLoggingGroup(t)
	g.SQL("CREATE TABLE tags (n int PRIMARY KEY)", "GRANT ALL ON tags TO PUBLIC")
	c := MustLogin(t, g.Transaction())
	g.KnowsCatalog(c)
	const insert = `CREATE OR REPLACE FUNCTION pg_temp.wrapped(OUT made tags) AS $body$ BEGIN INSERT INTO tags VALUES (%d) RETURNING * INTO made;
		EXCEPTION WHEN unique_violation THEN NULL; END $body$ LANGUAGE plpgsql; SELECT * FROM pg_temp.wrapped(); DROP FUNCTION IF EXISTS pg_temp.wrapped();`
	logged := logOf(g, c, func() {
		for n := range 40 {
			c.Does(t, "START TRANSACTION", "SELECT * FROM tags", fmt.Sprintf(insert, n), "COMMIT")
		}
	})
	Same(t, "rows", g.Value("SELECT count(*)::text FROM tags"), "40")
	// The session checks from before the first catalog can still cause one check of it, which logs in.
	reads, logins := strings.Count(logged, LookMark), strings.Count(logged, "connection authorized: user="+AnyUser)
	if reads > 1 || logins > 1 {
		t.Errorf("%d reads of the catalog and %d logins, want one of each at most", reads, logins)
	}
}
