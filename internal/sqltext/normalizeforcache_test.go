package sqltext

import (
	"reflect"
	"testing"
)

func TestGist(t *testing.T) {
	for sql, want := range map[string]string{
		"SELECT t1.a, 0x1F, $2 FROM t1 WHERE b=12 AND c IN (345,6) LIMIT 78": "SELECT t1.a, 0x1F, $2 FROM t1 WHERE b=0 AND c IN (0,0) LIMIT 0",
		`SELECT "a 2", 'b 3', 4, 1, 11`:                                      `SELECT "a 2", 'b 3', 0, 1, 0`,
		`SELECT 2, '\' 3 ', 4`:                                               `SELECT 0, '\' 3 ', 4`,
		"UPDATE t SET a = a + -42, b = b-7 --8":                              "UPDATE t SET a = a + -0, b = b-0 --8",
		`SELECT 2, $$' 3$$, ' 4'`:                                            `SELECT 0, $$' 3$$, ' 4'`,
		`SELECT 2 /* ' */, ' 3'`:                                             `SELECT 0 /* ' */, ' 3'`,
		"SELECT 2 -- '\n, ' 3'":                                              "SELECT 0 -- '\n, ' 3'",
	} {
		if got := string(AppendCacheKey(nil, []byte(sql))); got != want {
			t.Errorf("%s has the gist %s", sql, got)
		}
	}
}

// A text has the shapes of its gist, and if it is SingleDML its facts.
func FuzzGist(f *testing.F) {
	for _, sql := range []string{`SELECT "a 1" = 2`, "SELECT 1.5, 2e3, 4 5'x 6'; SET a = 7", "SELECT $a$ 1$a$, 2$, E'\\ 3', 8..9 -- 1",
		"SELECT set_config('a.b', 'c', 1::bool), set_config('a. 2', 'c', (2)::bool)", `SELECT "f 2"(3)`, "SELECT 1e-5, -2, a-3, 4.-5, 6e-7.8"} {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		gist := AppendCacheKey(nil, text)
		if a, b := Analyze(text, nil), Analyze(gist, nil); (a.Has(SingleDML) || b.Has(SingleDML)) && !reflect.DeepEqual(a, b) {
			t.Fatalf("%q has the facts %+v, and %q has %+v", text, a, gist, b)
		}
		for a, b := NewLexer(text), NewLexer(gist); ; {
			h := a.NextShapeHash(false)
			if h != b.NextShapeHash(false) {
				t.Fatalf("%q and %q", text, gist)
			}
			if h == 0 {
				return
			}
		}
	})
}

// A text that is closed at its end loses no token with its comment.
func FuzzUncommented(f *testing.F) {
	for _, sql := range []string{"SELECT 1 /*a='b'*/;\n", "SELECT '/*', f() -- */", "SELECT '/*', f() */", `SELECT "/*", f() */`, "SELECT $$/*$$, f() */",
		"SELECT 1 -- /*\n, f() */", "SELECT 1 /* a */* f() */", "SELECT 1 /* /* a */ */", "SELECT 1 /*/", `SELECT E'/*\'', f() */`, "SELECT '/*''', f() */"} {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		tokens := func(text []byte) (all []string, closed bool) {
			l := NewLexer(text)
			for t := l.Next(); t.Class != EndOfText; t = l.Next() {
				if t.Char != ';' {
					all = append(all, string(l.Bytes(t)))
				}
			}
			return all, !l.Unterminated
		}
		want, closed := tokens(text)
		if got, _ := tokens(TrimNulAndTrailingComment(text)); closed && !reflect.DeepEqual(got, want) {
			t.Fatalf("%q becomes %q", text, TrimNulAndTrailingComment(text))
		}
	})
}

func TestUncommented(t *testing.T) {
	if got := string(TrimNulAndTrailingComment([]byte("SELECT 1 /*route='%2Fa',traceparent='00-01'*/;\x00\x00\x00"))); got != "SELECT 1 " {
		t.Errorf("%q", got)
	}
}

func TestMemoryAllocatesNothingForCalls(t *testing.T) {
	var m SessionReportInterner
	one, other := []byte("SELECT f('a'), s.g(1)"), []byte("SELECT h(), set_config('a.b', 'c', false)")
	for _, text := range [][]byte{one, other} {
		got := m.Analyze(text)
		if m.Analyze([]byte("SELECT x(), y()")); !reflect.DeepEqual(got, Analyze(text, nil)) {
			t.Errorf("%s: %+v", text, got.Session)
		}
	}
	if n := testing.AllocsPerRun(100, func() { m.Analyze(one) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
