package sqltext

import (
	"slices"
	"testing"
)

func TestSetSearch(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {"SET a = 1", "SELECT 1;set\na.b TO 2", `SET "a.b" = local`, "SET local.a = 1", "LOAD 'x'", "SET LOCAL a = 1; SET SESSION b = 1",
			"DO $x$ $$ $x $x$; SET a = 1", "SELECT $1, a$b$; SET a = 1", "/* /* ' */ */ SET a = 1", "-- '\nSET /**/ a = 1", `SELECT "'", 'a''b'; SET a = 1`,
			`SELECT E'\''; SET a = 1`, `SELECT e'\\'; SET a = 1`, "SELECT E'\x95\\'; SET a = 1", `SELECT E'a', '\'; SET a = 1`,
			"SELECT $$$$; SET a = 1", "SELECT 1 /*/ ' */; SET a = 1"},
		false: {"SET LOCAL a = 1; DO $$BEGIN NULL; SET a = 1; END$$; set /* x */ local b = 1", "UPDATE t\nSET a = 1", "SELECT '; SET a = 1'",
			"BEGIN; SET TRANSACTION READ ONLY; SET CONSTRAINTS ALL DEFERRED", "SELECT 1 -- ; SET a = 1", "/* /* */ ; SET a = 1 */", "settle",
			"SELECT 1\x00; SET a = 1", `SELECT E'it\'s; SET a = 1', E'\\', E'a''b\'; SET a = 1'`},
	} {
		for _, sql := range texts {
			var search StreamingSetScanner
			for _, c := range []byte(sql + "\x00") {
				search.Feed([]byte{c})
			}
			if search.FoundSetOrLoad != want {
				t.Errorf("%q: found %t", sql, search.FoundSetOrLoad)
			}
		}
	}
}

func TestSetSearchFindsCustomSettings(t *testing.T) {
	const sql = `SELECT pg_catalog.set_config('App.A', 'x.y', false), set_config ( /* c */ 'work_mem', '1.5MB', false), set_config(n, 'v.w', true),
		'set_config(''in.string'')'; SELECT SET_CONFIG('app.b', '', false)`
	var search StreamingSetScanner
	for _, c := range []byte(sql) {
		search.Feed([]byte{c})
	}
	if want := []string{"app.a", "app.b"}; !slices.Equal(search.CustomSettings, want) {
		t.Errorf("found %q, want %q", search.CustomSettings, want)
	}
}

// Without the name, a role of none would be taken for a reset, and the client would get the role of its startup packet back.
func TestSetSearchFindsTheRole(t *testing.T) {
	var search StreamingSetScanner
	search.Feed([]byte("SELECT set_config('ROLE', 'none', false)"))
	if !slices.Equal(search.CustomSettings, []string{"role"}) {
		t.Errorf("found %q", search.CustomSettings)
	}
}

// The server may or may not end a string at a quote that follows a backslash. Later calls of set_config are found in both cases.
func TestSetSearchFindsCustomSettingsAfterBackslash(t *testing.T) {
	const calls = `, pg_catalog.SET_CONFIG ('App.A', 'x.y', false), set_config(n, 'v.w', true), 'set_config(', set_config('app.b', '', false)`
	for _, start := range []string{`SELECT 'C:\'`, `SELECT 'it\'s'`, "SELECT E'\x95\\'"} {
		var search StreamingSetScanner
		for _, c := range []byte(start + calls + "\x00 set_config('after.end', '', false)") {
			search.Feed([]byte{c})
		}
		if want := []string{"app.a", "app.b"}; !slices.Equal(search.CustomSettings, want) || !search.FoundSetOrLoad {
			t.Errorf("%s: found %q, want %q; FoundSetOrLoad is %t", start, search.CustomSettings, want, search.FoundSetOrLoad)
		}
	}
}

func scanByteByByte(sql string) (search StreamingSetScanner) {
	for _, c := range []byte(sql + "\x00") {
		search.Feed([]byte{c})
	}
	return search
}

func TestSetSearchFindsResets(t *testing.T) {
	for sql, want := range map[string][]string{
		"SET a = 1; RESET ALL; reset App.B; SET LOCAL TIME ZONE DEFAULT":                             {"all", "app.b", "timezone"},
		"SELECT set_config('a', NULL, true), set_config('b', 'null', true)":                          {"a"},
		"DO $x$BEGIN RESET a; IF b THEN SET c TO DEFAULT; END IF; END$x$; RESET d":                   {"a", "c", "d"},
		"DO LANGUAGE plpgsql 'BEGIN PERFORM ''; RESET a;'', set_config(''b'', NULL, false); END'":    {"b"},
		`SELECT 'C:\', '; reset all counters'; RESET a`:                                              {"a"},
		"UPDATE t SET role = DEFAULT; ALTER ROLE r RESET ALL; SELECT '; RESET a;', $$; RESET b;$$":   nil,
		"CREATE FUNCTION f() AS $$BEGIN RESET a; END$$; DO $$BEGIN UPDATE t SET b = DEFAULT; END$$;": nil,
	} {
		if got := scanByteByByte(sql).ResetNames; !slices.Equal(got, want) {
			t.Errorf("%s: found %q, want %q", sql, got, want)
		}
	}
}

func TestSetSearchFindsUnlistedNames(t *testing.T) {
	for sql, want := range map[string]bool{
		"SELECT set_config('app.' || 'a', '1', false)":                                      true,
		"DO $$BEGIN SET app.a = 1; END$$":                                                   true,
		"DO 'BEGIN EXECUTE sql; END'":                                                       true,
		"DO $$BEGIN FOR r IN EXECUTE sql LOOP END LOOP; END$$":                              true,
		"DO $$BEGIN GRANT EXECUTE ON FUNCTION f TO r; END$$":                                false,
		"DO $$BEGIN CREATE TRIGGER x BEFORE INSERT ON t EXECUTE FUNCTION f(); END$$":        false,
		"SELECT set_config($1, $2, true), set_config('app.a', b, false)":                    false,
		"DO $$BEGIN UPDATE t SET a = 1; PERFORM set_config('app.a', '1', false); END$$":     false,
		"INSERT INTO t VALUES ('set_config(a, b, false)') ON CONFLICT DO UPDATE SET a = ''": false,
	} {
		if got := scanByteByByte(sql).MaySetUnlistedName; got != want {
			t.Errorf("%s: got %t", sql, got)
		}
	}
}
