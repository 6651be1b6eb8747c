package sqltext

import "bytes"

// maxBare bounds a text that Bare reads: room for a framework's comment.
const maxBare = 1024

// Bare returns the kind and the command tag of a text that every server takes as one BEGIN, COMMIT or ROLLBACK, in any of their spellings,
// without modes or a chain. For any other text the kind is Opaque.
func Bare(text []byte) (kind Kind, tag string) {
	if len(text) > maxBare || selects(text) {
		return Opaque, ""
	}
	l := Lex(text)
	switch head := l.Next(); {
	case l.Is(head, "begin"):
		kind, tag = Begin, "BEGIN"
	case l.Is(head, "commit", "end"):
		kind, tag = Commit, "COMMIT"
	case l.Is(head, "rollback", "abort"):
		kind, tag = Rollback, "ROLLBACK"
	case l.Is(head, "start") && l.Is(l.Peek(), "transaction"):
		kind, tag = Begin, "START TRANSACTION"
	default:
		return Opaque, ""
	}
	t := l.Next()
	if l.Is(t, "work", "transaction") {
		t = l.Next()
	}
	if t.Sign == ';' {
		t = l.Next()
	}
	// A server checks the encoding of comments, too, and a vertical tab is white space only from PostgreSQL 16 on.
	if t.Class != End || l.Unsure || !ascii(l.text) || bytes.IndexByte(l.text, '\v') >= 0 {
		return Opaque, ""
	}
	return kind, tag
}
