package catalog

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/sqltext"
)

// quick answers without tokens for one statement of the usual kinds, where only a call or the statement's target can reach anything.
// It knows nothing of strings: what stands in one is looked at, too. False means no more than that the text must be read.
func (r *reader) quick() bool {
	c, text := r.c, r.l.Text()
	if c.always.Does != 0 || c.used&read.set() != 0 || c.used&attribute.set() != 0 && bytes.IndexByte(text, '.') >= 0 {
		return false
	}
	if end := bytes.IndexByte(text, ';'); end >= 0 && end < len(text)-1 && len(bytes.TrimSpace(text[end+1:])) > 0 {
		return false
	}
	l := r.l
	first := l.Next()
	switch {
	case l.Is(first, "select"):
		return !has(text, "into") && r.quickCalls(text)
	case l.Is(first, "begin", "commit", "rollback", "end"):
		return true
	case l.Is(first, "update"):
		return (c.used&defaults.set() == 0 || !has(text, "faul")) && r.quickWrite(&l, update)
	case l.Is(first, "insert"):
		return l.Is(l.Next(), "into") && (c.used&update.set() == 0 || !has(text, "upda")) && r.quickWrite(&l, insert)
	case l.Is(first, "delete"):
		return l.Is(l.Next(), "from") && r.quickWrite(&l, remove)
	}
	return false
}

// quickWrite goes on at the target.
func (r *reader) quickWrite(l *sqltext.Lexer, as role) bool {
	t, next := l.Next(), l.Next()
	for next.Sign == '.' {
		t, next = l.Next(), l.Next()
	}
	rest := l.Text()[next.Start:]
	if next.Sign == '(' {
		rest = rest[1:]
	}
	if !t.IsName() || l.Is(t, "only") || l.Unsure {
		return false
	}
	if r.c.used&as.set() != 0 {
		h, ascii := l.Hash(t)
		r.use(name{h, !ascii}, as.set())
	}
	return r.quickCalls(rest) && r.Does&Opaque == 0
}

// quickCalls reports whether all that may be a call in a text is of a function that the built-ins or the catalog know.
func (r *reader) quickCalls(text []byte) bool {
	if mayCallAfterDot(text) {
		return false
	}
	n := bytes.IndexByte(text, '(')
	if n < 0 {
		return true
	}
	if bytes.Contains(text, []byte("/*")) || bytes.Contains(text, []byte("--")) {
		return false // a comment may stand between a name and its parenthesis
	}
	l := sqltext.Lex(text)
	for at := 0; n >= 0; n = bytes.IndexByte(text[at:], '(') {
		end := at + n
		at = end + 1
		for end > 0 && text[end-1] <= ' ' {
			end--
		}
		start := end
		for start > 0 && (inWord(text[start-1]) || text[start-1] == '$') {
			start--
		}
		before := bytes.TrimRight(text[:start], " \t\r\n\f\v")
		if n := len(before); n > 0 && (before[n-1] == '.' || start == end && (before[n-1] == '"' || before[n-1] == '\'')) || start > 1 && text[start-2] >= 0x80 {
			return false
		}
		if start == end {
			continue
		}
		h, _ := l.Hash(sqltext.Token{Class: sqltext.Word, Start: start, End: end})
		w := words.get(h)
		needsReader := w != nil && (w.does&^(depends|shown) != 0 || w.text == "treat")
		isBuiltin := w != nil && w.callable
		if needsReader || !isBuiltin && !r.c.callable(name{hash: h}) {
			return false
		}
		r.use(name{hash: h}, call.set())
	}
	return r.Does&(Opaque|harsh) == 0 // The name may be an alias, or stand in a string.
}

// has reports whether a text has four letters, in any case. It looks at five positions at a time, without a branch that depends on them.
func has(text []byte, letters string) bool {
	const ones = 0x0101010101010101
	if len(text) < 8 {
		return true
	}
	a, b, c, d := uint64(letters[0])*ones, uint64(letters[1])*ones, uint64(letters[2])*ones, uint64(letters[3])*ones
	for at, last := 0, len(text)-8; ; at += 5 {
		w := binary.LittleEndian.Uint64(text[min(at, last):]) | 0x20*ones
		differs := (w ^ a) | (w>>8 ^ b) | (w>>16 ^ c) | (w>>24 ^ d)
		if found := (differs-ones)&^differs&(0x80*ones) != 0; found || at >= last { // a zero byte
			return found
		}
	}
}
