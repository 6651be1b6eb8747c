package sqltext

import "bytes"

// mayCommitPartway reports whether a statement may commit a part of its work, so that a cancel can leave it half done (the trait
// MayCommitPartway). head is the statement's first token, and l is positioned after it. VACUUM, CLUSTER, REPACK and a plain REINDEX do not
// count. They also use several transactions, but a cancel leaves nothing of them to repair.
func mayCommitPartway(l Lexer, head Token) bool {
	switch {
	case l.Is(head, "call"):
		return true
	case l.Is(head, "do"):
		return l.doBlockMayCommit()
	case !l.Is(head, "create", "alter", "drop", "reindex"):
		return false
	case l.Is(l.Peek(), "database", "subscription") && !l.Is(head, "reindex"): // A cancel can leave an invalid database, or a replication slot.
		return true
	}
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if l.IsNamed(t, "concurrently") { // The name of an option of REINDEX may be quoted.
			return true
		}
	}
	return l.Ambiguous
}

// doBlockMayCommit reads the rest of a DO statement, and reports whether its code may commit. It looks for words and does not parse,
// because the code may be in any language.
func (l *Lexer) doBlockMayCommit() bool {
	isNoLetter := func(c rune) bool { return (c < 'a' || c > 'z') && c != '_' }
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		code := bytes.ToLower(l.AppendUnquoted(nil, t))
		for word := range bytes.FieldsFuncSeq(code, isNoLetter) {
			switch string(word) {
			case "commit", "spi_commit", "call":
				return true
			}
		}
	}
	return l.Ambiguous
}
