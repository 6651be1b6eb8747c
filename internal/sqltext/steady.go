package sqltext

import (
	"bytes"
	"slices"
)

// steady reports whether none of the Interpreting has a say in what a text means: it is ASCII, compares nothing with NULL, and none of its
// strings can be a date, a time, an amount, XML or an array with a NULL.
func steady(l Lexer) bool {
	if !ascii(l.text) || bytes.IndexByte(l.text, '\\') >= 0 {
		return false
	}
	equals, null := false, false // the last token but for parentheses
	var value []byte
	for t := l.Next(); t.Class != End; t = l.Next() {
		if t.Class == String {
			if len(l.Bytes(t)) > MaxRead { // To unquote it would take several times its length in memory.
				return false
			}
			value = Lower(l.AppendValue(value[:0], t))
			if sensitiveString(value) {
				return false
			}
		}
		comparesWithNull := equals && l.Is(t, "null") || null && t.Sign == '='
		if comparesWithNull {
			return false
		}
		if t.Sign != '(' && t.Sign != ')' {
			equals, null = t.Sign == '=', l.Is(t, "null")
		}
	}
	return !l.Unsure
}

func sensitiveString(s []byte) bool {
	has := func(word string) bool { return bytes.Contains(s, []byte(word)) }
	return bytes.ContainsAny(s, "0123456789<") || slices.ContainsFunc([]string{"now", "today", "tomorrow", "yesterday", "allballs", "null"}, has)
}
