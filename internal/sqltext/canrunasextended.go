package sqltext

import "bytes"

// This file has the checks that are needed to run the text of a simple Query in the extended protocol, with the same answers.

// IsOneStatementWithoutParams reports whether the body of a Query certainly has at most one statement, and no parameters.
func IsOneStatementWithoutParams(body []byte) bool {
	text, rest, isTerminated := bytes.Cut(body, []byte{0})
	if !isTerminated || len(rest) > 0 {
		return false
	}
	if bytes.IndexByte(text, '$') < 0 && isSingleStatement(text) {
		return true
	}
	l := NewLexer(text)
	hasBegun, hasEnded := false, false
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		switch {
		case t.Char == ';':
			hasEnded = hasBegun
		case hasEnded, t.Class == Parameter:
			return false
		default:
			hasBegun = true
		}
	}
	return !l.Ambiguous
}

// MayFireRewriteRule reports whether a statement may be an INSERT, UPDATE or DELETE, to which a rewrite rule can add a SELECT. The server
// sends the rows of that SELECT only in answer to a simple Query.
func MayFireRewriteRule(text []byte) bool {
	l := NewLexer(text)
	head := l.nextStatementStart()
	if !l.Is(head, "with") {
		return l.Is(head, "insert", "update", "delete", "execute")
	}
	return l.skipToKeyword("insert", "update", "delete")
}

// DescribesRowsBeforeRunning reports whether a statement is a query without an INSERT, UPDATE, DELETE or MERGE. In a simple Query, the
// server sends the RowDescription of such a statement, if it has one, before running it. The server runs any other statement to completion
// first.
func DescribesRowsBeforeRunning(text []byte) bool {
	l := NewLexer(text)
	head := l.Next()
	for head.Char == '(' || head.Char == ';' {
		head = l.Next()
	}
	if !l.Is(head, "with") {
		return l.Is(head, "select", "values", "table")
	}
	last := head
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		mayBeginStatement := last.Char == '(' || last.Char == ')'
		if mayBeginStatement && l.Is(t, "insert", "update", "delete", "merge") {
			return false
		}
		last = t
	}
	return true
}
