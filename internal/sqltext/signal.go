package sqltext

import "strconv"

const (
	cancelBackend    = "pg_cancel_backend"
	terminateBackend = "pg_terminate_backend"
)

// Signal is a statement that does nothing but call pg_cancel_backend() or pg_terminate_backend().
type Signal struct {
	Terminates bool
	// Arguments are the process ID, and the timeout if there is one.
	Arguments []Integer
	// Column is the name of the result.
	Column string
}

// Integer is a constant or a parameter, with any casts.
type Integer struct {
	// Parameter is the n of $n. It is 0 for a constant, whose value Text has without its quotes.
	Parameter int
	Text      string
	// Casts are the sizes in bytes of the integer types to which it is cast, the innermost first.
	Casts []int
}

// ReadSignal reports false for any other text, and for a call whose arguments a server would have to compute.
func ReadSignal(text []byte) (Signal, bool) {
	l := Lex(text)
	if !l.skipsWord("select") {
		return Signal{}, false
	}
	if l.skipsSign('*') && !l.skipsWord("from") {
		return Signal{}, false
	}
	function := l.builtinName()
	if !l.Spells(function, cancelBackend, terminateBackend) || !l.skipsSign('(') {
		return Signal{}, false
	}
	s := Signal{Terminates: l.Spells(function, terminateBackend), Column: l.Identifier(function)}
	for hasMore := true; hasMore; hasMore = s.Terminates && len(s.Arguments) == 1 && l.skipsSign(',') {
		argument, isInteger := l.integer(maxIntegerDepth)
		if !isInteger {
			return Signal{}, false
		}
		s.Arguments = append(s.Arguments, argument)
	}
	if !l.skipsSign(')') {
		return Signal{}, false
	}
	if l.skipsWord("as") || l.Peek().IsName() && !l.among(l.Peek(), noBareLabels) {
		s.Column = l.Identifier(l.Next())
	}
	return s, s.Column != "" && l.nextHead().Class == End && !l.Unsure
}

// noBareLabels are the keywords that name a column only after AS.
var noBareLabels = keywords(`array char character create day except fetch filter for from grant group having hour intersect into isnull
	limit minute month notnull offset on order over overlaps precision returning second to union varying where window with within without year`)

// maxIntegerDepth bounds the parentheses around an argument.
const maxIntegerDepth = 8

func (l *Lexer) integer(depth int) (n Integer, ok bool) {
	switch t := l.Next(); {
	case depth == 0:
	case t.Class == Number:
		n.Text = string(l.Bytes(t))
		ok = true
	case t.Class == String && l.Bytes(t)[0] == '\'':
		n.Text = string(l.AppendValue(nil, t))
		ok = true
	case t.Class == Parameter:
		n.Parameter, _ = strconv.Atoi(string(l.Bytes(t)[1:]))
		ok = n.Parameter > 0
	case t.Sign == '(':
		n, ok = l.integer(depth - 1)
		ok = ok && l.skipsSign(')')
	case l.Is(t, "cast") && l.skipsSign('('):
		n, ok = l.integer(depth - 1)
		hasType := l.skipsWord("as") && l.castInteger(&n)
		ok = ok && hasType && l.skipsSign(')')
	}
	for ok && l.Peek().Class == Cast {
		l.Next()
		ok = l.castInteger(&n)
	}
	return n, ok
}

// castInteger reads the type of a cast, and reports whether it is integer or bigint.
func (l *Lexer) castInteger(n *Integer) bool {
	first := l.Peek()
	switch name := l.builtinName(); {
	case l.Is(first, "int", "integer"), l.Spells(name, "int4"):
		n.Casts = append(n.Casts, 4)
	case l.Is(first, "bigint"), l.Spells(name, "int8"):
		n.Casts = append(n.Casts, 8)
	default:
		return false
	}
	return true
}

// builtinName returns the next token, after "pg_catalog." if that comes first.
func (l *Lexer) builtinName() Token {
	t := l.Next()
	if l.Spells(t, "pg_catalog") && l.skipsSign('.') {
		return l.Next()
	}
	return t
}

// skipsSign passes over the next token if it is that sign, and reports whether it was.
func (l *Lexer) skipsSign(sign byte) bool {
	isNext := l.Peek().Sign == sign
	if isNext {
		l.Next()
	}
	return isNext
}

// skipsWord is skipsSign for a keyword.
func (l *Lexer) skipsWord(word string) bool {
	isNext := l.Is(l.Peek(), word)
	if isNext {
		l.Next()
	}
	return isNext
}
