package sqltext

import (
	"strings"
	"testing"
)

// These tests show which values are left. Package test/e2e/recovery shows that a server resolves the results as it does the originals.

var constantReplacements = []struct{ sql, want string }{
	{`SELECT 'a', 7, 7.5, 7000000000, 0x7, false /* a */ -- b`, `SELECT NULL , 0 , 0.0 , 9999999999 , (0_0) , true`},
	{`SELECT N'a', X'A', f(x:=$$a$$), $1`, `SELECT N'' , B'' , f(x:= ? ), $1`},
	{`SELECT s.t(7) 'a', interval '7' day`, `SELECT CAST(NULL AS s.t(7) ) , interval '0' day`},
	{`SELECT 7::s.t(7,a), CAST(7 AS float(7)), t(7), x.numeric(7)`, `SELECT 0 ::s.t(7,a), CAST( 0 AS float(7)), t( 0 ), x.numeric( 0 )`},
	{`WITH x AS MATERIALIZED (SELECT -7) VALUES (7)`, `WITH x AS MATERIALIZED (SELECT - 0 ) VALUES ( 0 )`},
	{`SELECT DISTINCT ON (1, f(7)) 7, 7`, `SELECT DISTINCT ON (1, f( 0 )) 0 , 0`},
	{`TABLE t ORDER BY 1, 7 - a, (a, 7) < (7, 7), f(7, 7), 7777 LIMIT 7`, `TABLE t ORDER BY 1, 0 - a, (a, 0 ) < ( 0 , 0 ), f( 0 , 0 ), 0 LIMIT 0`},
	{`TABLE t ORDER BY a[7], ARRAY[7, 7, 7], a IN (7, 7)`, `TABLE t ORDER BY a[ 0 ], ARRAY[ 0 , 0 , 0 ], a IN ( 0 , 0 )`},
	{`SELECT a GROUP BY 1 UNION SELECT 7, 7, 7`, `SELECT a GROUP BY 1 UNION SELECT 0 , 0 , 0`},
	{`SELECT (TABLE t ORDER BY 1), 7, 7`, `SELECT (TABLE t ORDER BY 1), 0 , 0`},
	{`SELECT json_value(j, 'a' DEFAULT 'b' ON EMPTY) = 'c'`, `SELECT json_value(j, NULL DEFAULT '0' ON EMPTY) = ?`},
}

func TestReplaceConstants(t *testing.T) {
	for _, c := range constantReplacements {
		sql, ok := ReplaceConstants([]byte(c.sql), LexerSettings{})
		if got := strings.TrimSpace(strings.ReplaceAll(string(sql), unknownNull, "?")); !ok || got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.sql, got, c.want)
		}
	}
}

func TestReplaceConstantsRefuses(t *testing.T) {
	known := LexerSettings{ConformingStrings: ConformingOn, HasServerEncoding: true}
	for settings, texts := range map[LexerSettings][]string{
		known: {``, `SET a = secret`, `SELECT 1; SET a = secret`, `SELECT 'a`, `SELECT 1; /* a`, `SELECT (1`, `SELECT 1into t`,
			`SELECT U&'a' UESCAPE E'!'`},
		{ConformingStrings: ConformingOn}: {"SELECT E'\x95\\', 'a'", "SELECT \x95|"},
		{HasServerEncoding: true}:         {`SELECT 'a\', b --'`},
	} {
		for _, text := range texts {
			if sql, ok := ReplaceConstants([]byte(text), settings); ok {
				t.Errorf("%q became %q", text, sql)
			}
		}
	}
}

// The result has only fixed strings, whatever stands next to them.
func FuzzReplaceConstants(f *testing.F) {
	for _, c := range constantReplacements {
		f.Add(c.sql)
	}
	f.Fuzz(func(t *testing.T, text string) {
		sql, _ := ReplaceConstants([]byte(text), LexerSettings{ConformingStrings: ConformingOn, HasServerEncoding: true})
		l := NewLexer(sql)
		for token := l.NextWithComments(); token.Class != EndOfText; token = l.NextWithComments() {
			value := string(l.AppendUnquoted(nil, token))
			if token.Class == Comment || token.Class == String && value != "" && value != "0" {
				t.Errorf("%q became %q", text, sql)
			}
		}
	})
}
