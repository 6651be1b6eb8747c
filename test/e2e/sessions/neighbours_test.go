package sessions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// The steps of two neighbours: SQL, or messages that a Sync follows, of the client whose turn it is.
type neighbourStep uint8

const (
	otherClient neighbourStep = iota // it is the other client's turn
	clientGoes                       // likewise, and this one vanishes: it has kept the server connection
)

const (
	askTenant = "SELECT coalesce(current_setting('app.tenant', true), '')"
	askUser   = "SELECT current_user"
)

// carried is a change that the other client does not see and the first one finds again; kept is one that pins.
func carried(ask string, change ...any) []any {
	return append(change, otherClient, ask, otherClient, ask)
}
func kept(ask string, change ...any) []any { return append(change, ask, clientGoes, ask) }

// readAs lets both clients prepare one text, the first one under a setting.
func readAs(set, sql string) []any {
	return []any{set, Parse("s", sql), otherClient, Parse("s", sql), RunNamed("s"), otherClient, RunNamed("s")}
}

func numbered(format string, n int) (all string) {
	for i := range n {
		all += fmt.Sprintf(format, i)
	}
	return all
}

func neighbourCases() map[string][]any {
	const noon = "SELECT extract(epoch FROM '2026-01-01 12:00'::timestamptz)"
	comment := func(n int) string { return "/*" + strings.Repeat("x", n) + "*/" }
	long := strings.Repeat("n", 63)
	return map[string][]any{
		"name in a parameter":               carried(askTenant, Run("SELECT set_config($2, $1, false)", "a", "app.tenant")),
		"computed name":                     kept(askTenant, "SELECT set_config('app.' || 'tenant', 'a', false)"),
		"function that computes a name":     kept(askTenant, "SELECT set_any('tenant')"),
		"function in a function":            carried(askTenant, "SELECT enter()"),
		"name that no source shows":         {"DO $$BEGIN EXECUTE 'SE' || 'T app' || '.tenant = a'; END$$", otherClient, askTenant},
		"EXECUTE in a DO":                   carried(askTenant, "DO 'BEGIN EXECUTE ''SET app.tenant = a''; END'"),
		"behind 100 kB of comments":         carried(askTenant, comment(100_000)+"SET app.tenant = a"),
		"behind more than is read":          kept(askTenant, comment(300_000)+"SET app.tenant = a"),
		"long value":                        kept(askTenant, "SELECT set_config('app.tenant', repeat('a', 600000), false)"),
		"many names":                        kept(askTenant, numbered("SET app.n%d = 1;", 300)+"SET app.tenant = a"),
		"UPDATE of pg_settings":             carried("SHOW work_mem", "UPDATE pg_settings SET setting = '5MB' WHERE name = 'work_mem'"),
		"transaction_timeout":               carried("SHOW transaction_timeout", "SET transaction_timeout = '1h'"),
		"role outlives RESET ALL":           carried(askUser, "SET ROLE pg_read_all_stats", "RESET ALL"),
		"RESET ALL that is rolled back":     carried(askTenant, "BEGIN; SET app.tenant = a; SAVEPOINT s; RESET ALL; ROLLBACK TO s; COMMIT"),
		"RESET ALL that is only bound":      carried(askTenant, "SET app.tenant = a", Script(Parse("", "RESET ALL"), Bind("", ""))),
		"SET that is refused":               carried("SHOW log_statement", "SET log_statement = 'all'", "SET shared_buffers = 1"),
		"SET in a failed block":             carried(askTenant, "BEGIN", "SELECT 1/0", "SET app.tenant = a", "COMMIT"),
		"setting of a superuser's function": {"SELECT privileged()", "SHOW log_temp_files", clientGoes, "SHOW log_temp_files"},
		"18: view that sets a reported one": carried("SHOW search_path", "TABLE setting"),
		"unterminated quote":                carried(askTenant, "SET app.tenant = 'a", "SELECT $x$", `SET "app.tenant = a`),
		"invalid encoding":                  carried(askTenant, "SET app.tenant = '\xff'", Parse("s", "SELECT '\xff'")),
		"invalid encoding in a name":        kept(askTenant, "SET app.\xff = 1", "SELECT f\xff()"),
		"another encoding":                  carried(askTenant, "SET client_encoding = LATIN1", "SET app.tenant = '\xe4'"),
		"PREPARE in a DO":                   kept("EXECUTE p", "DO $$BEGIN EXECUTE 'PREPARE p AS SELECT 1'; END$$"),
		"Bind of SQL's PREPARE":             {"PREPARE p AS SELECT 1", DescribeStatement("p"), RunNamed("p"), CloseStatement("p"), otherClient, "EXECUTE p"},
		"text under a DateStyle":            readAs("SET DateStyle = 'ISO, DMY'", "SELECT '01/02/2026'::date"),
		"text under a TimeZone":             readAs("SET TimeZone = 'Asia/Tokyo'", noon),
		"text under an encoding":            readAs("SET client_encoding = LATIN1", "SELECT length('ä')"),
		"text under transform_null_equals":  readAs("SET transform_null_equals = on", "SELECT 1 = NULL"),
		"text under SET LOCAL": {"BEGIN", Script(Run("SET LOCAL TimeZone = 'Asia/Tokyo'"), Parse("s", noon+", 1"), RunNamed("s")), "COMMIT",
			otherClient, Parse("s", noon+", 1"), RunNamed("s")},
		"text with 'now'":                      {Parse("s", "SELECT 'now' = now()"), otherClient, Script(Parse("s", "SELECT 'now' = now()"), RunNamed("s"))},
		"long unnamed statement":               {Parse("", comment(100_000)+"SELECT 1"), otherClient, Run("SELECT 2"), otherClient, RunNamed("")},
		"unnamed statement of a pinned client": {Run("SELECT pg_advisory_lock_shared(1)"), RunNamed("")},
		"table that is rolled back":            {"BEGIN; CREATE TABLE gone ()", Parse("s", "TABLE gone"), "ROLLBACK", otherClient, Parse("s", "TABLE gone")},
		"names are cut":                        {Parse(long+"a", "SELECT 1"), Parse(long+"b", "SELECT 2"), RunNamed(long), CloseStatement(long + "c"), RunNamed(long + "a")},
		"DEALLOCATE by Bind":                   {Parse("s", "SELECT 1"), Run("DEALLOCATE s"), RunNamed("s"), Run("DEALLOCATE s"), Parse("s", "SELECT 2"), RunNamed("s")},
		"DEALLOCATE ALL in a DO":               {Parse("s", "SELECT 1"), otherClient, "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$", otherClient, RunNamed("s")},
	}
}

