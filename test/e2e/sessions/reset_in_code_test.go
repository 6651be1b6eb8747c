package sessions

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// seenSQL shows the settings that a connection string of these tests has.
const seenSQL = `concat_ws(' ', current_user, current_setting('search_path'), current_setting('TimeZone'),
	nullif(current_setting('app.tenant', true), ''))`

func functionThatRuns(name, statements string) string {
	return "CREATE FUNCTION public." + name + " RETURNS text LANGUAGE plpgsql AS $f$BEGIN " + statements + "; RETURN " + seenSQL + "; END$f$"
}

// newResetLab returns a lab whose catalog is known, and the startup parameters of a client with a role, a path, a zone and a tenant.
func newResetLab(t *testing.T, version string, poolSize int, schema ...string) (l *Lab, startup []string) {
	l = NewLab(t, version, "default_pool_size = "+strconv.Itoa(poolSize), `catalog_interval = "1h"`)
	role := l.DB + "_tenant"
	l.SQL(append(schema, "CREATE ROLE "+role+" ROLE "+AnyUser)...)
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	c.Terminate()
	return l, []string{"TimeZone", "Asia/Tokyo", "options", "-c role=" + role + " -c search_path=own,public -c app.tenant=7"}
}

func answersAlike(t *testing.T, direct, through *Raw, request ...pgproto3.FrontendMessage) {
	t.Helper()
	want, err := direct.Exchange(1, request...)
	Must(t, err)
	if strings.Contains(want, "E[") {
		t.Fatalf("%v fails on a direct connection: %s", request[0], want)
	}
	through.Says(t, want, request...)
}

func TestCodeResetsToTheConnectionString(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, startup := newResetLab(t, version, 3,
				functionThatRuns("as_login()", "SET ROLE NONE; RESET ROLE"),
				functionThatRuns("everything()", "RESET ALL"),
				functionThatRuns("zone()", "SET TimeZone = 'UTC'; SET TimeZone TO DEFAULT"),
				functionThatRuns("by_null()", "PERFORM set_config('app.tenant', NULL, true)"),
				functionThatRuns("runs(sql text)", "EXECUTE sql"),
				"CREATE TABLE t (seen text)", "GRANT ALL ON t TO PUBLIC",
				"CREATE FUNCTION fires() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.seen = as_login(); RETURN NEW; END'",
				"CREATE TRIGGER fires BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION fires()")
			for _, at := range []Place{l.Transaction(), l.Session()} {
				for _, params := range [][]string{startup, nil, {"TimeZone", "Europe/Rome"}, startup} {
					direct, through := MustLogin(t, l.Direct(), params...), MustLogin(t, at, params...)
					// The transaction comes first, so that its connection is chosen before any reset is seen.
					for _, sql := range []string{
						"BEGIN", "SELECT 1", "INSERT INTO t VALUES ('') RETURNING seen", "SELECT everything()", "COMMIT",
						"SELECT as_login()", "SELECT everything()", "SELECT zone()", "SELECT by_null()", "SELECT runs('RESET search_path')",
						"SELECT set_config('search_path', NULL, false)", "DO 'BEGIN RESET TimeZone; END'", "SELECT " + seenSQL,
					} {
						answersAlike(t, direct, through, Query(sql))
						if strings.HasPrefix(sql, "SELECT") {
							answersAlike(t, direct, through, Script(Run(sql), Sync)...)
						}
					}
					through.Terminate()
				}
			}
		})
	}
}

