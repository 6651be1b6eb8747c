package sqltext

import "testing"

func TestOutline(t *testing.T) {
	for text, want := range map[string]string{
		`SELECT "a 1", "it's", t1, 1.5, 0x1F, $2 FROM t WHERE a IN (12,'b"', 'it''s') LIMIT 21`: `SELECT "a 1", "it's", t1, 0.5, 0x1F, $2 FROM t WHERE a IN (0,'', '''') LIMIT 0`,

		`SELECT 1, "current_setting" ( E'a.b'), 2`: `SELECT 0, "current_setting" ( E'a.b'), 2`,
		`SELECT 1 /* ' */, 'a', 2`:                 `SELECT 0 /* ' */, 'a', 2`,
		`SELECT 1, $$'$$, 'a', 2`:                  `SELECT 0, $$'$$, 'a', 2`,
		`SELECT 1, '\', 'a', 2`:                    `SELECT 0, '\', 'a', 2`,
		`SELECT U&"a!0062" UESCAPE '!'`:            `SELECT U&"a!0062" UESCAPE '!'`,
		`SELECT 1, 'a`:                             `SELECT 0, 'a`,
	} {
		if got := string(AppendWithBlankLiterals(nil, []byte(text))); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}
