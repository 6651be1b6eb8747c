package sqltext

import (
	"bytes"
	"slices"
)

// Reusable reports whether the Parse of a Plain Select may stand for a later one of the same text: it has no part that writes or locks rows,
// and no string that a server turns into the time of the Parse.
func Reusable(text []byte) bool {
	l := Lex(text)
	if bytes.IndexByte(l.text, '\\') >= 0 { // an array or a row may hide such a word behind it
		return false
	}
	var room [128]byte
	for t := l.Next(); t.Class != End; t = l.Next() {
		if l.Is(t, "insert", "update", "delete", "merge", "into", "share") || t.Class == String && tellsTime(Lower(l.AppendValue(room[:0], t))) {
			return false
		}
	}
	return !l.Unsure
}

// tellsTime looks for the special values of dates that are relative (manual, "Date/Time Input"). It changes s, which is in lower case.
func tellsTime(s []byte) bool {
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
