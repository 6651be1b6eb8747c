package sessions

import (
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// newTriggerLab has a login trigger with that body, a pool of one, and the function harmless, behind which settings are reset.
func newTriggerLab(t *testing.T, body string, definer bool) *Lab {
	pgcluster.Need(t, "18")
	l := NewLab(t, "18", "default_pool_size = 1")
	weak := l.DB + "_weak"
	l.SQL("CREATE ROLE "+weak+" ROLE "+AnyUser, "CREATE FUNCTION harmless() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'",
		"CREATE FUNCTION at_login() RETURNS event_trigger LANGUAGE plpgsql "+map[bool]string{true: "SECURITY DEFINER"}[definer]+
			" AS $$BEGIN IF session_user = '"+AnyUser+"' THEN "+strings.ReplaceAll(body, "weak", weak)+"; END IF; END$$",
		"CREATE EVENT TRIGGER at_login ON login EXECUTE FUNCTION at_login()")
	return l
}

// Each client begins with what a login trigger gives on a direct connection, whatever the one before it has done.
func TestLoginTriggers(t *testing.T) {
	t.Parallel()
	const sees = "SELECT concat_ws(' ', current_user, nullif(current_setting('app.tenant', true), ''), current_setting('TimeZone'), current_setting('work_mem')," +
		" current_setting('session_replication_role'), current_setting('search_path'), to_regclass('pg_temp.mine'))"
	for name, c := range map[string]struct {
		body    string
		definer bool
		shared  bool // one server connection serves them all
	}{
		"settings":        {"SET ROLE weak; PERFORM set_config('app.tenant', '7', false); SET TimeZone = 'Asia/Tokyo'; SET work_mem = '5MB'; SET search_path = public, x", false, true},
		"a computed role": {"EXECUTE format('SET ROLE %I', 'weak')", false, true},
		"a computed name": {"SET ROLE weak; PERFORM set_config('app.' || lower('TENANT'), '7', false)", false, false},
		"privileged":      {"SET session_replication_role = replica; SET app.tenant = 7", true, false},
		"a table":         {"CREATE TEMP TABLE mine (); SET app.tenant = 7", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newTriggerLab(t, c.body, c.definer)
			begins := func(at Place, params ...string) string {
				first := MustLogin(t, at, params...)
				defer first.Terminate()
				got, err := first.Query(sees)
				Must(t, err)
				return got
			}
			wishes := []string{"TimeZone", "Europe/Oslo", "options", "-c work_mem=6MB"}
			want, wantWished := begins(l.Direct()), begins(l.Direct(), wishes...)
			for _, at := range []Place{l.Transaction(), l.Session()} {
				pids := map[string]bool{}
				for _, before := range [][]string{
					{"SELECT harmless()"}, {"RESET ROLE", "RESET ALL"}, {"DISCARD ALL"}, {"SET app.tenant = 8", "SET TimeZone = 'UTC'", "SET ROLE NONE"},
					{"BEGIN", "SET app.tenant = 9"}, {"DROP TABLE IF EXISTS mine"},
				} {
					other := MustLogin(t, at)
					pid, err := other.Query("SELECT pg_backend_pid()")
					Must(t, err)
					pids[pid] = true
					other.Does(t, before...)
					other.Terminate()
					Same(t, at.Name+" behind "+before[0], begins(at), want)
				}
				Same(t, at.Name+" with wishes", begins(at, wishes...), wantWished)
				Same(t, at.Name+" behind wishes", begins(at), want)
				Same(t, at.Name+": one connection served all", len(pids) == 1, c.shared)
			}
		})
	}
}

// A client keeps what the trigger gave while another resets, and its own RESET does what it does on a server.
func TestLoginTriggersBesideOthers(t *testing.T) {
	t.Parallel()
	l := newTriggerLab(t, "SET ROLE weak; SET app.tenant = 7", false)
	const sees = "SELECT current_user || current_setting('app.tenant')"
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	b.Does(t, "RESET ROLE", "RESET ALL")
	for range 2 {
		a.Does(t, "SELECT harmless()")
		b.Asks(t, sees, AnyUser)
		b.Does(t, "SELECT harmless()")
		a.Asks(t, sees, l.DB+"_weak7")
	}
}

// connect_query runs behind the trigger, and takes nothing away that it does not name.
func TestLoginTriggersAndConnectQuery(t *testing.T) {
	t.Parallel()
	l := newTriggerLab(t, "SET ROLE weak; SET work_mem = '5MB'; SET app.tenant = 7", false)
	l.Pooler = StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: []string{"default_pool_size = 1"},
		Sections: "[databases.transaction]\nconnect_query = \"SET work_mem = '6MB'\""})
	for range 2 {
		c := MustLogin(t, l.Transaction())
		c.Asks(t, "SELECT concat(current_user, current_setting('work_mem'), current_setting('app.tenant'), harmless())", l.DB+"_weak6MB71")
	}
}
