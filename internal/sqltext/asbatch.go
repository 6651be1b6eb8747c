package sqltext

import "bytes"

// This file has what it takes to run the text of a Query in the extended protocol, with the same answers.

// FitsParse reports whether the body of a Query is certainly one statement without parameters.
func FitsParse(body []byte) bool {
	text, rest, isTerminated := bytes.Cut(body, []byte{0})
	if !isTerminated || len(rest) > 0 {
		return false
	}
	if bytes.IndexByte(text, '$') < 0 && single(text) {
		return true
	}
	l := Lex(text)
	hasBegun, hasEnded := false, false
	for t := l.Next(); t.Class != End; t = l.Next() {
		switch {
		case t.Sign == ';':
			hasEnded = hasBegun
		case hasEnded, t.Class == Parameter:
			return false
		default:
			hasBegun = true
		}
	}
	return !l.Unsure
}

// MayFireRule reports whether a statement may be an INSERT, UPDATE or DELETE, to which a rule can add a SELECT. The server sends
// those rows only in answer to a Query.
func MayFireRule(text []byte) bool {
	l := Lex(text)
	head := l.nextHead()
	if !l.Is(head, "with") {
		return l.Is(head, "insert", "update", "delete", "execute")
	}
	return l.restHas("insert", "update", "delete")
}

// StreamsRows reports whether a statement is a query that changes no table itself. In a Query the server describes the rows of such a
// statement before it runs. It runs any other statement to its end first.
func StreamsRows(text []byte) bool {
	l := Lex(text)
	head := l.Next()
	for head.Sign == '(' || head.Sign == ';' {
		head = l.Next()
	}
	if !l.Is(head, "with") {
		return l.Is(head, "select", "values", "table")
	}
	last := head
	for t := l.Next(); !t.Ends(); t = l.Next() {
		mayBeginStatement := last.Sign == '(' || last.Sign == ')'
		if mayBeginStatement && l.Is(t, "insert", "update", "delete", "merge") {
			return false
		}
		last = t
	}
	return true
}
