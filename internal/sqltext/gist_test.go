package sqltext

import "testing"

func TestGist(t *testing.T) {
	const sql, want = "SELECT t1.a, 0x1F, $2 FROM t1 WHERE b=12 AND c IN (345,6) LIMIT 78", "SELECT t1.a, 0x1F, $2 FROM t1 WHERE b=0 AND c IN (0,0) LIMIT 0"
	if got := string(AppendGist(nil, []byte(sql))); got != want {
		t.Error(got)
	}
}

// A text has the shapes of its gist.
func FuzzGist(f *testing.F) {
	for _, sql := range []string{`SELECT "a 1" = 2`, "SELECT 1.5, 2e3, 4 5'x 6'; SET a = 7", "SELECT $a$ 1$a$, 2$, E'\\ 3', 8..9 -- 1"} {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		gist := AppendGist(nil, text)
		for a, b := Lex(text), Lex(gist); ; {
			h := a.Shape(false)
			if h != b.Shape(false) {
				t.Fatalf("%q and %q", text, gist)
			}
			if h == 0 {
				return
			}
		}
	})
}
