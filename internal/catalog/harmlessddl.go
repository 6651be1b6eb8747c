package catalog

import "fencepost/internal/sqltext"

// A Catalog records code, and the names that lead to that code. This file recognizes frequent forms of ALTER and CREATE INDEX that add
// neither, and so leave the catalog current. Any other ALTER, and any other CREATE of an object that is not temporary, counts as RunsDDL.
// That includes some statements that look harmless:
//
//   - A foreign key leads from one table to the triggers of another. Even a key without an action does, for TRUNCATE … CASCADE.
//   - A new type for a column makes the server parse the column's checks and indexes again, and they may then call other functions.
//   - An operator in a check, and a function such as now() in a default, may be user-defined.
//   - ALTER INDEX … RENAME also renames a table.

// isColumnsOnlyIndex reports whether the rest of a CREATE INDEX has neither an expression nor a predicate. Every expression of an index has
// parentheses of its own inside the list of columns.
func isColumnsOnlyIndex(l sqltext.Lexer) bool {
	isInList := false
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if l.Is(t, "where", "create") || isInList && t.Char == '(' {
			return false
		}
		isInList = t.Char == '(' || isInList && t.Char != ')'
	}
	return true
}

// alterParser parses the words after ALTER. It accepts only the forms that it knows, so any other syntax counts as RunsDDL.
type alterParser struct{ sqltext.Lexer }

// effectsOfAlter classifies an ALTER statement. l must be positioned after the word ALTER. The result is 0 if the statement only changes a
// relation's storage, statistics, replica identity or NOT NULL, adds a primary or unique key, or restarts a sequence. It is AltersTable if
// the statement makes other changes to columns or constraints that are known to add no code. Otherwise it is RunsDDL.
func effectsOfAlter(l sqltext.Lexer) EffectFlags {
	p := alterParser{l}
	if !p.accept("table") && !p.accept("index") && !p.accept("sequence") {
		return RunsDDL
	}
	p.accept("if", "exists")
	p.accept("only")
	p.acceptName()
	var effects EffectFlags
	for {
		actionEffects, isPlain := p.parseAction()
		if !isPlain || p.Ambiguous {
			return RunsDDL
		}
		effects |= actionEffects
		if !p.acceptSign(',') {
			break
		}
	}
	if !p.Next().EndsStatement() {
		return RunsDDL
	}
	return effects
}

// parseAction parses one action of an ALTER statement. isPlain is false if the action is unknown or may add code. The caller must check
// that a comma or the end of the statement follows.
func (p *alterParser) parseAction() (effects EffectFlags, isPlain bool) {
	switch verb := p.Next(); {
	case p.Is(verb, "restart", "cluster", "replica"):
		return 0, p.skipOptions()
	case p.Is(verb, "set", "reset"):
		isStorage := p.Peek().Char == '(' || p.accept("tablespace")
		return 0, isStorage && p.skipOptions()
	case p.Is(verb, "add"):
		return p.parseAddAction()
	case p.Is(verb, "alter"):
		return p.parseAlterColumn()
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

// parseAddAction reads the rest of an action that begins with ADD.
func (p *alterParser) parseAddAction() (effects EffectFlags, isPlain bool) {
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

// parseAlterColumn reads the rest of an action that begins with ALTER.
func (p *alterParser) parseAlterColumn() (effects EffectFlags, isPlain bool) {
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

// acceptDroppedObject reads the column or constraint after DROP. Dropping it can remove code from the table. The cached catalog then
// overstates the table's side effects until the next Fetch, as it does after DROP TABLE.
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

// acceptPlainDefault reads a default that is a constant or CURRENT_TIMESTAMP. The server may cast the value to the column's type, but that
// adds no code: the catalog already counts the functions of casts for every statement, and the checks of a domain for every table that uses
// the domain.
func (p *alterParser) acceptPlainDefault() bool {
	switch t := p.Next(); {
	case t.Char == '-': // The grammar makes the sign part of the number, so no operator is called.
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
	// shadowableTypes are built-in types that the server looks up in search_path, where a user-defined type of the same name may come
	// first. The catalog counts the code of such a user-defined type for every statement (linkShadowingType), so a new column with one of
	// these type names never adds code.
	shadowableTypes = []string{"text", "date", "timestamptz", "json", "jsonb", "uuid", "bytea", "inet"}
)

// acceptBuiltinType reads one of keywordTypes or shadowableTypes, or double precision, with any modifiers and array bounds.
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

// acceptNumbersUpTo reads a list of numbers, which may be empty, and reports whether the given character ends it.
func (p *alterParser) acceptNumbersUpTo(closing byte) bool {
	t := p.Next()
	for t.Class == sqltext.Number || t.Char == ',' {
		t = p.Next()
	}
	return t.Char == closing
}

// skipOptions reads up to the end of an action whose options contain no code. It reports false for a sequence's CACHE option, which the
// catalog records. It also gives up at the word ALTER, so that a text with many ALTERs and no semicolon is not scanned again for each of
// them.
func (p *alterParser) skipOptions() bool {
	depth := 0
	for {
		t := p.Peek()
		switch {
		case t.EndsStatement(), t.Char == ',' && depth == 0:
			return true
		case p.Is(t, "cache", "alter"):
			return false
		case t.Char == '(':
			depth++
		case t.Char == ')':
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

// acceptSign reads the given punctuation character if it comes next.
func (p *alterParser) acceptSign(sign byte) bool {
	if p.Peek().Char != sign {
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
