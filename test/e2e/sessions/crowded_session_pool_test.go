package sessions

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// loginToCrowdedPool returns a client in session mode whose server connection has not logged in with its startup settings, because the pool
// has seen too many different ones.
func loginToCrowdedPool(t *testing.T, l *Lab) (c *Raw) {
	const tenants = 30
	for tenant := range tenants {
		if c != nil {
			c.Terminate()
		}
		c = MustLogin(t, l.Session(), "search_path", fmt.Sprintf("tenant%d,public", tenant))
		c.Does(t, "SELECT 1")
	}
	c.Asks(t, "SELECT source <> 'client' FROM pg_settings WHERE name = 'search_path'", "t")
	return c
}

func TestSessionInACrowdedPoolGetsNotificationsLikeADirectOne(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4")
	l.SQL("CREATE FUNCTION listens() RETURNS void LANGUAGE plpgsql AS 'BEGIN LISTEN by_code; END'")
	c := loginToCrowdedPool(t, l)
	c.Does(t, "LISTEN by_text", "SELECT listens()")
	for i, sql := range []string{"NOTIFY by_text", "NOTIFY by_code", "SET work_mem = '5MB'; NOTIFY by_text", "NOTIFY by_code"} {
		got, err := c.Exchange(1, Query(sql+", 'n"+strconv.Itoa(i)+"'"))
		Must(t, err)
		if strings.Count(got, "A[") != 1 {
			t.Errorf("%s: got %s, want one notification before ReadyForQuery", sql, got)
		}
	}

	const sent = 200
	sender := MustLogin(t, l.Direct())
	Must(t, sender.Send(Query(fmt.Sprintf(
		"DO $$BEGIN FOR i IN 1..%d LOOP PERFORM pg_notify('by_text', i::text), pg_sleep(0.001); COMMIT; END LOOP; END$$", sent))))
	received := 0
	for i, deadline := 0, Deadline(); received < sent && time.Now().Before(deadline); i++ {
		got, err := c.Exchange(1, Query("SELECT set_config('app.turn', '"+strconv.Itoa(i)+"', false)"))
		Must(t, err)
		received += strings.Count(got, "A[")
	}
	Same(t, "notifications of another session", received, sent)
	c.Asks(t, "SELECT count(*) FROM pg_listening_channels()", "2")
	c.Terminate()
	MustLogin(t, l.Session()).Asks(t, "SELECT count(*) FROM pg_listening_channels()", "0")
}

func TestSessionInACrowdedPoolEndsWithItsServerConnection(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4")
	c := loginToCrowdedPool(t, l)
	c.Does(t, "SELECT pg_backend_pid()")
	l.Terminate()
	if pid, err := c.Query("SELECT pg_backend_pid()"); err == nil {
		t.Errorf("the session has moved to process %s", pid)
	}
}

func TestSessionInACrowdedPoolHasItsOwnPreparedStatements(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4")
	direct, through := MustLogin(t, l.Direct()), loginToCrowdedPool(t, l)
	for _, request := range [][]pgproto3.FrontendMessage{
		{Query("SET DateStyle = 'ISO, MDY'")},
		Script(Parse("day", "SELECT '01/02/2020'::date"), RunNamed("day"), Sync),
		{Query("SET DateStyle = 'ISO, DMY'")},
		Script(RunNamed("day"), Sync),
		{Query("EXECUTE day; EXECUTE day")},
		{Query("SELECT name, statement, from_sql FROM pg_prepared_statements")},
		{Query("DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$")},
		Script(Parse("day", "SELECT 2"), RunNamed("day"), Sync),
	} {
		answersAlike(t, direct, through, request...)
	}
}

