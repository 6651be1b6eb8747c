package sqltext

import "bytes"

var (
	// readingCommands are the first words of statements that change no data by themselves. COMMIT is among them, because it only
	// confirms what earlier statements have written.
	readingCommands = keywords(`select values table with show set reset discard begin start commit end rollback abort savepoint release
		declare fetch move close deallocate listen unlisten explain copy wait`)
	// writingWords make a write of such a statement, as in WITH … INSERT, SELECT INTO or EXPLAIN ANALYZE EXECUTE.
	writingWords = keywords(`insert update delete merge into create refresh execute`)
	// writingFunctions are the built-in functions that change data.
	writingFunctions = keywords(`nextval setval pg_notify pg_logical_emit_message lo_creat lo_create lo_from_bytea lo_import lo_put
		lo_truncate lo_truncate64 lo_unlink lowrite`)
)

// MayWrite reports whether a text may change data, as far as the text shows: it does not see a function that a view or an operator
// calls. A call of a function that is not built in counts as a write, and so does a text above MaxRead.
// facts are those of the text, which a zero byte ends if it has
// one. It does not allocate.
func MayWrite(text []byte, facts Facts) bool {
	if len(text) > MaxRead {
		return true
	}
	l := Lex(text)
	if facts.May(Hidden|TooLong) || facts.May(Calls) && !onlyCopiesQuery(l, facts) {
		return true
	}
	for head := l.Next(); head.Class != End; head = l.Next() {
		if head.Sign != ';' && l.statementMayWrite(head) {
			return true
		}
	}
	return l.Unsure
}

// onlyCopiesQuery reports whether the only call in facts is the beginning of COPY (query), which looks like one.
func onlyCopiesQuery(l Lexer, facts Facts) bool {
	functions := facts.Session.Functions
	return len(functions) == 1 && functions[0] == "copy" && l.Is(l.Next(), "copy")
}

// statementMayWrite reads the statement that begins with head, to its end unless it may write.
func (l *Lexer) statementMayWrite(head Token) bool {
	if head.Sign != '(' && !l.among(head, readingCommands) {
		return true
	}
	if l.Is(head, "commit", "rollback") && l.Is(l.Peek(), "prepared") {
		return true
	}
	copiesTable := l.Is(head, "copy") && l.Peek().Sign != '('
	last := head
	for t := l.Next(); !t.Ends(); t = l.Next() {
		switch {
		case t.Sign == '(' && last.IsName() && known(bytes.Trim(l.Bytes(last), `"`), writingFunctions):
			return true
		case last.Sign != '.' && l.among(t, writingWords):
			return true
		case copiesTable && l.Is(t, "from"):
			return true
		}
		last = t
	}
	return false
}
