package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// This file evaluates the expressions that build dynamic SQL, as far as the source of a function shows their values.

// builtText is the value of such an expression. A wildcard stands for each part that is computed at run time.
type builtText struct {
	text      []byte
	certainty certainty
	isNull    bool
	isBoolean bool // The text is "true" or "false".
}

// certainty says how much is known of a builtText. A text is as certain as the least certain of its parts.
type certainty uint8

const (
	anySQL   certainty = iota // A wildcard may stand for any SQL.
	bounded                   // Each wildcard stands for a name, a number or the contents of a literal.
	constant                  // The text is exact.
)

func unknownText() builtText { return builtText{text: []byte(wildcard)} }

func computedName() builtText { return builtText{text: []byte(wildcard), certainty: bounded} }

// followedBy is the operator ||. It may reuse the memory of b.
func (b builtText) followedBy(next builtText) builtText {
	if b.isNull || next.isNull {
		return builtText{text: append(b.text, wildcard...)}
	}
	return builtText{text: append(b.text, next.text...), certainty: min(b.certainty, next.certainty)}
}

// castTo converts b to the type that a token names.
func (b builtText) castTo(l *sqltext.Lexer, typ sqltext.Token) builtText {
	switch {
	case l.Is(typ, "text", "varchar"), l.Is(typ, "name") && len(b.text) <= sqltext.MaxName:
		b.isBoolean = false
		return b
	case l.Is(typ, "boolean", "bool") && b.isBoolean:
		return b
	case l.Is(typ, "regclass", "regtype", "regnamespace", "int", "integer", "bigint"):
		return computedName()
	}
	return b.followedBy(unknownText())
}

const (
	// maxExpressionDepth bounds the nesting of parentheses and calls that are evaluated.
	maxExpressionDepth = 8
	// maxGrowth bounds the bytes that are built from each byte of a source. Nested calls of format can multiply a text.
	maxGrowth = 32
)

// isExhausted reports whether a source has used up its time or memory. Its expressions are unknown from then on.
func (r *source) isExhausted() bool {
	return r.ahead >= 16*len(r.l.Text()) || r.built >= maxGrowth*len(r.l.Text())
}

// textAt evaluates the expression that begins at an offset. The lexer that it returns continues after the expression.
func (r *source) textAt(start int) (builtText, sqltext.Lexer) {
	l := r.l
	l.Seek(start)
	if r.isExhausted() {
		return unknownText(), l
	}
	value := r.expression(&l, 0)
	r.ahead += l.Peek().End - start
	return value, l
}

// expression reads operands that are joined by ||.
func (r *source) expression(l *sqltext.Lexer, depth int) builtText {
	value := r.operandText(l, depth)
	for concatenates(l, l.Peek()) {
		l.Next()
		value = value.followedBy(r.operandText(l, depth))
	}
	return value
}

func concatenates(l *sqltext.Lexer, t sqltext.Token) bool {
	return t.Class == sqltext.Operator && string(l.Bytes(t)) == "||"
}

func endsOperand(l *sqltext.Lexer, t sqltext.Token) bool {
	return t.Ends() || t.Sign == ',' || t.Sign == ')' || concatenates(l, t) || l.Is(t, "as", "into", "using", "loop")
}

// operandText reads up to the end of an operand of ||, even if it understands only the beginning.
func (r *source) operandText(l *sqltext.Lexer, depth int) builtText {
	value := unknownText()
	if depth <= maxExpressionDepth && !r.isExhausted() {
		value = r.primary(l, depth)
	}
	for l.Peek().Class == sqltext.Cast {
		l.Next()
		value = value.castTo(l, l.Next())
	}
	r.built += len(value.text)
	if endsOperand(l, l.Peek()) {
		return value
	}
	for !endsOperand(l, l.Peek()) {
		if t := l.Next(); t.Sign == '(' || t.Sign == '[' {
			skipToClosing(l)
		}
	}
	return value.followedBy(unknownText())
}

// skipToClosing reads past the end of the parenthesis or bracket that is open, but not past the end of the statement.
func skipToClosing(l *sqltext.Lexer) {
	for depth := 1; depth > 0 && !l.Peek().Ends(); {
		switch l.Next().Sign {
		case '(', '[':
			depth++
		case ')', ']':
			depth--
		}
	}
}

// primary reads a literal, a name, a call or an expression in parentheses. It reads nothing else.
func (r *source) primary(l *sqltext.Lexer, depth int) builtText {
	switch t := l.Peek(); {
	case t.Class == sqltext.String, t.Class == sqltext.Number, l.Is(t, "true", "false", "null"):
		return literalText(l, l.Next())
	case t.Sign == '(':
		l.Next()
		return closed(l, r.expression(l, depth+1))
	case !t.IsName() || endsOperand(l, t):
		return unknownText()
	}
	name := l.Next()
	if l.Is(name, "pg_catalog") && l.Peek().Sign == '.' {
		l.Next()
		name = l.Next()
	}
	switch {
	case l.Peek().Sign == '(':
		l.Next()
		return r.callText(l, name, depth+1)
	case l.Is(name, "tg_table_name", "tg_table_schema", "tg_relname"):
		return computedName()
	}
	return r.constantVariable(name)
}

// closed reads the parenthesis that must follow a value.
func closed(l *sqltext.Lexer, value builtText) builtText {
	if l.Peek().Sign != ')' {
		value = value.followedBy(unknownText())
	}
	skipToClosing(l)
	return value
}

