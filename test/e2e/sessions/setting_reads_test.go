package sessions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// newOpaqueLab has the function hide(k, v), which sets app.k in dynamic SQL. No text shows the whole name.
func newOpaqueLab(t *testing.T, version string, lines ...string) *Lab {
	l := NewLab(t, version, append(lines, "default_pool_size = 1", `catalog_interval = "1h"`)...)
	l.SQL("CREATE TABLE commands AS SELECT 'SET app.%s = %L' AS command", "GRANT SELECT ON commands TO PUBLIC",
		"CREATE FUNCTION hide(k text, v text) RETURNS void LANGUAGE plpgsql AS 'BEGIN EXECUTE format((TABLE commands), k, v); END'")
	return l
}

// readers are code in the database that reads the setting app.NAME, each with a query that returns the setting's value.
var readers = []struct {
	name, ddl, query string
	isSampled        bool // the name is known before the catalog has been read
}{
	{"function", "CREATE FUNCTION NAME() RETURNS text LANGUAGE sql AS 'SELECT current_setting(''app.NAME'', true)'", "SELECT NAME()", true},
	{"policy", "CREATE TABLE NAME AS SELECT '7' AS v; ALTER TABLE NAME ENABLE ROW LEVEL SECURITY;" +
		"CREATE POLICY p ON NAME USING (v = current_setting('App.NAME', true))", "SELECT max(v) FROM NAME", true},
	{"view", "CREATE VIEW NAME AS SELECT current_setting('app.NAME'::varchar)", "TABLE NAME", true},
	{"default", "CREATE TABLE NAME (v text DEFAULT current_setting('app.NAME', true))", "INSERT INTO NAME DEFAULT VALUES RETURNING v", true},
	{"show", "CREATE FUNCTION NAME(OUT v text) LANGUAGE plpgsql AS 'BEGIN SHOW app.NAME INTO v; END'", "SELECT NAME()", false},
	{"wrapper", "CREATE FUNCTION get(k text) RETURNS text LANGUAGE sql AS 'SELECT current_setting(k, true)';" +
		"CREATE VIEW NAME AS SELECT get('app.NAME')", "TABLE NAME", false},
}

func TestOpaqueCodeSetsWhatCodeReads(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "15", "18", "19") {
		for _, hasCatalog := range []bool{true, false} {
			t.Run(fmt.Sprint(version, "/catalog=", hasCatalog), func(t *testing.T) {
				t.Parallel()
				var lines []string
				if !hasCatalog {
					lines = append(lines, neverKnown)
				}
				l := newOpaqueLab(t, version, lines...)
				named := func(text, name string) string { return strings.ReplaceAll(text, "NAME", "in_"+name) }
				for _, r := range readers {
					l.SQL(named(r.ddl, r.name))
				}
				l.SQL("GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC")
				if hasCatalog {
					l.KnowsCatalog(MustLogin(t, l.Transaction()))
				}
				for _, at := range []Place{l.Direct(), l.Transaction()} {
					owner, other := MustLogin(t, at), MustLogin(t, at)
					for _, r := range readers {
						if !hasCatalog && !r.isSampled {
							continue
						}
						owner.Does(t, named("SELECT hide('NAME', '7')", r.name))
						other.Asks(t, named("SELECT concat(current_setting('app.' || 'NAME', true), '.')", r.name), ".")
						owner.Asks(t, named(r.query, r.name), "7")
					}
				}
			})
		}
	}
}

func TestOpaqueCodeSetsWhatClientsRead(t *testing.T) {
	t.Parallel()
	reads := map[string][]pgproto3.FrontendMessage{
		"a": {Query("SELECT current_setting('app.a')")},
		"b": {Query(`SHOW "App".b`)},
		"c": {Parse("", "SELECT pg_catalog.current_setting($$app.c$$, true)"), Bind("", ""), Execute("", 0), Sync},
		"d": {Parse("", "SELECT current_setting($1)"), &pgproto3.Bind{Parameters: [][]byte{[]byte("app.d")}}, Execute("", 0), Sync},
	}
	for _, version := range Versions(t, "12", "15", "18", "19") {
		l := newOpaqueLab(t, version)
		l.KnowsCatalog(MustLogin(t, l.Transaction()))
		for _, at := range []Place{l.Direct(), l.Transaction()} {
			first, second := MustLogin(t, at), MustLogin(t, at)
			for name, read := range reads {
				finds := func(c *Raw, want string) {
					t.Helper()
					if got, err := c.Exchange(1, read...); err != nil || !strings.Contains(got, "D["+want+"]") {
						t.Errorf("%s, %s, app.%s: %s, %v; want %s", version, at.Name, name, got, err, want)
					}
				}
				// The name is first read after the code has run, on the connection that still has the value.
				first.Does(t, "SELECT hide('"+name+"', '1')")
				finds(first, "1")
				second.Does(t, "SELECT hide('"+name+"', '2')")
				finds(first, "1")
				finds(second, "2")
			}
		}
	}
}

// A name that code reads may be that of a privileged setting. The check of a session cannot try it, but must still find the others.
func TestPrivilegedSettingAmongThoseRead(t *testing.T) {
	t.Parallel()
	l := newOpaqueLab(t, "")
	l.SQL("ALTER DATABASE "+l.DB+" SET session_preload_libraries = auto_explain",
		"CREATE VIEW v AS SELECT current_setting('app.tenant', true) AS tenant, current_setting('auto_explain.log_analyze')",
		"GRANT SELECT ON v TO PUBLIC")
	owner, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(owner)
	l.SQL("REVOKE EXECUTE ON FUNCTION pg_show_all_settings FROM PUBLIC") // The check then cannot tell the extension's settings from others.
	owner.Does(t, "SELECT hide('tenant', '7')")
	Same(t, "pinned", isPinned(l, owner, "unknown"), false)
	other.Asks(t, ShowTenant, ".")
	owner.Asks(t, "TABLE v", "7")
}
