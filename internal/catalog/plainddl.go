package catalog

import "fencepost/internal/sqltext"

// The catalog has code, and the names that lead to it. This file recognizes frequent DDL that adds neither, and so leaves the catalog
// current. All other DDL counts as Defines. That includes some statements that look harmless:
//
//   - A foreign key leads from one table to the triggers of another. Even without an action it does so for TRUNCATE … CASCADE.
//   - A new type for a column makes the server parse the column's checks and indexes again, and they may then call other functions.
//   - An operator in a check, and a function such as now() in a default, may be a user's.
//   - ALTER INDEX … RENAME also renames a table.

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

// alterParser reads the words after ALTER. It accepts only the forms that it knows, so any other syntax counts as Defines.
type alterParser struct{ sqltext.Lexer }

// effectsOfAlter takes a lexer that continues after ALTER. It returns 0 if the statement changes only the storage, the keys or the
// statistics of a relation, or restarts a sequence. It returns AltersTable if the statement also changes columns or constraints
// without adding code, and otherwise Defines.
func effectsOfAlter(l sqltext.Lexer) Effects {
	p := alterParser{l}
	if !p.accept("table") && !p.accept("index") && !p.accept("sequence") {
		return Defines
	}
	p.accept("if", "exists")
	p.accept("only")
	p.acceptName()
	var effects Effects
	for {
		actionEffects, isPlain := p.action()
		if !isPlain || p.Unsure {
			return Defines
		}
		effects |= actionEffects
		if !p.acceptSign(',') {
			break
		}
	}
	if !p.Next().Ends() {
		return Defines
	}
	return effects
}

// action reads one action. The caller must check that a comma or the end of the statement follows.
func (p *alterParser) action() (effects Effects, isPlain bool) {
	switch verb := p.Next(); {
	case p.Is(verb, "restart", "cluster", "replica"):
		return 0, p.skipOptions()
	case p.Is(verb, "set", "reset"):
		isStorage := p.Peek().Sign == '(' || p.accept("tablespace")
		return 0, isStorage && p.skipOptions()
	case p.Is(verb, "add"):
		return p.addAction()
	case p.Is(verb, "alter"):
		return p.alterColumnAction()
	case p.Is(verb, "drop"):
		return AltersTable, p.acceptDroppedObject()
	case p.Is(verb, "rename"):
		p.accept("column")
		return AltersTable, p.acceptName() && p.accept("to") && p.acceptName()
	case p.Is(verb, "validate"):
		return AltersTable, p.accept("constraint") && p.acceptName()
	}
	return 0, false
}

// addAction reads the rest of an action that begins with ADD.
func (p *alterParser) addAction() (effects Effects, isPlain bool) {
	isConstraint := p.accept("constraint") && p.acceptName()
	if p.accept("primary") || p.accept("unique") {
		return 0, p.skipOptions()
	}
	if isConstraint {
		return 0, false
	}
	p.accept("column")
	p.accept("if", "not", "exists")
	return AltersTable, p.acceptName() && p.acceptBuiltinType() && p.acceptColumnOptions()
}

// alterColumnAction reads the rest of an action that begins with ALTER.
func (p *alterParser) alterColumnAction() (effects Effects, isPlain bool) {
	p.accept("column")
	p.Next() // The column of an index has a number instead of a name.
	switch {
	case p.accept("set", "default"):
		return AltersTable, p.acceptPlainDefault()
	case p.accept("drop", "default"):
		return AltersTable, true
	}
	isAttribute := p.Is(p.Next(), "set", "drop") && p.Is(p.Next(), "not", "statistics", "storage", "compression")
	return 0, isAttribute && p.skipOptions()
}

// acceptDroppedObject reads the column or constraint after DROP. That action can remove code, and the catalog then finds too much
// until its next read, as it does after DROP TABLE.
func (p *alterParser) acceptDroppedObject() bool {
	if !p.accept("constraint") {
		p.accept("column")
	}
	p.accept("if", "exists")
	hasName := p.acceptName()
	if !p.accept("cascade") {
		p.accept("restrict")
	}
	return hasName
}

