package sqltext

import "bytes"

var (
	// readingCommands are the first words of statements that change no data by themselves. COMMIT is among them, because it only
	// confirms what earlier statements have written.
	readingCommands = wordSet(`select values table with show set reset discard begin start commit end rollback abort savepoint release
		declare fetch move close deallocate listen unlisten explain copy wait`)
	// writingWords turn a statement that begins with one of the readingCommands into a write, as in WITH … INSERT, SELECT INTO, SELECT …
	// FOR UPDATE or EXPLAIN ANALYZE EXECUTE.
	writingWords = wordSet(`insert update delete merge into create refresh execute`)
	// writingFunctions are the built-in functions that change data.
	writingFunctions = wordSet(`nextval setval pg_notify pg_logical_emit_message lo_creat lo_create lo_from_bytea lo_import lo_put
		lo_truncate lo_truncate64 lo_unlink lowrite`)
)

// MayWrite reports whether a text may change data, as far as the text shows. It does not see a function that a view or an operator calls. A
// call of a function that is not built in counts as a write, and so does a text longer than MaxAnalyzedBytes. facts must be the Facts of
// the text. The text ends at its first zero byte, if it has one. MayWrite does not allocate.
func MayWrite(text []byte, facts Facts) bool {
	if len(text) > MaxAnalyzedBytes {
		return true
	}
	l := NewLexer(text)
	if facts.MayAffectSession(RunsUnseenCode|TooLong) || facts.MayAffectSession(CallsUserCode) && !onlyCopiesQuery(l, facts) {
		return true
	}
	for head := l.Next(); head.Class != EndOfText; head = l.Next() {
		if head.Char != ';' && l.statementMayWrite(head) {
			return true
		}
	}
	return l.Ambiguous
}

// onlyCopiesQuery reports whether the only function call in facts is really the beginning of COPY (query), which looks like a call.
func onlyCopiesQuery(l Lexer, facts Facts) bool {
	functions := facts.Session.UserFunctions
	return len(functions) == 1 && functions[0] == "copy" && l.Is(l.Next(), "copy")
}

// statementMayWrite reports whether the statement that begins with head may write. If the result is false, it has consumed the whole
// statement.
func (l *Lexer) statementMayWrite(head Token) bool {
	if head.Char != '(' && !l.isInWordSet(head, readingCommands) {
		return true
	}
	if l.Is(head, "commit", "rollback") && l.Is(l.Peek(), "prepared") {
		return true
	}
	copiesTable := l.Is(head, "copy") && l.Peek().Char != '('
	last := head
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		switch {
		case t.Char == '(' && last.IsName() && inWordSet(bytes.Trim(l.Bytes(last), `"`), writingFunctions):
			return true
		case last.Char != '.' && l.isInWordSet(t, writingWords):
			return true
		case copiesTable && l.Is(t, "from"):
			return true
		}
		last = t
	}
	return false
}
