package hardened

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// object is a relation of pg_catalog, or all its functions of one name.
type object struct {
	Name string
	// Target is what stands between GRANT and TO.
	Target string
}

// objectsQuery finds the objects among some words. It leaves out general-purpose functions: the immutable ones, and those in its list.
const objectsQuery = `SELECT relname::text, 'SELECT ON ' || relname FROM pg_class
  WHERE relnamespace = 11 AND relname = ANY ($1) AND has_table_privilege('public', oid, 'SELECT')
UNION ALL SELECT proname::text, 'EXECUTE ON FUNCTION ' || string_agg(oid::regprocedure::text, ', ') FROM pg_proc
  WHERE pronamespace = 11 AND proname || '(' = ANY ($1) AND proname NOT IN ('concat', 'concat_ws', 'convert', 'convert_to', 'getdatabaseencoding')
  GROUP BY proname HAVING proname ~ '^(pg|txid)_' OR bool_and(provolatile <> 'i')
ORDER BY 1`

// usedBy returns the objects that the servers' logs show in the statements of a user.
func (s *site) usedBy(user string) []object {
	words := map[string]bool{}
	word := regexp.MustCompile(`\w+\(?`)
	for entry := range strings.Lines(strings.ReplaceAll(s.serverLogs(), "\n\t", " ")) {
		if strings.Contains(entry, "] "+user+"@") {
			for _, w := range word.FindAllString(entry, -1) {
				words[w] = true
			}
		}
	}
	conn := s.Admin()
	defer conn.Close(s.T.Context())
	rows, err := conn.Query(s.T.Context(), objectsQuery, slices.Collect(maps.Keys(words)))
	Must(s.T, err)
	objects, err := pgx.CollectRows(rows, pgx.RowToStructByPos[object])
	Must(s.T, err)
	return objects
}

// manualNeeds reports whether the manual says that a role, such as "monitor" or "both", needs a function.
func manualNeeds(t *testing.T, who string, o object) bool {
	page, err := os.ReadFile("../../docs/privileges.md")
	Must(t, err)
	return regexp.MustCompile(`(?m)^\| ` + who + ` \|[^|]*` + "`" + o.Name + "`").Match(page)
}

// in returns the site for a subtest.
func (s *site) in(t *testing.T) *site {
	lab, group := *s.Lab, *s.Group
	lab.T = t
	group.Lab = &lab
	return &site{Group: &group, relay: s.relay}
}

func (s *site) revoke(database string, o object) (restore func()) {
	Must(s.T, s.Node.ExecIn(s.T.Context(), database, "REVOKE "+o.Target+" FROM PUBLIC"))
	return func() { Must(s.T, s.Node.ExecIn(s.T.Context(), database, "GRANT "+o.Target+" TO PUBLIC")) }
}

// Whatever Fencepost's SQL uses can be revoked, unless the manual lists it. For those, Fencepost names the GRANT.
func TestRevokedInTurn(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "18") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, version)
			s.start()
			s.tour()
			views := object{"views", "SELECT ON pg_stat_wal_receiver, pg_stat_replication, pg_stat_activity, pg_settings, pg_locks"}
			ofApplication, ofMonitor := append(s.usedBy(AnyUser), views), append(s.usedBy(monitorUser), views)
			if len(ofApplication) < 50 || len(ofMonitor) < 20 {
				t.Fatalf("the logs show too little: %v, %v", ofApplication, ofMonitor)
			}
			s.setDefault("log_statement = 'none'")
			s.Set(`catalog_interval = "100ms"`) // Each turn must also meet the catalog's reader and the checks of logins.
			for _, o := range ofApplication {
				t.Run("application/"+o.Name, func(t *testing.T) { revokeFromApplication(t, s.in(t), o) })
			}
			for _, o := range ofMonitor {
				t.Run("monitor/"+o.Name, func(t *testing.T) { revokeFromMonitor(t, s.in(t), o) })
			}
		})
	}
}

func grantOf(o object) string { return "GRANT EXECUTE ON FUNCTION " + o.Name }

