package sqltext

import "testing"

func TestSettingsTestedAndCreated(t *testing.T) {
	for _, c := range []struct{ sql, tested, created string }{
		{"SELECT current_setting('a.b', true)", "a.b ", ""},
		{"SHOW a.b", "a.b ", ""},
		{"SELECT coalesce(current_setting('a.b', true), 'system')", "a.b ", ""},
		{"SELECT coalesce(current_setting('a.b', true), '', 'x')", "a.b ", ""},
		{"SELECT coalesce(x, current_setting('a.b', true), '')", "a.b ", ""},
		{"SELECT concat(current_setting('a.b', true) IS NULL)", "a.b ", ""},
		{"SELECT coalesce(NULLIF( pg_catalog.current_setting($1, true), ''::text), 'system')", "", ""},
		{"SELECT coalesce(current_setting('a.b', true)::text, '')", "", ""},
		{"SELECT concat(lower(x), current_setting('a.b', true))", "", ""},
		{"DO 'BEGIN PERFORM nullif(current_setting(''a.b'', true), ''''); SET LOCAL c.d = 1; END'", "", "c.d "},
		{"SET LOCAL A.b = 1", "", "a.b "},
		{"RESET a.b", "", "a.b "},
		{"SELECT set_config($1, $2, true), set_config('a.b', $3, true)", "", "$1 a.b "},
		{"SET LOCAL work_mem = '1MB'", "", ""},
	} {
		var got SessionReport
		if report := Analyze([]byte(c.sql), nil).Session; report != nil {
			got = *report
		}
		if got.SettingsTested != c.tested || got.SettingsCreated != c.created {
			t.Errorf("%s: tests %q and creates %q, want %q and %q", c.sql, got.SettingsTested, got.SettingsCreated, c.tested, c.created)
		}
	}
}
