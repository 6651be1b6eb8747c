package admin

import (
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// maxStatements bounds the number of statements in one query, because all their answers are held in memory until the last one is done.
const maxStatements = 32

// token is a word of a statement.
type token struct {
	kind byte // 'w' word, 'i' quoted identifier, 's' string; else the character itself
	text string
}

// isKeyword reports whether t is the unquoted word w, which is lower case.
func (t token) isKeyword(w string) bool { return t.kind == 'w' && strings.EqualFold(t.text, w) }

// isName reports whether t is a word, a quoted identifier or a string, any of which can serve as a name.
func (t token) isName() bool { return t.kind == 'w' || t.kind == 'i' || t.kind == 's' }

// statement is one command of the console. It has at least one token.
type statement struct {
	text   string // as it was written, without the semicolon
	tokens []token
	// isForced says that cutForce has taken WITH FORCE out of the tokens.
	isForced bool
}

// parse splits a query into statements at its semicolons, and each statement into tokens. It drops comments and empty statements. Words
// have PgBouncer's syntax, but may also contain dots and dashes, so that database names rarely need quotes.
func parse(query string) ([]statement, *pgerr.Error) {
	var all []statement
	var tokens []token
	l := sqltext.NewLexer([]byte(query))
	for start, at := 0, 0; ; {
		at = len(query) - len(strings.TrimLeft(query[at:], " \t\n\r\f\v"))
		if word := leadingWord(query[at:]); word != "" {
			tokens, at = append(tokens, token{'w', word}), at+len(word)
			continue
		}
		l.Seek(at)
		t := l.NextWithComments()
		at = t.End
		switch {
		case l.Unterminated:
			return nil, pgerr.ConsoleSyntax(strings.TrimSpace(query))
		case t.Class == sqltext.Comment:
		case t.Class == sqltext.String:
			tokens = append(tokens, token{'s', string(l.AppendUnquoted(nil, t))})
		case t.Class == sqltext.QuotedName:
			tokens = append(tokens, token{'i', string(l.AppendUnquoted(nil, t))})
		case !t.EndsStatement():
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
			if t.Class == sqltext.EndOfText {
				return all, nil
			}
			start, tokens = at, nil
		}
	}
}

// leadingWord returns the unquoted word at the start of s, or "" if there is none.
func leadingWord(s string) string {
	n := 0
	for n < len(s) && isWordByte(s[n]) && !strings.HasPrefix(s[n:], "--") {
		n++
	}
	return s[:n]
}

func isWordByte(c byte) bool {
	switch {
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c >= 0x80:
		return true
	}
	return c == '_' || c == '.' || c == '-' || c == '$'
}