func revokeFromApplication(t *testing.T, s *site, o object) {
	s.Command("RECONNECT")
	var early *Raw
	Await(t, "the last turn's refusal is forgotten", func() bool {
		early, _ = s.Mode("fenced").Login()
		return early != nil
	})
	defer early.Terminate()
	early.Does(t, "SET app.early = 'kept'")
	restore := s.revoke(s.DB, o)
	defer restore()
	switch {
	case manualNeeds(t, "both", o):
		refusal, _ := Refused(early, "SELECT 1")
		Mentions(t, "the error", string(refusal), grantOf(o))
	case manualNeeds(t, "application", o):
		s.namesGrantForState(o)
	case o.Name == "has_function_privilege": // It guards the other calls of a receipt, so the manual asks for a RECONNECT.
		s.Command("RECONNECT")
		s.work()
	default:
		s.work()
		s.Command("RECONNECT")
		s.work()
		early.Asks(t, "SHOW app.early", "kept")
	}
}

// namesGrantForState needs a process of its own, because the warning comes only once a minute.
func (s *site) namesGrantForState(o object) {
	t := s.T
	s.Pooler = StartPooler(t, s.Settings)
	c, other := MustLogin(t, s.Transaction()), MustLogin(t, s.Transaction())
	c.Does(t, "SET ROLE weak; DO $$BEGIN EXECUTE 'SELECT' || ' 1'; END$$")
	other.Asks(t, "SELECT current_user", AnyUser)
	Await(t, "the GRANT is named", func() bool {
		other.Does(t, "SELECT 1")
		refusal, _ := Refused(c, "SELECT 1")
		return strings.Contains(string(refusal)+s.Pooler.Log(), grantOf(o))
	})
}

func revokeFromMonitor(t *testing.T, s *site, o object) {
	s.Pooler = StartPooler(t, s.Settings)
	s.Elects(s.Node, "healthy")
	restore := s.revoke(monitorDatabase, o)
	defer restore()
	if manualNeeds(t, "(both|monitor)", o) {
		s.Checkup(false, grantOf(o))
		restoreForApplication := s.revoke(s.DB, o) // Otherwise the monitor borrows the application's login.
		defer restoreForApplication()
		s.Settings.Lines = append(slices.Clone(s.Settings.Lines), `query_wait_timeout = "100ms"`)
		s.Pooler = StartPooler(t, s.Settings)
		Await(t, "a client's error names the GRANT", func() bool { return strings.Contains(s.loginError(), grantOf(o)) })
		return
	}
	for _, n := range s.Nodes {
		s.Seen(n)
	}
	s.work()

	s.Pooler = StartPooler(t, s.Settings)
	s.Elects(s.Node, "healthy")
	s.Notes(s.Nodes[1].Addr(), "role=standby")
}

// loginError returns all fields of the error that refuses a login.
func (s *site) loginError() string {
	c := MustDial(s.T, s.Pooler.Addr)
	Must(s.T, c.Write(StartupPacket(Version30, "user", AnyUser, "database", "transaction")))
	for {
		m, err := c.Next()
		Must(s.T, err)
		if m.Type == wire.MsgErrorResponse {
			return string(m.Body)
		}
	}
}

// work is what applications do. It calls no function of pg_catalog.
func (s *site) work() {
	t := s.T
	c := MustLogin(t, s.Mode("fenced"), "application_name", "worker", "options", "-c lock_timeout=1h")
	defer c.Terminate()
	other := MustLogin(t, s.Mode("fenced"))
	defer other.Terminate()

	c.Does(t, "SET ROLE weak", "SET geqo_effort = 3", "SELECT run('SET app.tenant = 7')", "BEGIN", "INSERT INTO notes VALUES (1)", "COMMIT")
	other.Asks(t, "SELECT current_user", AnyUser)
	other.Asks(t, "SHOW geqo_effort", "5")
	if tenant, _ := other.Query("SHOW app.tenant"); tenant != "" { // It fails where the setting has never existed.
		t.Errorf("another client sees the tenant %s", tenant)
	}
	c.Asks(t, "SELECT current_user", "weak")
	c.Asks(t, "SHOW geqo_effort", "3")
	c.Does(t, "RESET ALL")
	c.Asks(t, "SHOW geqo_effort", "5")
	c.Asks(t, "SHOW lock_timeout", "1h")
	c.Asks(t, "SHOW work_mem", "7MB")
	Await(t, "no client is pinned", func() bool { return s.ServersInState("active") == 0 })

	c.Does(t, "CREATE TEMP TABLE one AS SELECT 0 AS n")
	written, err := other.Query("UPDATE one SET n = n + 1 RETURNING n")
	Must(t, err)
	c.Asks(t, "SELECT n FROM one", "0")
	reader := MustLogin(t, s.Mode("fresh"))
	defer reader.Terminate()
	reader.Asks(t, "SELECT n FROM one", written)
}
