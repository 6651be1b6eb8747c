package admin

import (
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// maxStatements bounds the statements of one query: the answer of each is held in memory until all are done.
const maxStatements = 32

// token is a word of a statement.
type token struct {
	kind byte // 'w' word, 'i' quoted identifier, 's' string; else the character itself
	text string
}

// is reports whether t is the unquoted word w, which is lower case.
func (t token) is(w string) bool { return t.kind == 'w' && strings.EqualFold(t.text, w) }

// name reports whether t can be the name of something.
func (t token) name() bool { return t.kind == 'w' || t.kind == 'i' || t.kind == 's' }

// statement is one command of the console; at least one token.
type statement struct {
	text   string // as it was written, without the semicolon
	tokens []token
	// isForced says that cutForce has taken WITH FORCE out of the tokens.
	isForced bool
}

// parse cuts a query into statements at its semicolons and these into tokens. Comments are left out, and so are
// statements without tokens. The syntax of words is PgBouncer's; dots and dashes are let into words, so that names of
// databases rarely need quotes.
func parse(query string) ([]statement, *pgerr.Error) {
	var all []statement
	var tokens []token
	l := sqltext.Lex([]byte(query))
	for start, at := 0, 0; ; {
		at = len(query) - len(strings.TrimLeft(query[at:], " \t\n\r\f\v"))
		if word := leadingWord(query[at:]); word != "" {
			tokens, at = append(tokens, token{'w', word}), at+len(word)
			continue
		}
		l.Seek(at)
		t := l.Any()
		switch at = t.End; {
		case l.Broken:
			return nil, pgerr.ConsoleSyntax(strings.TrimSpace(query))
		case t.Class == sqltext.Comment:
		case t.Class == sqltext.String:
			tokens = append(tokens, token{'s', string(l.AppendValue(nil, t))})
		case t.Class == sqltext.Quoted:
			tokens = append(tokens, token{'i', string(l.AppendValue(nil, t))})
		case !t.Ends():
			for i := t.Start; i < t.End; i++ {
				tokens = append(tokens, token{query[i], query[i : i+1]})
			}
		default:
			if tokens != nil {
				all = append(all, statement{text: strings.TrimSpace(query[start:t.Start]), tokens: tokens})
			}
			if len(all) > maxStatements {
				return nil, pgerr.ConsoleError("too many statements in one query")
			}
			if t.Class == sqltext.End {
				return all, nil
			}
			start, tokens = at, nil
		}
	}
}

// leadingWord is the word of the console that s begins with, if any.
func leadingWord(s string) string {
	n := 0
	for n < len(s) && wordByte(s[n]) && !strings.HasPrefix(s[n:], "--") {
		n++
	}
	return s[:n]
}

func wordByte(c byte) bool {
	switch {
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c >= 0x80:
		return true
	}
	return c == '_' || c == '.' || c == '-' || c == '$'
}
