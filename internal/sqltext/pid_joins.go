package sqltext

import (
	"slices"
	"strings"
)

// TablesMatchedWithPID returns the tables and views that a text reads, if it requires a column named pid to equal something. PostgreSQL's
// own views are left out.
func TablesMatchedWithPID(text []byte) []string {
	var s joinScanner
	s.scan(text)
	if !s.matchesPID {
		return nil
	}
	return slices.DeleteFunc(s.tables, func(name string) bool { return strings.HasPrefix(name, "pg_") || slices.Contains(s.subqueries, name) })
}

type joinScanner struct {
	// tables are the names in FROM clauses, and subqueries are those that a WITH defines.
	tables, subqueries []string
	matchesPID         bool
}

func (s *joinScanner) scan(text []byte) {
	l := NewLexer(text)
	// isInFrom has an entry for the text, and one for each open parenthesis.
	isInFrom := []bool{false}
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		ahead, last := l, len(isInFrom)-1
		switch {
		case t.Char == '(':
			isInFrom = append(isInFrom, false)
		case t.Char == ')':
			isInFrom = isInFrom[:max(last, 1)]
		case l.Is(t, "do") && l.Peek().Class == String:
			s.scan(l.AppendUnquoted(nil, l.Next()))
		case l.Is(t, "extract") && l.acceptChar('('):
			isInFrom = append(isInFrom, false)
			l.skipToKeyword("from")
		case l.Is(t, "distinct"):
			l.acceptKeyword("from")
		case l.Is(t, "from", "join"), t.Char == ',' && isInFrom[last]:
			isInFrom[last] = true
			s.scanTable(ahead)
		case l.Is(t, "select", "where", "group", "order"), t.Char == ';':
			isInFrom[last] = false
		case l.Is(t, "natural"), l.IsNamed(t, "pid") && (ahead.acceptChar('=') || ahead.acceptKeyword("in")):
			s.matchesPID = true
		case t.Char == '=', l.Is(t, "using") && ahead.acceptChar('('):
			s.matchesPID = s.matchesPID || l.IsNamed(ahead.nextAfterQualifiers(), "pid")
		case t.IsName() && ahead.isAtSubqueryDefinition():
			s.subqueries = append(s.subqueries, l.Identifier(t))
		}
	}
}

// scanTable looks ahead at an item of a FROM clause.
func (s *joinScanner) scanTable(l Lexer) {
	if name := l.nextAfterQualifiers(); name.IsName() && !l.Is(name, "lateral") && l.Peek().Char != '(' {
		s.tables = append(s.tables, l.Identifier(name))
	}
}

// nextAfterQualifiers returns the next token, or the last part of a name with dots.
func (l *Lexer) nextAfterQualifiers() Token {
	t := l.Next()
	for l.acceptChar('.') {
		t = l.Next()
	}
	return t
}

// isAtSubqueryDefinition reports whether the name that was read last is followed by a definition, as in WITH.
func (l Lexer) isAtSubqueryDefinition() bool {
	l.readListHeads()
	return l.acceptKeyword("as") && (l.acceptChar('(') || l.Is(l.Peek(), "materialized", "not"))
}
