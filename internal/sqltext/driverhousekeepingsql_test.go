package sqltext

import "testing"

func TestOnlyTendsSession(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "-- ping": true, ";": true, "DISCARD ALL": true, "SET a = ';'; RESET ALL;": true,

		"SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *": true,
		"SELECT pg_advisory_unlock_all() FROM t":                 false,
		"RESET ALL; SELECT 1":                                    false,
		"SET a = 1; BEGIN":                                       false,
	} {
		if got := IsSessionUpkeepOnly([]byte(text)); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}
