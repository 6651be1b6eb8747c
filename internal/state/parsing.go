package state

import (
	"bytes"
	"slices"
)

// Sensitive reports whether one of the Interpreting may have a say in what a text means. False is certain: the text is ASCII, compares nothing
// with NULL, and none of its strings can be a date, a time, an amount, XML or an array with a NULL. A zero byte ends the text.
func Sensitive(sql []byte) bool {
	sql, _, _ = bytes.Cut(sql, []byte{0})
	if slices.ContainsFunc(sql, func(c byte) bool { return c >= 0x80 || c == '\\' }) {
		return true
	}
	r := reader{lexer: lexer{sql: sql}}
	equals, null := false, false // the last token but for parentheses
	for t := r.next(); t.kind != end; t = r.next() {
		if t.kind == text && sensitiveString(lower(sql[t.start:t.end])) || equals && r.is(t, "null") || null && t.sign == '=' {
			return true
		}
		if t.sign != '(' && t.sign != ')' {
			equals, null = t.sign == '=', r.is(t, "null")
		}
	}
	return r.unsure
}

func sensitiveString(s []byte) bool {
	has := func(word string) bool { return bytes.Contains(s, []byte(word)) }
	return bytes.ContainsAny(s, "0123456789<") || slices.ContainsFunc([]string{"now", "today", "tomorrow", "yesterday", "allballs", "null"}, has)
}

// Borrows reports whether the columns of a text are those of a cursor or of another statement, whichever these have when it runs. PostgreSQL
// does not hold them against those of the Parse. A zero byte ends the text.
func Borrows(sql []byte) bool {
	r := reader{lexer: lexer{sql: sql}}
	return r.is(r.next(), "fetch", "execute")
}