// acceptColumnOptions reads the options after the type of a new column, up to the first one that may add code.
func (p *alterParser) acceptColumnOptions() bool {
	for {
		switch {
		case p.accept("null"), p.accept("not", "null"), p.accept("unique"), p.accept("primary", "key"):
		case p.accept("collate"):
			p.acceptName()
		case p.accept("default"):
			if !p.acceptPlainDefault() {
				return false
			}
		default:
			return true
		}
	}
}

// acceptPlainDefault reads a constant or CURRENT_TIMESTAMP. The server may cast it to the column's type, but the catalog already counts
// the functions of casts for every statement, and the checks of a domain for every table that has it.
func (p *alterParser) acceptPlainDefault() bool {
	switch t := p.Next(); {
	case t.Sign == '-': // The grammar makes the sign part of the number, so no operator is called.
		return p.Next().Class == sqltext.Number
	case t.Class == sqltext.String && p.Peek().Class == sqltext.Cast:
		p.Next()
		return p.acceptBuiltinType()
	default:
		return t.Class == sqltext.String || t.Class == sqltext.Number || p.Is(t, "true", "false", "null", "current_timestamp")
	}
}

var (
	// keywordTypes are part of SQL's grammar, and mean the types of pg_catalog whatever search_path is.
	keywordTypes = []string{"smallint", "int", "integer", "bigint", "real", "float", "decimal", "numeric", "boolean", "char", "character",
		"varchar", "time", "timestamp", "interval"}
	// shadowableTypes are built-in types that the server looks up in search_path, where a user's type of the same name may come first.
	// The catalog counts the code of such a user's type for every statement, so a new column of that type adds no code either.
	shadowableTypes = []string{"text", "date", "timestamptz", "json", "jsonb", "uuid", "bytea", "inet"}
)

// acceptBuiltinType reads one of those types with its modifiers, or an array of it.
func (p *alterParser) acceptBuiltinType() bool {
	if !p.accept("double", "precision") {
		if name := p.Next(); !p.Is(name, keywordTypes...) && !p.Is(name, shadowableTypes...) {
			return false
		}
	}
	p.accept("varying")
	if p.acceptSign('(') && !p.acceptNumbersUpTo(')') {
		return false
	}
	if !p.accept("with", "time", "zone") {
		p.accept("without", "time", "zone")
	}
	for p.acceptSign('[') {
		if !p.acceptNumbersUpTo(']') {
			return false
		}
	}
	return true
}

// acceptNumbersUpTo reads a list of numbers, which may be empty, and the sign that closes it.
func (p *alterParser) acceptNumbersUpTo(closing byte) bool {
	t := p.Next()
	for t.Class == sqltext.Number || t.Sign == ',' {
		t = p.Next()
	}
	return t.Sign == closing
}

// skipOptions reads up to the end of an action whose options have no code. It reports false for a sequence's CACHE, which is in the
// catalog. It also gives up at ALTER, so that a text with many of those and no semicolon is not read again for each.
func (p *alterParser) skipOptions() bool {
	depth := 0
	for {
		t := p.Peek()
		switch {
		case t.Ends(), t.Sign == ',' && depth == 0:
			return true
		case p.Is(t, "cache", "alter"):
			return false
		case t.Sign == '(':
			depth++
		case t.Sign == ')':
			depth--
		}
		p.Next()
	}
}

// accept reads some keywords if all of them come next, in this order. Otherwise it reads nothing.
func (p *alterParser) accept(keywords ...string) bool {
	ahead := p.Lexer
	for _, keyword := range keywords {
		if !ahead.Is(ahead.Next(), keyword) {
			return false
		}
	}
	p.Lexer = ahead
	return true
}

// acceptSign reads a punctuation mark if it comes next.
func (p *alterParser) acceptSign(sign byte) bool {
	if p.Peek().Sign != sign {
		return false
	}
	p.Next()
	return true
}

// acceptName reads a name, which may be qualified.
func (p *alterParser) acceptName() bool {
	for p.Peek().IsName() {
		p.Next()
		if !p.acceptSign('.') {
			return true
		}
	}
	return false
}
