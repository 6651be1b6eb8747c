package state

import "bytes"

// kind is what a token is.
type kind uint8

const (
	end    kind = iota
	word        // an identifier or keyword without quotes
	quoted      // an identifier in quotes
	text        // a string of any notation
	number
	sign // one character
)

type token struct {
	kind       kind
	sign       byte
	start, end int
}

// lexer cuts SQL into tokens as PostgreSQL does, as far as it matters where strings and comments end. unsure: that depends on
// something it does not know, such as an encoding or standard_conforming_strings, or the text ends inside of one.
type lexer struct {
	sql    []byte
	at     int
	unsure bool
}

func inWord(c byte) bool {
	return c|0x20 >= 'a' && c|0x20 <= 'z' || c >= '0' && c <= '9' || c == '_' || c >= 0x80 || c == '$'
}

func white(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

func (l *lexer) next() token {
	l.skip()
	start := l.at
	if start >= len(l.sql) {
		return token{end, 0, start, start}
	}
	c := l.sql[start]
	switch {
	case c >= '0' && c <= '9':
		for l.at < len(l.sql) && (inWord(l.sql[l.at]) || l.sql[l.at] == '.') {
			l.at++
		}
		return token{number, 0, start, l.at}
	case c == '\'':
		l.quote(false)
		return token{text, 0, start, l.at}
	case c == '"':
		l.at++
		l.until('"')
		return token{quoted, 0, start, l.at}
	case c == '$':
		if l.dollar() {
			return token{text, 0, start, l.at}
		}
	case inWord(c):
		return l.word()
	}
	l.at = start + 1
	return token{sign, c, start, l.at}
}

// word reads an identifier, or a string with a letter in front: E”, B”, X”, N”, U&”, U&"".
func (l *lexer) word() token {
	start := l.at
	for l.at < len(l.sql) && inWord(l.sql[l.at]) {
		l.at++
	}
	if l.at-start == 1 && l.at < len(l.sql) {
		switch c := l.sql[start] | 0x20; {
		case l.sql[l.at] == '\'' && (c == 'e' || c == 'b' || c == 'x' || c == 'n'):
			l.quote(c == 'e')
			return token{text, 0, start, l.at}
		case c == 'u' && bytes.HasPrefix(l.sql[l.at:], []byte("&'")):
			l.at++
			l.quote(false)
			return token{text, 0, start, l.at}
		case c == 'u' && bytes.HasPrefix(l.sql[l.at:], []byte(`&"`)):
			l.unsure = true // the name has escapes
		}
	}
	return token{word, 0, start, l.at}
}

// skip passes over white space and comments.
func (l *lexer) skip() {
	for l.at < len(l.sql) {
		c := l.sql[l.at]
		switch {
		case white(c):
			l.at++
		case c == '-' && bytes.HasPrefix(l.sql[l.at:], []byte("--")):
			n := bytes.IndexAny(l.sql[l.at:], "\r\n")
			if n < 0 {
				n = len(l.sql) - l.at
			}
			l.at += n
		case c == '/' && bytes.HasPrefix(l.sql[l.at:], []byte("/*")):
			l.comment()
		default:
			return
		}
	}
}

// comment passes over a comment, which may hold others.
func (l *lexer) comment() {
	for depth := 0; ; {
		switch p := l.sql[l.at:]; {
		case len(p) < 2:
			l.at, l.unsure = len(l.sql), true
			return
		case p[0] == '/' && p[1] == '*':
			depth++
			l.at += 2
		case p[0] == '*' && p[1] == '/':
			depth--
			l.at += 2
			if depth == 0 {
				return
			}
		default:
			l.at++
		}
	}
}

// quote passes over a string that begins here, with escapes by backslash if escapes. Without, a backslash in front of a quote
// means one thing or another by standard_conforming_strings. Behind the first byte of a character of some encodings a
// backslash is none.
func (l *lexer) quote(escapes bool) {
	l.at++
	for l.at < len(l.sql) {
		c := l.sql[l.at]
		l.at++
		switch {
		case c == '\\':
			if l.at >= 2 && l.sql[l.at-2] >= 0x80 || !escapes && l.at < len(l.sql) && l.sql[l.at] == '\'' {
				l.unsure = true
			}
			if escapes {
				l.at++
			}
		case c == '\'':
			if l.at >= len(l.sql) || l.sql[l.at] != '\'' {
				return
			}
			l.at++
		}
	}
	l.at, l.unsure = len(l.sql), true
}

func (l *lexer) until(c byte) {
	for l.at < len(l.sql) {
		n := bytes.IndexByte(l.sql[l.at:], c)
		if n < 0 {
			break
		}
		l.at += n + 1
		if l.at >= len(l.sql) || l.sql[l.at] != c {
			return
		}
		l.at++
	}
	l.at, l.unsure = len(l.sql), true
}

// dollar passes over a string in dollar quotes; false if none begins here.
func (l *lexer) dollar() bool {
	n := l.at + 1
	for n < len(l.sql) && inWord(l.sql[n]) && l.sql[n] != '$' {
		n++
	}
	if n >= len(l.sql) || l.sql[n] != '$' || n > l.at+1 && l.sql[l.at+1] >= '0' && l.sql[l.at+1] <= '9' {
		return false
	}
	tag := l.sql[l.at : n+1]
	rest := bytes.Index(l.sql[n+1:], tag)
	if rest < 0 {
		l.at, l.unsure = len(l.sql), true
		return true
	}
	l.at = n + 1 + rest + len(tag)
	return true
}
