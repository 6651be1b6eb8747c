package sqltext

import "testing"

func TestSteady(t *testing.T) {
	for sensitive, texts := range map[bool][]string{
		false: {"SELECT a1 FROM t WHERE b = $1 AND c = 'open' AND d IS NULL LIMIT 10", "INSERT INTO t VALUES (NULL, now(), '') -- '1'"},
		true: {"SELECT '01/02/2026'::date", "SELECT $a$1 day$a$::interval", "SELECT 'Today'::date", "SELECT a = (NULL)", "SELECT NULL = a", "SELECT '{NULL}'::text[]",
			`SELECT 'a\b'`, `SELECT "ä"`, "SELECT 'no end"},
	} {
		for _, sql := range texts {
			if AnalyzePrepared([]byte(sql+"\x00\x00\x01\xff"), nil).Has(SettingIndependent) == sensitive {
				t.Errorf("%s: want %t", sql, !sensitive)
			}
		}
	}
}