// The catalog shows none of these resets before the client's statement arrives.
func TestResetThatOnlyTheStatementShows(t *testing.T) {
	t.Parallel()
	const block = "DO $$BEGIN RESET ROLE; PERFORM set_config('app.seen', current_user, false); END$$"
	l, startup := newResetLab(t, "", 8, functionThatRuns("runs(sql text)", "EXECUTE sql"))
	login := func(tenant string) (direct, through *Raw) {
		params := append([]string{"app.shop", tenant}, startup...)
		return MustLogin(t, l.Direct(), params...), MustLogin(t, l.Transaction(), params...)
	}

	direct, through := login("opaque")
	answersAlike(t, direct, through, Query("SELECT runs('RESET ROLE')"))

	direct, through = login("prepared")
	answersAlike(t, direct, through, Script(Parse("s", "SELECT set_config('search_path', NULL, true)"), Sync)...)
	answersAlike(t, direct, through, Once("s")...)

	direct, through = login("block")
	answersAlike(t, direct, through, Query(block))
	answersAlike(t, direct, through, Query("SHOW app.seen"))

	for i, request := range [][]pgproto3.FrontendMessage{{Query(block)}, Script(Run(block), Sync)} {
		direct, through = login("late" + strconv.Itoa(i))
		if i == 1 { // The pool has room for four sets.
			l.Set("default_pool_size = 10")
		}
		through.Does(t, "BEGIN", "SELECT 1")
		isRefused(t, through, "Z[E]", request...)
		through.Does(t, "ROLLBACK")
		_, again := login("late" + strconv.Itoa(i))
		for _, c := range []*Raw{through, again} {
			for _, sql := range []string{"BEGIN", "SELECT 1", block, "SHOW app.seen", "COMMIT"} {
				answersAlike(t, direct, c, Query(sql))
			}
		}
	}
}

func isRefused(t *testing.T, c *Raw, end string, request ...pgproto3.FrontendMessage) {
	t.Helper()
	got, err := c.Exchange(1, request...)
	Must(t, err)
	if !strings.Contains(got, "55000") || !strings.HasSuffix(got, end) {
		t.Errorf("%v: got %s, want 55000 and %s", request[0], got, end)
	}
}

func TestManyTenantsCostNoLogins(t *testing.T) {
	t.Parallel()
	const tenants, poolSize = 20, 8
	l, _ := newResetLab(t, "", poolSize,
		functionThatRuns("path(int)", "RESET search_path"), functionThatRuns("runs(sql text)", "EXECUTE sql"),
		functionThatRuns("other()", "RESET app.other"), "CREATE TABLE t AS SELECT 1 AS path", "GRANT ALL ON t TO PUBLIC")
	login := func(at Place, tenant int) *Raw {
		return MustLogin(t, at, "search_path", fmt.Sprintf("tenant%d,public", tenant))
	}
	for at, places := range map[Place]int{l.Transaction(): poolSize / 2, l.Session(): poolSize} {
		pids := map[string]bool{}
		for range 2 {
			clear(pids) // In the first round, the pool finds out that it has many tenants.
			for tenant := range tenants {
				c := login(at, tenant)
				c.Does(t, "SELECT other()", "SELECT runs('SELECT 1')", "SELECT t.path FROM t", "RESET ALL")
				pid, err := c.Query("SELECT pg_backend_pid()")
				Must(t, err)
				pids[pid] = true
				c.Terminate()
			}
		}
		if len(pids) > poolSize {
			t.Errorf("%s: tenants that reset nothing were served by %d server processes, in a pool of %d", at.Name, len(pids), poolSize)
		}

		for tenant := range tenants {
			c := login(at, tenant)
			if tenant < 2*places { // The second half takes the places of tenants that have left.
				direct := login(l.Direct(), tenant)
				answersAlike(t, direct, c, Query("SELECT path(1)"))
				direct.Terminate()
			} else {
				isRefused(t, c, "Z[I]", Query("SELECT path(1)"))
				c.Asks(t, "SELECT 1", "1")
			}
			c.Terminate()
		}
	}
}