func TestSessionInACrowdedPoolIsRefusedAReset(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 4", `catalog_interval = "1s"`)
	l.SQL(functionThatRuns("path()", "RESET search_path"), functionThatRuns("later()", "NULL"))
	c := loginToCrowdedPool(t, l)
	l.KnowsCatalog(c)
	path, err := c.Query("SHOW search_path")
	Must(t, err)

	const block = "DO $$BEGIN RESET search_path; END$$"
	isRefused(t, c, "Z[I]", Query("SELECT path()"))
	isRefused(t, c, "Z[I]", Query(strings.Repeat(" ", 200_000)+block))
	isRefused(t, c, "Z[I]", Script(Run("SELECT path()"), Sync)...)
	isRefused(t, c, "Z[I]", Script(Parse("named", "SELECT path()"), RunNamed("named"), Sync)...)
	c.Does(t, "BEGIN")
	isRefused(t, c, "Z[E]", Query(block))
	c.Does(t, "ROLLBACK")

	// The function gets its reset after the statement was prepared.
	c.Says(t, "1 Z[I]", Parse("early", "SELECT later() WHERE false"+strings.Repeat(" ", 1000)), Sync)
	l.SQL(strings.Replace(functionThatRuns("later()", "RESET search_path"), "CREATE", "CREATE OR REPLACE", 1))
	Await(t, "the prepared statement is refused", func() bool {
		got, err := c.Exchange(1, Script(RunNamed("early"), Sync)...)
		Must(t, err)
		return strings.Contains(got, "55000")
	})
	c.Asks(t, "SELECT 1"+strings.Repeat(" ", 1_000_000), "1")
	c.Asks(t, "SHOW search_path", path)

	// The session may end, and then the exchange reports an error besides the answer.
	if got, _ := c.Exchange(1, Query(tooLongToRead(block))); !strings.Contains(got, "55000") {
		t.Errorf("a long query: got %s, want 55000", got)
	}
}

func TestSessionInACrowdedPoolIsRefusedAResetThatDDLAddsToAPreparedStatement(t *testing.T) {
	t.Parallel()
	const call = "SELECT later() WHERE false"
	var many []pgproto3.FrontendMessage
	for i := range 2100 {
		many = append(many, Parse(fmt.Sprint("s", i), fmt.Sprint("SELECT ", i)))
	}
	for name, c := range map[string]struct{ prepare, run []pgproto3.FrontendMessage }{
		"PREPARE and EXECUTE":   {Script(Query("PREPARE early AS " + call)), Script(Query("EXECUTE early"))},
		"among other commands":  {Script(Query("SELECT 1; PREPARE early AS " + call)), Script(Query("SELECT 1; EXECUTE early"))},
		"PREPARE and Bind":      {Script(Run("PREPARE early AS "+call), Sync), Script(RunNamed("early"), Sync)},
		"Parse and EXECUTE":     {Script(Parse("early", call), Sync), Script(Run("EXECUTE early"), Sync)},
		"the unnamed statement": {Script(Parse("", call), Sync), Script(RunNamed(""), Sync)},
		"after 2100 statements": {Script(many, Parse("early", call), Sync), Script(RunNamed("early"), Sync)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "", "default_pool_size = 4", `catalog_interval = "1s"`)
			l.SQL(functionThatRuns("path()", "RESET search_path"), functionThatRuns("later()", "NULL"))
			direct, through := MustLogin(t, l.Direct()), loginToCrowdedPool(t, l)
			l.KnowsCatalog(through)
			answersAlike(t, direct, through, c.prepare...)
			answersAlike(t, direct, through, c.run...)

			l.SQL(strings.Replace(functionThatRuns("later()", "RESET search_path"), "CREATE", "CREATE OR REPLACE", 1))
			Await(t, "the prepared statement is refused", func() bool {
				got, err := through.Exchange(1, c.run...)
				Must(t, err)
				return strings.Contains(got, "55000")
			})
			answersAlike(t, direct, through, Script(Run("SELECT 1"), Sync)...)
		})
	}
}

func TestIdleSessionInACrowdedPoolIsRefusedANewReset(t *testing.T) {
	t.Parallel()
	for name, runDDL := range map[string]func(l *Lab, ddl string){
		"directly":        func(l *Lab, ddl string) { l.SQL(ddl) },
		"in session mode": func(l *Lab, ddl string) { MustLogin(l.T, l.Session()).Does(l.T, ddl) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "", "default_pool_size = 4", `catalog_interval = "1s"`)
			c := loginToCrowdedPool(t, l)
			l.KnowsCatalog(c)
			runDDL(l, functionThatRuns("path()", "RESET search_path"))
			Await(t, "the catalog has the function while the client is idle", func() bool {
				return slices.ContainsFunc(l.Rows("SHOW CATALOG"), func(row product.Row) bool { return strings.Contains(row["function"], "path") })
			})
			isRefused(t, c, "Z[I]", Query("SELECT path()"))
		})
	}
}
