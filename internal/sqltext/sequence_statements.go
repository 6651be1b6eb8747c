package sqltext

import "strconv"

// InsertedRow describes the first row of an INSERT … VALUES.
type InsertedRow struct {
	// Table is the table's name as it was written.
	Table string
	// GivenColumns are the columns that do not get their default. If the INSERT lists no columns, GivenPositions has their positions
	// instead, which begin at 1.
	GivenColumns, GivenPositions []string
}

// IsInsert reports whether a text begins with INSERT.
func IsInsert(text []byte) bool {
	l := NewLexer(text)
	return l.acceptKeyword("insert")
}

// ParseInsertedRow parses a text that begins with INSERT … VALUES or INSERT … DEFAULT VALUES. It returns false for any other text.
func ParseInsertedRow(text []byte) (row InsertedRow, ok bool) {
	l := NewLexer(text)
	if !l.acceptKeyword("insert") || !l.acceptKeyword("into") {
		return row, false
	}
	row.Table = string(l.Bytes(l.Next()))
	if l.acceptChar('.') {
		row.Table += "." + string(l.Bytes(l.Next()))
	}
	if l.acceptKeyword("as") {
		l.Next()
	}
	if l.acceptKeyword("default") {
		return row, !l.Ambiguous
	}
	columns := l.readListHeads()
	if !l.acceptKeyword("values") {
		return row, false
	}
	values := l.readListHeads()
	for i, value := range values {
		switch {
		case l.Is(value, "default"):
		case i < len(columns):
			row.GivenColumns = append(row.GivenColumns, l.Identifier(columns[i]))
		default:
			row.GivenPositions = append(row.GivenPositions, strconv.Itoa(i+1))
		}
	}
	return row, len(values) > 0 && !l.Ambiguous
}

// readListHeads reads a list in parentheses, and returns the first token of each item. It returns nil if no such list comes next, or
// if an item such as (r).* stands for several.
func (l *Lexer) readListHeads() (heads []Token) {
	if !l.acceptChar('(') {
		return nil
	}
	heads = append(heads, l.Peek())
	for depth := 1; depth > 0; {
		switch t := l.Next(); {
		case t.EndsStatement(), t.Char == '.' && l.Peek().Char == '*':
			return nil
		case t.Char == '(' || t.Char == '[':
			depth++
		case t.Char == ')' || t.Char == ']':
			depth--
		case t.Char == ',' && depth == 1:
			heads = append(heads, l.Peek())
		}
	}
	return heads
}

// SequenceRead is a statement that does nothing but select lastval(), or currval() of a constant or a parameter.
type SequenceRead struct {
	IsLastval bool
	// Sequence is the argument of currval() if that is a constant. Otherwise Parameter is the n of $n.
	Sequence  string
	Parameter int
}

// ParseSequenceRead parses a text that is a single SequenceRead. It returns false for any other text.
func ParseSequenceRead(text []byte) (read SequenceRead, ok bool) {
	l := NewLexer(text)
	if !l.acceptKeyword("select") {
		return read, false
	}
	function := l.nextAfterPgCatalog()
	if !l.IsNamed(function, "lastval", "currval") || !l.acceptChar('(') {
		return read, false
	}
	switch t := l.Peek(); {
	case l.IsNamed(function, "lastval"):
		read.IsLastval = true
	case t.Class == String:
		read.Sequence = string(l.AppendUnquoted(nil, l.Next()))
	case t.Class == Parameter:
		read.Parameter, _ = strconv.Atoi(string(l.Bytes(l.Next())[1:]))
	}
	if !l.acceptChar(')') {
		return read, false
	}
	if l.acceptKeyword("as") {
		l.Next()
	}
	return read, l.nextStatementStart().Class == EndOfText && !l.Ambiguous
}
