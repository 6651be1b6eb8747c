package cancel

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// All clients have the same name, and all pools log in as a superuser. A client whose session has given up those rights must not use them.
func TestSignalsOfALoweredSuperuser(t *testing.T) {
	t.Parallel()
	for _, tracked := range []string{"IntervalStyle", "session_authorization"} {
		t.Run(tracked, func(t *testing.T) {
			l := NewLab(t, "18", fmt.Sprintf("track_extra_parameters = [%q]", tracked))
			l.SQL("CREATE FUNCTION lower_rights() RETURNS text LANGUAGE sql AS $$SELECT set_config('session_authorization', '" + AnyUser + "', false)$$")
			databases := 0
			forced := func(mode, connectQuery string) Place {
				databases++
				name := fmt.Sprint("forced", databases)
				const section = "\n[databases.%s]\nshard = 'main'\ndbname = %q\nuser = 'postgres'\npool_mode = %q\npool_size = 1\nconnect_query = %q\n"
				l.Pooler.Edit(t, func(s string) string { return s + fmt.Sprintf(section, name, l.DB, mode, connectQuery) })
				l.Console().Does(t, "RELOAD")
				return l.Mode(name)
			}
			powerful := forced("transaction", "SET work_mem = '5MB'")
			target := MustLogin(t, powerful)
			isDenied := func(c *Raw) {
				t.Helper()
				c.Says(t, signalDenied, Query(cancelOf(target)))
				c.Asks(t, "SELECT current_user", AnyUser)
				c.Says(t, signalDenied, Query(terminateOf(target)))
				c.Does(t, "BEGIN", "SELECT 1")
				c.Says(t, "E[42501] Z[E]", Query(terminateOf(target)))
				c.Does(t, "ROLLBACK")
				c.Terminate()
			}
			for _, lower := range []string{"SET SESSION AUTHORIZATION " + AnyUser, "SELECT lower_rights()", "SET ROLE " + AnyUser} {
				isDenied(MustLogin(t, forced("transaction", lower)))
				session := forced("session", lower)
				isDenied(MustLogin(t, session))
				isDenied(MustLogin(t, session)) // The reset between two clients must not bring the login's rights back.
				c := MustLogin(t, powerful)
				c.Does(t, lower)
				isDenied(c)

				reloaded := forced("transaction", "SELECT 'before'")
				MustLogin(t, reloaded).Does(t, "SELECT 1")
				l.Pooler.Edit(t, func(s string) string { return strings.Replace(s, "SELECT 'before'", lower, 1) })
				l.Console().Does(t, "RELOAD")
				isDenied(MustLogin(t, reloaded))
			}
			MustLogin(t, powerful).Says(t, signalDone, Query(terminateOf(target)))
		})
	}
}
