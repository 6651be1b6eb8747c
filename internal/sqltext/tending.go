package sqltext

// OnlyTendsSession reports whether a text has nothing but what drivers send to check, set up and reset a connection. Such a text
// reads no data, so any server can run it. An empty text counts too.
func OnlyTendsSession(text []byte) bool {
	l := Lex(text)
	for head := l.Next(); head.Class != End; head = l.Next() {
		switch {
		case head.Sign == ';':
		case l.Is(head, "set", "reset", "discard", "close", "unlisten", "deallocate"):
			for !head.Ends() {
				head = l.Next()
			}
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
