package state

import "bytes"

// maxHead is enough for a BEGIN with all its modes.
const maxHead = 16

// Heads returns the first tokens of each statement in sql, in lower case; "…" stands for more. sure is false if a server might
// divide the text in another way. A zero byte ends the text.
func Heads(sql []byte) (heads [][]string, sure bool) {
	sql, _, _ = bytes.Cut(sql, []byte{0})
	l := lexer{sql: sql}
	var head []string
	for {
		switch t := l.next(); {
		case t.kind == end || t.kind == sign && t.sign == ';':
			if head != nil {
				heads, head = append(heads, head), nil
			}
			if t.kind == end {
				return heads, !l.unsure
			}
		case len(head) < maxHead:
			head = append(head, string(lower(sql[t.start:t.end])))
		case len(head) == maxHead:
			head = append(head, "…")
		}
	}
}
