package sqltext

// OnlyTendsSession reports whether a text has nothing but what drivers send to check, set up and reset a connection. Such a text
// reads no data, so any server can run it. An empty text counts too.
func OnlyTendsSession(text []byte) bool {
	l := Lex(text)
	for head := l.nextHead(); head.Class != End; head = l.nextHead() {
		switch {
		case l.Is(head, "set", "reset", "discard", "close", "unlisten", "deallocate"):
			l.skipRest()
		case !l.Is(head, "select") || !l.onlyUnlocks():
			return false
		}
	}
	return !l.Unsure
}

// onlyUnlocks reads what follows SELECT, and reports whether that is just a call of pg_advisory_unlock_all.
func (l *Lexer) onlyUnlocks() bool {
	isCall := l.Spells(l.Next(), "pg_advisory_unlock_all") && l.Next().Sign == '(' && l.Next().Sign == ')'
	return isCall && l.Next().Ends()
}
