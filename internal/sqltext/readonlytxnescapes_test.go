package sqltext

import "testing"

func TestReadCourse(t *testing.T) {
	readOnly := BeginOptions{ReadOnly: true}
	for text, want := range map[string]ReadOnlyTxnFacts{
		"SELECT 'commit; x'":                          {},
		"ROLLBACK TO a; SELECT 1":                     {},
		"SELECT pg_catalog.pg_export_snapshot()":      {SharesSnapshot: true},
		"set transaction snapshot '1'":                {SharesSnapshot: true},
		"SELECT snapshot FROM t":                      {},
		"SELECT 1; BEGIN READ ONLY":                   {},
		";BEGIN READ ONLY; SELECT 1":                  {StartsWithBegin: true, BeginOptions: readOnly},
		"BEGIN READ ONLY; SELECT 1; END;;":            {StartsWithBegin: true, BeginOptions: readOnly, EndsTxn: true},
		"BEGIN READ ONLY; COMMIT; SELECT 1":           {StartsWithBegin: true, BeginOptions: readOnly, EndsTxn: true, ContinuesAfterTxn: true},
		"/* fencepost: primary */ BEGIN READ ONLY":    {StartsWithBegin: true, BeginOptions: readOnly, WantsPrimary: true},
		"SELECT 1 -- FENCEPOST: primary":              {WantsPrimary: true},
		"SELECT '/* fencepost: primary */'":           {},
		"COMMIT AND NO CHAIN -- and so on":            {EndsTxn: true},
		"ROLLBACK AND CHAIN":                          {EndsTxn: true, ContinuesAfterTxn: true},
		"PREPARE TRANSACTION 'x'":                     {EndsTxn: true, ContinuesAfterTxn: true},
		"SELECT PG_Advisory_Xact_Lock_Shared(1)":      {TakesAdvisoryLock: true},
		`SELECT pg_catalog."pg_try_advisory_lock"(1)`: {TakesAdvisoryLock: true},
		"SELECT pg_advisory_unlock_all()":             {},
		`SELECT 'a\b; c'`:                             {},
		`SELECT 'a\', '; COMMIT; SELECT 1 --'`:        {ContinuesAfterTxn: true}, // without standard_conforming_strings
	} {
		facts := Analyze([]byte(text), nil)
		if got := AnalyzeReadOnlyTxn([]byte(text), facts); got != want {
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
		if got := MayEvaluateExpression([]byte(text)); got != want {
			t.Errorf("%s: %t", text, got)
		}
	}
}