func TestConnectionStringsShareThePoolsSize(t *testing.T) {
	t.Parallel()
	l, _ := newResetLab(t, "", 2, functionThatRuns("everything()", "RESET ALL"))
	l.Set("quick_pool_size = 0")
	for _, at := range []Place{l.Transaction(), l.Session()} {
		var clients []*Raw
		for _, zone := range []string{"Asia/Tokyo", "Europe/Rome", "Africa/Cairo"} {
			clients = append(clients, MustLogin(t, at, "TimeZone", zone))
		}
		clients[0].Does(t, "BEGIN", "SELECT everything()")
		clients[1].Does(t, "BEGIN", "SELECT everything()")
		Must(t, clients[2].Send(Query("SELECT split_part(everything(), ' ', 4)")))
		l.Waiting(1)
		clients[0].Terminate()
		clients[2].Hears(t, "the third client", "T D[Africa/Cairo] C[SELECT 1] Z[I]")
		clients[1].Terminate()
		clients[2].Terminate()
	}
}

func TestSessionsWithOneConnectionStringShareConnections(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 2")
	pids := map[string]bool{}
	for i := range 20 {
		c := MustLogin(t, l.Session(), "TimeZone", "Asia/Tokyo", "application_name", "worker "+strconv.Itoa(i))
		pid, err := c.Query("SELECT pg_backend_pid()")
		Must(t, err)
		pids[pid] = true
		c.Terminate()
	}
	if len(pids) > 2 {
		t.Errorf("%d server processes have served a pool of 2", len(pids))
	}
}

func TestResetAfterTheRoleWasRenamed(t *testing.T) {
	t.Parallel()
	const rename = "ALTER ROLE $role RENAME TO $role_old"
	for _, ddl := range []string{rename, rename + "; CREATE ROLE $role ROLE " + AnyUser} {
		l, startup := newResetLab(t, "", 3, functionThatRuns("as_login()", "RESET ROLE"))
		direct, through := MustLogin(t, l.Direct(), startup...), MustLogin(t, l.Transaction(), startup...)
		l.SQL(strings.ReplaceAll(ddl, "$role", l.DB+"_tenant"))
		answersAlike(t, direct, through, Query("SELECT current_user"))
		isRefused(t, through, "Z[I]", Query("SELECT as_login()"))
	}
}

func TestTenantsThatHaveLeftNeedNoPlace(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, _ := newResetLab(t, version, 4, functionThatRuns("path()", "RESET search_path"))
			for _, at := range []Place{l.Transaction(), l.Session()} {
				for tenant := range 7 {
					startup := []string{"search_path", fmt.Sprintf("tenant%d,public", tenant)}
					direct, through := MustLogin(t, l.Direct(), startup...), MustLogin(t, at, startup...)
					for _, sql := range []string{"BEGIN", "SELECT 1", "SELECT path()", "COMMIT"} {
						answersAlike(t, direct, through, Query(sql))
					}
					direct.Terminate()
					through.Terminate()
				}
			}
		})
	}
}

func TestCodeResetsTimeoutsAndDefaultsToTheConnectionString(t *testing.T) {
	t.Parallel()
	const shown = `concat_ws(' ', current_setting('default_transaction_isolation'), current_setting('default_transaction_read_only'),
		current_setting('statement_timeout'), current_setting('work_mem'))`
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, _ := newResetLab(t, version, 3,
				"CREATE FUNCTION everything() RETURNS text LANGUAGE plpgsql AS $$BEGIN RESET ALL; RETURN "+shown+"; END$$",
				"CREATE FUNCTION memory() RETURNS text LANGUAGE plpgsql AS $$BEGIN SET LOCAL work_mem TO DEFAULT; RETURN "+shown+"; END$$")
			for _, at := range []Place{l.Transaction(), l.Session()} {
				for _, options := range []string{
					"-c default_transaction_isolation=serializable -c default_transaction_read_only=true -c default_transaction_deferrable=on",
					"-c statement_timeout=77s -c work_mem=7MB",
					"",
				} {
					direct, through := MustLogin(t, l.Direct(), "options", options), MustLogin(t, at, "options", options)
					for _, sql := range []string{"SELECT 1", "SELECT memory()", "SELECT everything()", "SHOW transaction_isolation", "SELECT " + shown} {
						answersAlike(t, direct, through, Query(sql))
					}
					through.Terminate()
				}
			}
		})
	}
}