// Two clients that share one server connection get the answers that they get on connections of their own.
func TestNeighbours(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "14", "18") {
		l := NewLab(t, version, "default_pool_size = 1")
		l.SQL("GRANT pg_read_all_stats TO "+AnyUser,
			"CREATE FUNCTION set_any(x text) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.' || x, 'a', false)$$",
			"CREATE FUNCTION set_tenant() RETURNS text LANGUAGE sql AS $$SELECT set_config('app.tenant', 'a', false)$$",
			"CREATE FUNCTION enter() RETURNS text LANGUAGE sql AS 'SELECT Set_Tenant()'",
			"CREATE FUNCTION privileged() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'SET log_temp_files = 7'",
			"CREATE VIEW setting AS SELECT set_config('search_path', 'a', false)", "GRANT SELECT ON setting TO PUBLIC")
		for name, steps := range neighbourCases() {
			if strings.HasPrefix(name, "18:") && version < "18" {
				continue
			}
			t.Run(version+"/"+name, func(t *testing.T) {
				if want, got := neighbours(t, l.Direct(), steps), neighbours(t, l.Transaction(), steps); got != want {
					t.Error(Difference(want, got))
				}
			})
		}
	}
}

func neighbours(t *testing.T, at Place, steps []any) (transcript string) {
	c, other := MustLogin(t, at), MustLogin(t, at, "application_name", "other")
	for _, step := range steps {
		var msgs []pgproto3.FrontendMessage
		switch step := step.(type) {
		case neighbourStep:
			if c, other = other, c; step == clientGoes {
				other.Socket.Close()
			}
			continue
		case string:
			msgs = Script(Query(step))
		default:
			msgs = Script(step, Sync)
		}
		got, err := c.Exchange(1, msgs...)
		Must(t, err, transcript)
		transcript += got + " " + c.Params["application_name"] + "\n"
	}
	return transcript
}

// The role that ALTER ROLE or ALTER DATABASE gives each login stays that of the clients that set none.
func TestRoleOfTheLogin(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	l.SQL("GRANT pg_stat_scan_tables TO "+AnyUser, "ALTER ROLE "+AnyUser+" IN DATABASE "+l.DB+" SET role = pg_stat_scan_tables")
	for _, change := range []string{"SET ROLE " + AnyUser, "SET ROLE NONE", "DO 'BEGIN END'"} {
		steps := carried(askUser, change)
		Same(t, change, neighbours(t, l.Transaction(), steps), neighbours(t, l.Direct(), steps))
	}
}

// A client that uses the server's name of a shared statement takes it from no other client. Drivers recognise a changed result type by
// the routine in the error, and then parse anew by themselves.
func TestSharedStatements(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1")
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	a.Says(t, "C[CREATE TABLE] Z[I] 1 Z[I]", Query("CREATE TABLE t (a int)"), Parse("s", "TABLE t"), Sync)
	// A lookup by name leaves the shared statements open.
	name, err := a.Query("SELECT name FROM pg_prepared_statements WHERE NOT name = 's' AND statement = 'TABLE t'")
	Must(t, err)
	b.Says(t, "E[26000] Z[I]", Bind("", name), Sync)
	a.Says(t, "2 Z[I]", Bind("", "s"), Sync)
	b.Asks(t, "DEALLOCATE "+name, "")
	a.Says(t, "2 Z[I]", Bind("", "s"), Sync)
	b.Asks(t, "ALTER TABLE t ADD b int", "")
	for range 2 { // the server's error, then Fencepost's
		Must(t, a.Send(Bind("", "s"), Sync))
		m, err := a.Next()
		Check(t, "routine", Field(m.Body, wire.FieldRoutine), err, "RevalidateCachedQuery")
		Must(t, a.Expect("Z[I]"))
	}
}