func literalText(l *sqltext.Lexer, t sqltext.Token) builtText {
	written := l.Bytes(t)
	switch {
	case l.Is(t, "null"):
		return builtText{certainty: constant, isNull: true}
	case l.Is(t, "true", "false"):
		return builtText{text: sqltext.Lower(slices.Clone(written)), certainty: constant, isBoolean: true}
	case t.Class == sqltext.Number:
		isPrintedAsWritten := len(bytes.Trim(written, "0123456789")) == 0 && (written[0] != '0' || len(written) == 1)
		if !isPrintedAsWritten {
			return unknownText()
		}
		return builtText{text: slices.Clone(written), certainty: constant}
	}
	value := builtText{text: l.AppendValue(nil, t), certainty: constant}
	prefix := written[0] | 0x20
	isBitString := prefix == 'b' || prefix == 'x'
	// In an ordinary string, standard_conforming_strings decides what a backslash means.
	dependsOnSetting := (written[0] == '\'' || prefix == 'n') && bytes.Contains(written, []byte(`\`))
	// The source may itself be dynamic SQL.
	hasWildcard := bytes.Contains(value.text, []byte(wildcard))
	if isBitString || dependsOnSetting || hasWildcard {
		value.certainty = bounded
	}
	return value
}

// callText reads a call from after its parenthesis.
func (r *source) callText(l *sqltext.Lexer, function sqltext.Token, depth int) builtText {
	args := r.expressions(l, depth)
	value := unknownText()
	switch {
	case l.Is(function, "format"):
		value = r.format(args[0], args[1:])
	case len(args) > 1:
	case l.Is(function, "quote_ident"):
		value = args[0].asIdentifier()
	case l.Is(function, "quote_nullable"), l.Is(function, "quote_literal") && !args[0].isNull:
		value = args[0].asLiteral()
	case l.Is(function, "cast") && l.Is(l.Peek(), "as"):
		l.Next()
		value = args[0].castTo(l, l.Next())
	}
	return closed(l, value)
}

// expressions reads one or more expressions with commas between them.
func (r *source) expressions(l *sqltext.Lexer, depth int) []builtText {
	values := []builtText{r.expression(l, depth)}
	for l.Peek().Sign == ',' {
		l.Next()
		values = append(values, r.expression(l, depth))
	}
	return values
}

// format evaluates a call of format (manual, "String Functions and Operators"). It stops at a specifier that has a width.
func (r *source) format(pattern builtText, args []builtText) builtText {
	result := builtText{certainty: pattern.certainty}
	// A computed part of the pattern may have specifiers of its own, which move the others on to later arguments.
	mayShift := bytes.Contains(pattern.text, []byte(wildcard))
	for next, rest := 1, pattern.text; !r.isExhausted(); rest = rest[1:] {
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
			next, rest = int(number(rest[:digits])), rest[digits+1:]
		}
		if len(rest) == 0 || !slices.Contains([]byte("sIL"), rest[0]) {
			return builtText{text: slices.Concat(result.text, []byte("%"), specifier)}
		}
		arg := unknownText()
		if next > 0 && next <= len(args) && !mayShift {
			arg = args[next-1]
		}
		piece := arg.formatted(rest[0])
		r.built += len(piece.text)
		result = result.followedBy(piece)
		next++
	}
	return unknownText()
}

// formatted returns the text that format writes for %s, %I or %L.
func (b builtText) formatted(specifier byte) builtText {
	if b.isBoolean { // format uses the type's output function, which writes t or f.
		b.text = b.text[:1]
	}
	switch specifier {
	case 'I':
		return b.asIdentifier()
	case 'L':
		return b.asLiteral()
	}
	return builtText{text: b.text, certainty: b.certainty}
}

// withParameters replaces $1, $2 and so on in dynamic SQL by those arguments of USING that are constants. l continues after the
// expression of the EXECUTE.
func (r *source) withParameters(text []byte, l sqltext.Lexer) []byte {
	if !bytes.Contains(text, []byte("$")) || r.isExhausted() {
		return text
	}
	args := r.usingArguments(l)
	var bound []byte
	copied := 0
	sql := sqltext.Lex(text)
	for t := sql.Next(); t.Class != sqltext.End; t = sql.Next() {
		// A prepared statement and a function have parameters of their own.
		if sql.Is(t, "prepare", "function", "procedure") || sql.Unsure || r.isExhausted() {
			return text
		}
		if t.Class != sqltext.Parameter {
			continue
		}
		n := int(number(sql.Bytes(t)[1:]))
		if n < 1 || n > len(args) || args[n-1].certainty != constant {
			continue
		}
		literal := args[n-1].asLiteral().text
		r.built += len(literal)
		bound = append(bound, text[copied:t.Start]...)
		bound = append(bound, ' ') // The literal may begin with a letter.
		bound = append(bound, literal...)
		copied = t.End
	}
	return append(bound, text[copied:]...)
}

// usingArguments reads the USING of an EXECUTE, which may come before or after INTO. It returns nil if there is none.
func (r *source) usingArguments(l sqltext.Lexer) (args []builtText) {
	first := l.Next()
	t := first
	if l.Is(t, "into") {
		for !t.Ends() && !l.Is(t, "using") {
			t = l.Next()
		}
	}
	if l.Is(t, "using") {
		args = r.expressions(&l, 0)
	}
	r.ahead += l.Peek().Start - first.Start
	return args
}
