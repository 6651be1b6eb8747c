package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// The connection string overrides what connect_query sets, and does not change what connect_query does.
func TestCodeResetsBesideConnectQuery(t *testing.T) {
	t.Parallel()
	for name, query := range map[string]string{
		"other settings": "SET work_mem = '7MB'",
		"same settings":  "SET work_mem = '7MB'; SET search_path = public, other; SET TimeZone = 'Europe/Rome'; SET app.tenant = 0",
		"a role":         "SET work_mem = '7MB'; SET ROLE $db_pool",
		"a function":     "SELECT greet()",
		"login's rights": "SELECT set_config('work_mem', '7MB', false) FROM only_for_login",
		"a failure":      "SELECT 1/0",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, startup := newResetLab(t, "", 3, functionThatRuns("everything()", "RESET ROLE; RESET ALL"),
				"CREATE FUNCTION greet() RETURNS void LANGUAGE plpgsql AS 'BEGIN SET work_mem = ''7MB''; SET search_path = public, other; END'",
				"CREATE TABLE only_for_login AS SELECT 1", "GRANT SELECT ON only_for_login TO "+AnyUser)
			l.SQL("CREATE ROLE " + l.DB + "_pool ROLE " + AnyUser)
			query = strings.ReplaceAll(query, "$db", l.DB)
			l.Set(fmt.Sprintf("[databases.transaction]\nconnect_query = %q\n[databases.session]\nconnect_query = %[1]q", query))
			workMem := "7MB"
			if name == "a failure" {
				workMem = l.Value("SHOW work_mem")
			}
			for _, at := range []Place{l.Transaction(), l.Session()} {
				plain := MustLogin(t, at)
				seenByPlain, err := plain.Query("SELECT " + seenSQL)
				Must(t, err)
				plain.Terminate()
				for _, params := range [][]string{startup, {"options", "-c search_path=own -c app.tenant=8 -c TimeZone=UTC -c role=none"}} {
					for range 2 {
						direct, through := MustLogin(t, l.Direct(), params...), MustLogin(t, at, params...)
						for _, sql := range []string{"SELECT " + seenSQL, "SELECT public.everything()", "SELECT " + seenSQL} {
							through.Asks(t, "SHOW work_mem", workMem)
							answersAlike(t, direct, through, Query(sql))
						}
						through.Terminate()
						direct.Terminate()
					}
					l.Command("RECONNECT")
				}
				MustLogin(t, at).Asks(t, "SELECT "+seenSQL, seenByPlain)
			}
		})
	}
}

func TestConnectQueryRunsWithThePoolsSearchPath(t *testing.T) {
	t.Parallel()
	l, _ := newResetLab(t, "", 3, functionThatRuns("path()", "RESET search_path"),
		"CREATE SCHEMA setup CREATE TABLE greeted (pid int)", "GRANT ALL ON SCHEMA setup TO PUBLIC", "GRANT ALL ON setup.greeted TO PUBLIC")
	l.SQL("ALTER DATABASE " + l.DB + " SET search_path = setup")
	c := MustLogin(t, l.Transaction(), "search_path", "own")
	// After the reload, this client's connection is the first that runs the query.
	l.Set("[databases.transaction]", `connect_query = "INSERT INTO greeted VALUES (pg_backend_pid())"`)
	for range 2 {
		c.Asks(t, "SELECT count(*) FROM setup.greeted WHERE pid = pg_backend_pid() AND public.path() LIKE '% own %'", "1")
		c.Asks(t, "SHOW search_path", "own")
		l.Command("RECONNECT")
	}
}

func TestConnectQueryWritesForAReadOnlyClient(t *testing.T) {
	t.Parallel()
	l, _ := newResetLab(t, "", 3, "CREATE TABLE greeted (pid int)", "GRANT ALL ON greeted TO PUBLIC")
	l.Set("[databases.session]", `connect_query = "INSERT INTO greeted VALUES (pg_backend_pid())"`)
	c := MustLogin(t, l.Session(), "default_transaction_read_only", "true")
	c.Asks(t, "SELECT count(*) FROM greeted WHERE pid = pg_backend_pid()", "1")
	c.Asks(t, "SHOW default_transaction_read_only", "on")
}
