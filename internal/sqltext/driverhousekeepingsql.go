package sqltext

// IsSessionUpkeepOnly reports whether a text has only statements that drivers send to check, set up and reset a connection. Such a text
// reads no data, so any server can run it. An empty text counts too.
func IsSessionUpkeepOnly(text []byte) bool {
	l := NewLexer(text)
	for head := l.nextStatementStart(); head.Class != EndOfText; head = l.nextStatementStart() {
		switch {
		case l.Is(head, "set", "reset", "discard", "close", "unlisten", "deallocate"):
			l.skipStatement()
		case !l.Is(head, "select") || !l.isAdvisoryUnlockAll():
			return false
		}
	}
	return !l.Ambiguous
}

// isAdvisoryUnlockAll reads what follows SELECT, and reports whether that is just a call of pg_advisory_unlock_all.
func (l *Lexer) isAdvisoryUnlockAll() bool {
	isCall := l.IsNamed(l.Next(), "pg_advisory_unlock_all") && l.Next().Char == '(' && l.Next().Char == ')'
	return isCall && l.Next().EndsStatement()
}
