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
			var search SetSearch
			for _, c := range []byte(sql + "\x00") {
				search.Add([]byte{c})
			}
			if search.Found != want {
				t.Errorf("%q: found %t", sql, search.Found)
			}
		}
	}
}

func TestSetSearchFindsCustomSettings(t *testing.T) {
	const sql = `SELECT pg_catalog.set_config('App.A', 'x.y', false), set_config ( /* c */ 'work_mem', '1.5MB', false), set_config(n, 'v.w', true),
		'set_config(''in.string'')'; SELECT SET_CONFIG('app.b', '', false)`
	var search SetSearch
	for _, c := range []byte(sql) {
		search.Add([]byte{c})
	}
	if want := []string{"app.a", "app.b"}; !slices.Equal(search.Custom, want) {
		t.Errorf("found %q, want %q", search.Custom, want)
	}
}
