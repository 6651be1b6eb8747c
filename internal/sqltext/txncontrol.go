package sqltext

import "bytes"

// maxTxnControlBytes is the length of the longest text that ParseTxnControl or IsEmpty reads. It leaves space for a framework's comment.
const maxTxnControlBytes = 1024

// ParseTxnControl returns the kind, the command tag and the modes of a text that every server accepts as a single BEGIN, COMMIT or
// ROLLBACK. The statement may have any of its spellings, but no chain clause. For any other text the kind is KindUnknown.
func ParseTxnControl(text []byte) (kind Kind, tag string, modes TxnModes) {
	if len(text) > maxTxnControlBytes || startsWithSelect(text) {
		return KindUnknown, "", 0
	}
	l := NewLexer(text)
	switch head := l.Next(); {
	case l.Is(head, "begin"):
		kind, tag = KindBegin, "BEGIN"
	case l.Is(head, "commit", "end"):
		kind, tag = KindCommit, "COMMIT"
	case l.Is(head, "rollback", "abort"):
		kind, tag = KindRollback, "ROLLBACK"
	case l.Is(head, "start") && l.Is(l.Peek(), "transaction"):
		kind, tag = KindBegin, "START TRANSACTION"
	default:
		return KindUnknown, "", 0
	}
	t := l.Next()
	if l.Is(t, "work", "transaction") {
		t = l.Next()
	}
	if kind == KindBegin && !t.EndsStatement() {
		choices, end, ok := parseTxnModes(&l, t, l.Next)
		if !ok {
			return KindUnknown, "", 0
		}
		modes, t = choices.encode(), end
	}
	if t.Char == ';' {
		t = l.Next()
	}
	if t.Class != EndOfText || !l.lexesSameOnAllServers() {
		return KindUnknown, "", 0
	}
	return kind, tag, modes
}

// IsEmpty reports whether it is certain that every server finds no statement in a text, and no error. The text may have comments and
// semicolons. The result is false for a text that is longer than maxTxnControlBytes or is not ASCII.
func IsEmpty(text []byte) bool {
	if len(text) > maxTxnControlBytes || startsWithSelect(text) {
		return false
	}
	l := NewLexer(text)
	return l.nextStatementStart().Class == EndOfText && l.lexesSameOnAllServers()
}

// lexesSameOnAllServers reports whether every server tokenizes the text as the Lexer did. The text must have been read to its end. It must
// be ASCII, because a server checks the encoding of comments too. It must have no vertical tab, which is white space only from PostgreSQL
// 16 on.
func (l *Lexer) lexesSameOnAllServers() bool {
	return !l.Ambiguous && isASCIIText(l.text) && bytes.IndexByte(l.text, '\v') < 0
}
