package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// This file evaluates the expressions that build dynamic SQL, as far as the source of a function shows their values.

// evaluatedString is the value of an expression that builds dynamic SQL. In text, a wildcard (computedPlaceholder) stands for each part
// that is computed at run time.
type evaluatedString struct {
	text      []byte
	certainty stringCertainty
	isNull    bool
	isBoolean bool // The text is "true" or "false".
}

// stringCertainty says how much is known of an evaluatedString. A text is as certain as the least certain of its parts.
type stringCertainty uint8

const (
	anySQL       stringCertainty = iota // A wildcard may stand for any SQL.
	safelyQuoted                        // Each wildcard stands for a name, a number or the contents of a literal.
	exactText                           // The text is exact.
)

func unknownString() evaluatedString { return evaluatedString{text: []byte(computedPlaceholder)} }

func computedName() evaluatedString {
	return evaluatedString{text: []byte(computedPlaceholder), certainty: safelyQuoted}
}

// concat is the operator ||. It may reuse the memory of b.
func (b evaluatedString) concat(next evaluatedString) evaluatedString {
	if b.isNull || next.isNull {
		return evaluatedString{text: append(b.text, computedPlaceholder...)}
	}
	return evaluatedString{text: append(b.text, next.text...), certainty: min(b.certainty, next.certainty)}
}

// castTo converts b to the type that a token names.
func (b evaluatedString) castTo(l *sqltext.Lexer, typ sqltext.Token) evaluatedString {
	switch {
	case l.Is(typ, "text", "varchar"), l.Is(typ, "name") && len(b.text) <= sqltext.MaxNameBytes:
		b.isBoolean = false
		return b
	case l.Is(typ, "boolean", "bool") && b.isBoolean:
		return b
	case l.Is(typ, "regclass", "regtype", "regnamespace", "int", "integer", "bigint"):
		return computedName()
	}
	return b.concat(unknownString())
}

const (
	// maxExpressionDepth bounds the nesting of parentheses and calls that are evaluated.
	maxExpressionDepth = 8
	// maxGrowth bounds the bytes that are built for each byte of a source text. Nested calls of format can multiply a text.
	maxGrowth = 32
)

// isOverBudget reports whether the analysis of this source text has read ahead or built too many bytes, relative to the text's length. From
// then on its expressions evaluate to unknownString.
func (r *sourceText) isOverBudget() bool {
	return r.lookaheadBytes >= 16*len(r.l.Text()) || r.builtBytes >= maxGrowth*len(r.l.Text())
}

// evalStringAt evaluates the expression that begins at an offset. The lexer that it returns continues after the expression.
func (r *sourceText) evalStringAt(start int) (evaluatedString, sqltext.Lexer) {
	l := r.l
	l.Seek(start)
	if r.isOverBudget() {
		return unknownString(), l
	}
	value := r.evalExpression(&l, 0)
	r.lookaheadBytes += l.Peek().End - start
	return value, l
}

// evalExpression reads operands that are joined by ||.
func (r *sourceText) evalExpression(l *sqltext.Lexer, depth int) evaluatedString {
	value := r.evalOperand(l, depth)
	for isConcatOperator(l, l.Peek()) {
		l.Next()
		value = value.concat(r.evalOperand(l, depth))
	}
	return value
}

func isConcatOperator(l *sqltext.Lexer, t sqltext.Token) bool {
	return t.Class == sqltext.Operator && string(l.Bytes(t)) == "||"
}

func endsOperand(l *sqltext.Lexer, t sqltext.Token) bool {
	return t.EndsStatement() || t.Char == ',' || t.Char == ')' || isConcatOperator(l, t) || l.Is(t, "as", "into", "using", "loop")
}

// evalOperand evaluates one operand of ||. It consumes the whole operand, even if it understands only the beginning.
func (r *sourceText) evalOperand(l *sqltext.Lexer, depth int) evaluatedString {
	value := unknownString()
	if depth <= maxExpressionDepth && !r.isOverBudget() {
		value = r.evalPrimary(l, depth)
	}
	for l.Peek().Class == sqltext.Cast {
		l.Next()
		value = value.castTo(l, l.Next())
	}
	r.builtBytes += len(value.text)
	if endsOperand(l, l.Peek()) {
		return value
	}
	for !endsOperand(l, l.Peek()) {
		if t := l.Next(); t.Char == '(' || t.Char == '[' {
			skipToClosing(l)
		}
	}
	return value.concat(unknownString())
}

