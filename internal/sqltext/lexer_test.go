package sqltext

import (
	"fmt"
	"strings"
	"testing"
)

// tokens spells each with a letter for its class. The first that is unsure has a question mark.
func tokens(sql string) string {
	var all []string
	l := NewLexer([]byte(sql))
	for sure := true; ; sure = !l.Ambiguous {
		t := l.NextWithComments()
		if t.Class == EndOfText {
			return strings.Join(all, " ")
		}
		all = append(all, fmt.Sprintf("%c:%s", " wqsnpomtc"[t.Class], l.Bytes(t)))
		if sure && l.Ambiguous {
			return strings.Join(all, " ") + "?"
		}
	}
}

var tokenCases = map[string]string{
	"SELECT a$1.\"b\"\"c\"::int[]; \x00 x":     `w:SELECT w:a$1 m:. q:"b""c" t::: w:int m:[ m:] m:;`,
	`'a''b' 'c\d' '\\' E'\'' e'\\' x'1f'`:      `s:'a''b' s:'c\d' s:'\\' s:E'\'' s:e'\\' s:x'1f'`,
	"E'a' -- b\n '\\'' 'c'":                    "s:E'a' -- b\n '\\'' s:'c'",
	"'a' /**/\n'b'":                            "s:'a' c:/**/ s:'b'",
	`U&"a" u&'b' /**/ UESCAPE '!' u&x ue'a'`:   `q:U&"a" s:u&'b' /**/ UESCAPE '!' w:u o:& w:x w:ue s:'a'`,
	"$$a$b$$ $a$ $$ $a $a$ $1 $ $x":            "s:$$a$b$$ s:$a$ $$ $a $a$ p:$1 m:$ m:$ w:x",
	"1 1.5 .5 1. 1e-5 1_000 0xFF 0b1 1..2":     "n:1 n:1.5 n:.5 n:1. n:1e-5 n:1_000 n:0xFF n:0b1 n:1 m:. n:.2",
	"a<=-1 @- */**/ +--x\r!=":                  "w:a o:<= o:- n:1 o:@- o:* c:/**/ o:+ c:--x o:!=",
	"/*/**/*/ /*/ */ /***/ /* /*/ */ */ /**/*": "c:/*/**/*/ c:/*/ */ c:/***/ c:/* /*/ */ */ c:/**/ o:*",
	"é 'é' \"é\\\" E'é\\n'":                    "w:é s:'é' q:\"é\\\" s:E'é\\n'",

	`'a\'; COMMIT --'`:         `s:'a\'?`,
	"E'\x95\\'; COMMIT --'":    "s:E'\x95\\'; COMMIT --'?",
	"'\x95\\\\'; COMMIT --'":   "s:'\x95\\\\'?",
	"E'\x81_' x '; COMMIT --'": "s:E'\x81_'?",
	"\x83|$$; COMMIT --$$":     "w:\x83?",
	"$é$ $é$":                  "s:$é$ $é$?",
	"1into t":                  "n:1into?",
	"$1into t":                 "p:$1into?",
	`U&"a" UESCAPE E'!'`:       `q:U&"a"?`,
	"'a":                       "s:'a?",
	`"a""`:                     `q:"a""?`,
	"$a$b$":                    "s:$a$b$?",
	"/*/":                      "c:/*/?",
}

func TestTokens(t *testing.T) {
	for sql, want := range tokenCases {
		if got := tokens(sql); got != want {
			t.Errorf("%q:\ngot  %q\nwant %q", sql, got, want)
		}
	}
}

func TestNamesAndValues(t *testing.T) {
	long := strings.Repeat("a", MaxNameBytes-1)
	for sql, want := range map[string]string{
		"Set_ConfigAZ": "set_configaz", `"A""b"`: `A"b`, `"@AZ["`: "@AZ[", `U&"s\0065t\+00005f\\"`: `set_\`, `u&"a!0062\" UESCAPE '!'`: `ab\`, "!=": "<>", "@>": "@>",
		`U&"\D83D\DE00"`: "😀", "ÄB": "Äb", long + "BC": long + "b", `"` + long + `é"`: long,
		`'a''\n'`: `a'\n`, `E'\x41\101\u0041\n\'\q'`: "AAA\n'q", "'a' --'\n'b'": "ab", "$x$a$$x$": "a$", `U&'a\002eb'`: "a.b",
	} {
		l := NewLexer([]byte(sql))
		token := l.Next()
		got := l.Identifier(token)
		if token.Class == String {
			got = string(l.AppendUnquoted(nil, token))
		} else if h, _ := l.Hash(token); h != HashName(want) {
			t.Errorf("%s has another hash than %s", sql, want)
		}
		if got != want {
			t.Errorf("%s: %q, want %q", sql, got, want)
		}
	}
}

// Tokens follow each other with nothing but white space between them, and what they stand for can be had of each.
func FuzzLexer(f *testing.F) {
	for sql := range tokenCases {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, sql []byte) {
		l := NewLexer(sql)
		for at := 0; ; {
			token := l.NextWithComments()
			if token.Start != skipClass(l.Text(), at, whitespace) || (token.Class == EndOfText) != (token.End == token.Start) || l.Unterminated && !l.Ambiguous {
				t.Fatalf("%q: %+v behind %d", sql, token, at)
			}
			if at = token.End; token.Class == EndOfText {
				return
			}
			name := l.Identifier(token)
			if h, _ := l.Hash(token); h != HashName(name) || len(name) > MaxNameBytes {
				t.Fatalf("%q: %+v is %q", sql, token, name)
			}
			l.AppendUnquoted(nil, token)
		}
	})
}
