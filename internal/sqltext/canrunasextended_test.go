package sqltext

import "testing"

func TestFitsParse(t *testing.T) {
	for body, want := range map[string]bool{
		"delete from t\x00":                  true,
		";delete from t;; -- $1\x00":         true,
		"select f('$1;', $a$;$a$)\x00":       true,
		"select f($1)\x00":                   false,
		"delete from t; delete from u\x00":   false,
		"select '\\'; delete from t --'\x00": false,
		"delete from t":                      false,
		"delete from t\x00\x00":              false,
	} {
		if got := IsOneStatementWithoutParams([]byte(body)); got != want {
			t.Errorf("%q: %t", body, got)
		}
	}
}

func TestStreamsRows(t *testing.T) {
	for text, want := range map[string]bool{
		"(select f())": true,
		"with w as (select from t for update) table w":      true,
		"with w as (delete from t returning a) table w":     false,
		"with w as (select) update t set a = 1 returning a": false,
		"insert into t select 1 returning a":                false,
		"execute p":                                         false,
	} {
		if got := DescribesRowsBeforeRunning([]byte(text)); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}
