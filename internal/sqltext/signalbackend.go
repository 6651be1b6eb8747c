package sqltext

import "strconv"

const (
	cancelBackend    = "pg_cancel_backend"
	terminateBackend = "pg_terminate_backend"
)

// SignalBackendCall is a statement that does nothing but call pg_cancel_backend() or pg_terminate_backend().
type SignalBackendCall struct {
	Terminates bool
	// Arguments are the process ID, and the timeout if there is one.
	Arguments []IntegerArgument
	// Column is the name of the result column.
	Column string
}

// IntegerArgument is an argument of pg_cancel_backend() or pg_terminate_backend(): a constant or a parameter such as $1, with any casts.
type IntegerArgument struct {
	// Parameter is the n of $n, or 0 for a constant. Text holds a constant's value, without its quotes.
	Parameter int
	Text      string
	// CastSizes are the sizes in bytes of the integer types to which the argument is cast, the innermost first.
	CastSizes []int
}

// ParseSignalBackendCall parses a text that is a single SignalBackendCall. It returns false for any other text, and for a call whose
// arguments a server would have to compute.
func ParseSignalBackendCall(text []byte) (SignalBackendCall, bool) {
	l := NewLexer(text)
	if !l.acceptKeyword("select") {
		return SignalBackendCall{}, false
	}
	if l.acceptChar('*') && !l.acceptKeyword("from") {
		return SignalBackendCall{}, false
	}
	function := l.nextAfterPgCatalog()
	if !l.IsNamed(function, cancelBackend, terminateBackend) || !l.acceptChar('(') {
		return SignalBackendCall{}, false
	}
	s := SignalBackendCall{Terminates: l.IsNamed(function, terminateBackend), Column: l.Identifier(function)}
	for hasMore := true; hasMore; hasMore = s.Terminates && len(s.Arguments) == 1 && l.acceptChar(',') {
		argument, isInteger := l.parseIntegerArgument(maxIntegerDepth)
		if !isInteger {
			return SignalBackendCall{}, false
		}
		s.Arguments = append(s.Arguments, argument)
	}
	if !l.acceptChar(')') {
		return SignalBackendCall{}, false
	}
	if l.acceptKeyword("as") || l.Peek().IsName() && !l.isInWordSet(l.Peek(), noBareLabels) {
		s.Column = l.Identifier(l.Next())
	}
	return s, s.Column != "" && l.nextStatementStart().Class == EndOfText && !l.Ambiguous
}

// noBareLabels are the keywords that can be a column label only after AS.
var noBareLabels = wordSet(`array char character create day except fetch filter for from grant group having hour intersect into isnull
	limit minute month notnull offset on order over overlaps precision returning second to union varying where window with within without year`)

// maxIntegerDepth bounds the parentheses around an argument.
const maxIntegerDepth = 8

func (l *Lexer) parseIntegerArgument(depth int) (n IntegerArgument, ok bool) {
	switch t := l.Next(); {
	case depth == 0:
	case t.Class == Number:
		n.Text = string(l.Bytes(t))
		ok = true
	case t.Class == String && l.Bytes(t)[0] == '\'':
		n.Text = string(l.AppendUnquoted(nil, t))
		ok = true
	case t.Class == Parameter:
		n.Parameter, _ = strconv.Atoi(string(l.Bytes(t)[1:]))
		ok = n.Parameter > 0
	case t.Char == '(':
		n, ok = l.parseIntegerArgument(depth - 1)
		ok = ok && l.acceptChar(')')
	case l.Is(t, "cast") && l.acceptChar('('):
		n, ok = l.parseIntegerArgument(depth - 1)
		hasType := l.acceptKeyword("as") && l.parseIntegerCast(&n)
		ok = ok && hasType && l.acceptChar(')')
	}
	for ok && l.Peek().Class == Cast {
		l.Next()
		ok = l.parseIntegerCast(&n)
	}
	return n, ok
}

// parseIntegerCast reads the type of a cast, and reports whether it is integer or bigint.
func (l *Lexer) parseIntegerCast(n *IntegerArgument) bool {
	first := l.Peek()
	switch name := l.nextAfterPgCatalog(); {
	case l.Is(first, "int", "integer"), l.IsNamed(name, "int4"):
		n.CastSizes = append(n.CastSizes, 4)
	case l.Is(first, "bigint"), l.IsNamed(name, "int8"):
		n.CastSizes = append(n.CastSizes, 8)
	default:
		return false
	}
	return true
}

// nextAfterPgCatalog returns the next token, after "pg_catalog." if that comes first.
func (l *Lexer) nextAfterPgCatalog() Token {
	t := l.Next()
	if l.IsNamed(t, "pg_catalog") && l.acceptChar('.') {
		return l.Next()
	}
	return t
}

// acceptChar consumes the next token if it is the character sign, and reports whether it was.
func (l *Lexer) acceptChar(sign byte) bool {
	isNext := l.Peek().Char == sign
	if isNext {
		l.Next()
	}
	return isNext
}

// acceptKeyword consumes the next token if it is the keyword word, and reports whether it was.
func (l *Lexer) acceptKeyword(word string) bool {
	isNext := l.Is(l.Peek(), word)
	if isNext {
		l.Next()
	}
	return isNext
}