// skipToClosing advances l past the closing token of the parenthesis or bracket that is open, but not past the end of the statement.
func skipToClosing(l *sqltext.Lexer) {
	for depth := 1; depth > 0 && !l.Peek().EndsStatement(); {
		switch l.Next().Char {
		case '(', '[':
			depth++
		case ')', ']':
			depth--
		}
	}
}

// evalPrimary evaluates a literal, a name, a call or an expression in parentheses. For anything else it consumes no token and returns
// unknownString.
func (r *sourceText) evalPrimary(l *sqltext.Lexer, depth int) evaluatedString {
	switch t := l.Peek(); {
	case t.Class == sqltext.String, t.Class == sqltext.Number, l.Is(t, "true", "false", "null"):
		return evalLiteral(l, l.Next())
	case t.Char == '(':
		l.Next()
		return expectClosingParen(l, r.evalExpression(l, depth+1))
	case !t.IsName() || endsOperand(l, t):
		return unknownString()
	}
	name := l.Next()
	if l.Is(name, "pg_catalog") && l.Peek().Char == '.' {
		l.Next()
		name = l.Next()
	}
	switch {
	case l.Peek().Char == '(':
		l.Next()
		return r.evalCall(l, name, depth+1)
	case l.Is(name, "tg_table_name", "tg_table_schema", "tg_relname"):
		return computedName()
	}
	return r.constantValueOf(name)
}

// expectClosingParen consumes the closing parenthesis that should follow value. If other tokens come first, it skips them and appends an
// unknown part to value.
func expectClosingParen(l *sqltext.Lexer, value evaluatedString) evaluatedString {
	if l.Peek().Char != ')' {
		value = value.concat(unknownString())
	}
	skipToClosing(l)
	return value
}

