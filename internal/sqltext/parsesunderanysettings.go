package sqltext

import (
	"bytes"
	"slices"
)

// isSettingIndependent reports whether a text certainly means the same under all values of the ParseTimeSettings. It returns false for a
// text that is not ASCII, has a backslash, or compares something with NULL by "=". It also returns false if a string may be readable as a
// date, a time, an amount of money, XML or an array with a NULL.
func isSettingIndependent(l Lexer) bool {
	if !isASCIIText(l.text) || bytes.IndexByte(l.text, '\\') >= 0 {
		return false
	}
	equals, null := false, false // whether the last token, ignoring parentheses, was = or NULL
	var value []byte
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if t.Class == String {
			if len(l.Bytes(t)) > MaxAnalyzedBytes { // To unquote it would take several times its length in memory.
				return false
			}
			value = LowerInPlace(l.AppendUnquoted(value[:0], t))
			if literalDependsOnSettings(value) {
				return false
			}
		}
		comparesWithNull := equals && l.Is(t, "null") || null && t.Char == '='
		if comparesWithNull {
			return false
		}
		if t.Char != '(' && t.Char != ')' {
			equals, null = t.Char == '=', l.Is(t, "null")
		}
	}
	return !l.Ambiguous
}

func literalDependsOnSettings(s []byte) bool {
	has := func(word string) bool { return bytes.Contains(s, []byte(word)) }
	return bytes.ContainsAny(s, "0123456789<") || slices.ContainsFunc([]string{"now", "today", "tomorrow", "yesterday", "allballs", "null"}, has)
}
