package sqltext

import "bytes"

// maxBare bounds a text that Bare or IsEmpty reads: room for a framework's comment.
const maxBare = 1024

// Bare returns the kind and the command tag of a text that every server takes as one BEGIN, COMMIT or ROLLBACK, in any of their spellings,
// without a chain. For any other text the kind is Opaque.
func Bare(text []byte) (kind Kind, tag string, modes Modes) {
	if len(text) > maxBare || selects(text) {
		return Opaque, "", 0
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
		return Opaque, "", 0
	}
	t := l.Next()
	if l.Is(t, "work", "transaction") {
		t = l.Next()
	}
	if kind == Begin && !t.Ends() {
		choices, end, ok := readModes(&l, t, l.Next)
		if !ok {
			return Opaque, "", 0
		}
		modes, t = choices.number(), end
	}
	if t.Sign == ';' {
		t = l.Next()
	}
	if t.Class != End || !l.readsAlikeEverywhere() {
		return Opaque, "", 0
	}
	return kind, tag, modes
}

// IsEmpty reports whether every server finds no statement in a text, and no error. It may have comments and semicolons.
func IsEmpty(text []byte) bool {
	if len(text) > maxBare || selects(text) {
		return false
	}
	l := Lex(text)
	return l.nextHead().Class == End && l.readsAlikeEverywhere()
}

// readsAlikeEverywhere is for a text that was read to its end. A server checks the encoding of comments, too, and a vertical tab is white
// space only from PostgreSQL 16 on.
func (l *Lexer) readsAlikeEverywhere() bool {
	return !l.Unsure && ascii(l.text) && bytes.IndexByte(l.text, '\v') < 0
}