func evalLiteral(l *sqltext.Lexer, t sqltext.Token) evaluatedString {
	written := l.Bytes(t)
	switch {
	case l.Is(t, "null"):
		return evaluatedString{certainty: exactText, isNull: true}
	case l.Is(t, "true", "false"):
		return evaluatedString{text: sqltext.LowerInPlace(slices.Clone(written)), certainty: exactText, isBoolean: true}
	case t.Class == sqltext.Number:
		isPrintedAsWritten := len(bytes.Trim(written, "0123456789")) == 0 && (written[0] != '0' || len(written) == 1)
		if !isPrintedAsWritten {
			return unknownString()
		}
		return evaluatedString{text: slices.Clone(written), certainty: exactText}
	}
	value := evaluatedString{text: l.AppendUnquoted(nil, t), certainty: exactText}
	prefix := written[0] | 0x20
	isBitString := prefix == 'b' || prefix == 'x'
	// In an ordinary string, standard_conforming_strings decides what a backslash means.
	dependsOnSetting := (written[0] == '\'' || prefix == 'n') && bytes.Contains(written, []byte(`\`))
	// The source text may itself be dynamic SQL, so a literal may contain a wildcard.
	hasWildcard := bytes.Contains(value.text, []byte(computedPlaceholder))
	if isBitString || dependsOnSetting || hasWildcard {
		value.certainty = safelyQuoted
	}
	return value
}

// evalCall evaluates a function call. l is positioned just after the opening parenthesis.
func (r *sourceText) evalCall(l *sqltext.Lexer, function sqltext.Token, depth int) evaluatedString {
	args := r.evalExpressionList(l, depth)
	value := unknownString()
	switch {
	case l.Is(function, "format"):
		value = r.evalFormat(args[0], args[1:])
	case len(args) > 1:
	case l.Is(function, "quote_ident"):
		value = args[0].quoteIdent()
	case l.Is(function, "quote_nullable"), l.Is(function, "quote_literal") && !args[0].isNull:
		value = args[0].quoteNullable()
	case l.Is(function, "cast") && l.Is(l.Peek(), "as"):
		l.Next()
		value = args[0].castTo(l, l.Next())
	}
	return expectClosingParen(l, value)
}

// evalExpressionList reads one or more expressions with commas between them.
func (r *sourceText) evalExpressionList(l *sqltext.Lexer, depth int) []evaluatedString {
	values := []evaluatedString{r.evalExpression(l, depth)}
	for l.Peek().Char == ',' {
		l.Next()
		values = append(values, r.evalExpression(l, depth))
	}
	return values
}

// evalFormat evaluates a call of format (PostgreSQL manual, "String Functions and Operators"). It gives up at a specifier that has a width,
// and the result then has the certainty anySQL.
func (r *sourceText) evalFormat(pattern evaluatedString, args []evaluatedString) evaluatedString {
	result := evaluatedString{certainty: pattern.certainty}
	// A computed part of the pattern may contain specifiers too, which would shift the known specifiers to later arguments.
	mayShift := bytes.Contains(pattern.text, []byte(computedPlaceholder))
	for next, rest := 1, pattern.text; !r.isOverBudget(); rest = rest[1:] {
		before, specifier, found := bytes.Cut(rest, []byte("%"))
		result.text = append(result.text, before...)
		if !found {
			return result
		}
		rest = specifier
		if bytes.HasPrefix(rest, []byte("%")) {
			result.text = append(result.text, '%')
			continue
		}
		digits := len(rest) - len(bytes.TrimLeft(rest, "0123456789"))
		if digits > 0 && digits < 4 && bytes.HasPrefix(rest[digits:], []byte("$")) {
			next, rest = int(parseUintOrZero(rest[:digits])), rest[digits+1:]
		}
		if len(rest) == 0 || !slices.Contains([]byte("sIL"), rest[0]) {
			return evaluatedString{text: slices.Concat(result.text, []byte("%"), specifier)}
		}
		arg := unknownString()
		if next > 0 && next <= len(args) && !mayShift {
			arg = args[next-1]
		}
		piece := arg.formatAs(rest[0])
		r.builtBytes += len(piece.text)
		result = result.concat(piece)
		next++
	}
	return unknownString()
}

// formatAs returns the text that format writes for %s, %I or %L.
func (b evaluatedString) formatAs(specifier byte) evaluatedString {
	if b.isBoolean { // format uses the type's output function, which writes t or f.
		b.text = b.text[:1]
	}
	switch specifier {
	case 'I':
		return b.quoteIdent()
	case 'L':
		return b.quoteNullable()
	}
	return evaluatedString{text: b.text, certainty: b.certainty}
}

// substituteUsingParams replaces $1, $2 and so on in dynamic SQL by the matching arguments of USING, where those are constants. l is
// positioned just after the expression of the EXECUTE.
func (r *sourceText) substituteUsingParams(text []byte, l sqltext.Lexer) []byte {
	if !bytes.Contains(text, []byte("$")) || r.isOverBudget() {
		return text
	}
	args := r.evalUsingArguments(l)
	var bound []byte
	copied := 0
	sql := sqltext.NewLexer(text)
	for t := sql.Next(); t.Class != sqltext.EndOfText; t = sql.Next() {
		// A prepared statement and a function have parameters of their own.
		if sql.Is(t, "prepare", "function", "procedure") || sql.Ambiguous || r.isOverBudget() {
			return text
		}
		if t.Class != sqltext.Parameter {
			continue
		}
		n := int(parseUintOrZero(sql.Bytes(t)[1:]))
		if n < 1 || n > len(args) || args[n-1].certainty != exactText {
			continue
		}
		literal := args[n-1].quoteNullable().text
		r.builtBytes += len(literal)
		bound = append(bound, text[copied:t.Start]...)
		bound = append(bound, ' ') // The literal may begin with a letter, as in E'…'.
		bound = append(bound, literal...)
		copied = t.End
	}
	return append(bound, text[copied:]...)
}

// evalUsingArguments reads the USING of an EXECUTE, which may come before or after INTO. It returns nil if there is none.
func (r *sourceText) evalUsingArguments(l sqltext.Lexer) (args []evaluatedString) {
	first := l.Next()
	t := first
	if l.Is(t, "into") {
		for !t.EndsStatement() && !l.Is(t, "using") {
			t = l.Next()
		}
	}
	if l.Is(t, "using") {
		args = r.evalExpressionList(&l, 0)
	}
	r.lookaheadBytes += l.Peek().Start - first.Start
	return args
}
