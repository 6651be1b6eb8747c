package sqltext

import "testing"

func TestReadCourse(t *testing.T) {
	readOnly := Beginning{ReadOnly: true}
	for text, want := range map[string]Course{
		"SELECT 'commit; x'":                          {},
		"ROLLBACK TO a; SELECT 1":                     {},
		"SELECT pg_catalog.pg_export_snapshot()":      {Shares: true},
		"set transaction snapshot '1'":                {Shares: true},
		"SELECT snapshot FROM t":                      {},
		"SELECT 1; BEGIN READ ONLY":                   {},
		";BEGIN READ ONLY; SELECT 1":                  {Begins: true, Beginning: readOnly},
		"BEGIN READ ONLY; SELECT 1; END;;":            {Begins: true, Beginning: readOnly, Ends: true},
		"BEGIN READ ONLY; COMMIT; SELECT 1":           {Begins: true, Beginning: readOnly, Ends: true, Outlives: true},
		"/* fencepost: primary */ BEGIN READ ONLY":    {Begins: true, Beginning: readOnly, Primary: true},
		"SELECT 1 -- FENCEPOST: primary":              {Primary: true},
		"SELECT '/* fencepost: primary */'":           {},
		"COMMIT AND NO CHAIN -- and so on":            {Ends: true},
		"ROLLBACK AND CHAIN":                          {Ends: true, Outlives: true},
		"PREPARE TRANSACTION 'x'":                     {Ends: true, Outlives: true},
		"SELECT PG_Advisory_Xact_Lock_Shared(1)":      {Locks: true},
		`SELECT pg_catalog."pg_try_advisory_lock"(1)`: {Locks: true},
		"SELECT pg_advisory_unlock_all()":             {},
		`SELECT 'a\b; c'`:                             {},
		`SELECT 'a\', '; COMMIT; SELECT 1 --'`:        {Outlives: true}, // without standard_conforming_strings
	} {
		facts := Read([]byte(text), nil)
		if got := ReadCourse([]byte(text), facts); got != want {
			t.Errorf("%s: %+v", text, got)
		}
	}
}

func TestMayRunQuery(t *testing.T) {
	for text, want := range map[string]bool{
		"SET LOCAL a.b = 1; LOCK t":   false,
		"WAIT FOR LSN '0/1'":          false,
		"WAIT FOR LSN '0/1'; TABLE t": true,
		"REPACK t":                    true,
	} {
		if got := MayRunQuery([]byte(text)); got != want {
			t.Errorf("%s: %t", text, got)
		}
	}
}
