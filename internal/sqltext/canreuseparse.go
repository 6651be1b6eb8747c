package sqltext

import (
	"bytes"
	"slices"
)

// CanReuseParse reports whether one Parse of a text may be reused for a later Parse of the same text. The text must be a single SELECT
// (KindSelect with SingleDML). It qualifies if no part of it writes or locks rows, and it has no string, such as 'now', that the server
// converts to the time of the Parse.
func CanReuseParse(text []byte) bool {
	l := NewLexer(text)
	if bytes.IndexByte(l.text, '\\') >= 0 { // an array or row literal may hide a word such as "now" with a backslash
		return false
	}
	var room [128]byte
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if l.Is(t, "insert", "update", "delete", "merge", "into", "share") || t.Class == String && hasRelativeDateWord(LowerInPlace(l.AppendUnquoted(room[:0], t))) {
			return false
		}
	}
	return !l.Ambiguous
}

// hasRelativeDateWord reports whether s contains a special date value that is relative to the current time (manual, "Date/Time Input"). s
// must be in lower case, and is modified.
func hasRelativeDateWord(s []byte) bool {
	s = slices.DeleteFunc(s, func(c byte) bool { return c == '"' }) // a row or range may quote a part of a word
	for at := 0; at < len(s); at++ {
		from := at
		for at < len(s) && s[at]-'a' < 26 {
			at++
		}
		switch string(s[from:at]) {
		case "now", "today", "tomorrow", "yesterday":
			return true
		}
	}
	return false
}
