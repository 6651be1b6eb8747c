package sqltext

import "bytes"

// commitsInSteps reports whether the statement that begins with head has the trait CommitsInSteps. l is after head. VACUUM, CLUSTER, REPACK
// and a plain REINDEX also use several transactions, but a cancel leaves nothing of them to repair.
func commitsInSteps(l Lexer, head Token) bool {
	switch {
	case l.Is(head, "call"):
		return true
	case l.Is(head, "do"):
		return l.codeMayCommit()
	case !l.Is(head, "create", "alter", "drop", "reindex"):
		return false
	case l.Is(l.Peek(), "database", "subscription") && !l.Is(head, "reindex"): // A cancel can leave an invalid database, or a replication slot.
		return true
	}
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if l.Spells(t, "concurrently") { // The name of an option of REINDEX may be quoted.
			return true
		}
	}
	return l.Unsure
}

// codeMayCommit reads the rest of a DO. It looks for words and does not parse, because the code may be in any language.
func (l *Lexer) codeMayCommit() bool {
	isNoLetter := func(c rune) bool { return (c < 'a' || c > 'z') && c != '_' }
	for t := l.Next(); !t.Ends(); t = l.Next() {
		code := bytes.ToLower(l.AppendValue(nil, t))
		for word := range bytes.FieldsFuncSeq(code, isNoLetter) {
			switch string(word) {
			case "commit", "spi_commit", "call":
				return true
			}
		}
	}
	return l.Unsure
}
