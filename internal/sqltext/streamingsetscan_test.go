package sqltext

import (
	"slices"
	"testing"
)

func TestSetSearch(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {"SET a = 1", "SELECT 1;set\na.b TO 2", `SET "a.b" = local`, "SET local.a = 1", "LOAD 'x'", "SET LOCAL a = 1; SET SESSION b = 1",
			"DO $x$ $$ $x $x$; SET a = 1", "SELECT $1, a$b$; SET a = 1", "/* /* ' */ */ SET a = 1", "-- '\nSET /**/ a = 1", `SELECT "'", 'a''b'; SET a = 1`,
			`SELECT E'\''; SET a = 1`, "SELECT $$$$; SET a = 1", "SELECT 1 /*/ ' */; SET a = 1"},
		false: {"SET LOCAL a = 1; DO $$BEGIN NULL; SET a = 1; END$$; set /* x */ local b = 1", "UPDATE t\nSET a = 1", "SELECT '; SET a = 1'",
			"BEGIN; SET TRANSACTION READ ONLY; SET CONSTRAINTS ALL DEFERRED", "SELECT 1 -- ; SET a = 1", "/* /* */ ; SET a = 1 */", "settle",
			"SELECT 1\x00; SET a = 1"},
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
	for _, start := range []string{`SELECT 'C:\'`, `SELECT E'it\'s'`, `SELECT E'\\'`} {
		var search StreamingSetScanner
		for _, c := range []byte(start + calls + "\x00 set_config('after.end', '', false)") {
			search.Feed([]byte{c})
		}
		if want := []string{"app.a", "app.b"}; !slices.Equal(search.CustomSettings, want) || !search.FoundSetOrLoad {
			t.Errorf("%s: found %q, want %q; FoundSetOrLoad is %t", start, search.CustomSettings, want, search.FoundSetOrLoad)
		}
	}
}
