package catalog

import "fencepost/internal/sqltext"

// The catalog has code, and the names that lead to it. This file recognizes frequent DDL that adds neither, and so leaves the catalog
// current. All other DDL counts as Defines.

// isPlainIndex reports whether the rest of a CREATE INDEX has neither an expression nor a predicate. Every expression of an index has
// parentheses of its own inside the list of columns.
func isPlainIndex(l sqltext.Lexer) bool {
	isInList := false
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if l.Is(t, "where", "create") || isInList && t.Sign == '(' {
			return false
		}
		isInList = t.Sign == '(' || isInList && t.Sign != ')'
	}
	return true
}

// isPlainAlter reports whether the words after ALTER change only the storage, the keys or the statistics of a relation, or restart a sequence.
func isPlainAlter(l sqltext.Lexer) bool {
	if !l.Is(l.Next(), "table", "index", "sequence") {
		return false
	}
	t := l.Next()
	if l.Is(t, "if") && l.Is(l.Peek(), "exists") {
		l.Next()
		t = l.Next()
	}
	if l.Is(t, "only") {
		l.Next()
	}
	for l.Peek().Sign == '.' {
		l.Next()
		l.Next()
	}
	return isPlainAction(&l) && endsAfterAction(&l)
}

// isPlainAction reads the first words of an action of ALTER.
func isPlainAction(l *sqltext.Lexer) bool {
	switch verb := l.Next(); {
	case l.Is(verb, "restart", "cluster", "replica"):
		return true
	case l.Is(verb, "set", "reset"):
		return l.Peek().Sign == '(' || l.Is(l.Peek(), "tablespace")
	case l.Is(verb, "add"):
		if l.Is(l.Peek(), "constraint") {
			l.Next()
			l.Next()
		}
		return l.Is(l.Next(), "primary", "unique")
	case l.Is(verb, "alter"):
		if l.Is(l.Next(), "column") {
			l.Next()
		}
		return l.Is(l.Next(), "set", "drop") && l.Is(l.Next(), "not", "statistics", "storage", "compression")
	}
	return false
}

// endsAfterAction reports whether no second action follows. A sequence's options need no comma, and its CACHE is in the catalog.
func endsAfterAction(l *sqltext.Lexer) bool {
	depth := 0
	for t := l.Next(); !t.Ends(); t = l.Next() {
		switch {
		case t.Sign == '(':
			depth++
		case t.Sign == ')':
			depth--
		case t.Sign == ',' && depth == 0, l.Is(t, "cache", "alter"):
			return false
		}
	}
	return true
}
