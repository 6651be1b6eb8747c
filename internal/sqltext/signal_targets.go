package sqltext

import "strconv"

// SignalTargets says where a text finds the process IDs for its calls of pg_cancel_backend() and pg_terminate_backend().
type SignalTargets struct {
	// Constants are the numbers and strings that may be or contain a process ID, and Parameters has the n of each such $n.
	Constants  []string
	Parameters []int
	// IsComputed says that the argument of a call is an expression, such as a column.
	IsComputed bool
}

// callingCommands are the commands that run the calls in their text. A GRANT or CREATE VIEW only names a function.
var callingCommands = wordSet("select with values insert update delete merge call do")

// FindSignalTargets returns the values that a text passes to pg_cancel_backend() or pg_terminate_backend(), and those that it compares with
// a column named pid. If the parameter throughFunction is true, one of the text's own functions makes such a call, so the plain arguments
// of all functions count too.
func FindSignalTargets(text []byte, throughFunction bool) SignalTargets {
	s := signalScanner{throughFunction: throughFunction}
	l := NewLexer(text)
	for head := l.Next(); head.Class != EndOfText; head = l.Next() {
		runsCalls := head.Char == '(' || l.isInWordSet(head, callingCommands)
		for t := head; !t.EndsStatement(); t = l.Next() {
			switch {
			case !runsCalls && l.Is(t, "atomic"): // The statements that follow are the body of a new function.
				return s.SignalTargets
			case l.Is(head, "do") && t.Class == String:
				s.scanBody(l.AppendUnquoted(nil, t), true)
			case runsCalls:
				s.scanAfter(l, t)
			}
		}
	}
	return s.SignalTargets
}

type signalScanner struct {
	SignalTargets
	throughFunction bool
}

// scanBody scans the body of a DO block, and its dynamic SQL if withStrings is true.
func (s *signalScanner) scanBody(body []byte, withStrings bool) {
	l := NewLexer(body)
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if t.Class == String && withStrings {
			s.scanBody(l.AppendUnquoted(nil, t), false)
		}
		s.scanAfter(l, t)
	}
}

// scanAfter looks ahead from the name of a function or column. l is positioned after t.
func (s *signalScanner) scanAfter(l Lexer, t Token) {
	isValue := t.Class == Number || t.Class == Parameter
	switch {
	case l.IsNamed(t, cancelBackend, terminateBackend) && l.acceptChar('('):
		ahead := l
		isOwnProcess := ahead.IsNamed(ahead.nextAfterPgCatalog(), backendPID)
		if !isOwnProcess && !s.scanArgument(&l) {
			s.IsComputed = true
		}
	case l.IsNamed(t, "pid") && (l.acceptChar('=') || l.acceptKeyword("in")):
		s.scanOperand(l)
	case isValue && l.acceptChar('=') && l.IsNamed(l.nextAfterQualifiers(), "pid"):
		s.scanOperand(NewLexer(l.Bytes(t)))
	case s.throughFunction && t.IsName() && l.acceptChar('('):
		for s.scanArgument(&l) && l.acceptChar(',') {
		}
	}
}

// scanArgument reads an argument, and reports whether it is only a constant or a parameter.
func (s *signalScanner) scanArgument(l *Lexer) bool {
	argument, isInteger := l.parseIntegerArgument(maxIntegerDepth)
	if next := l.Peek().Char; !isInteger || next != ',' && next != ')' {
		return false
	}
	if argument.Parameter > 0 {
		s.Parameters = append(s.Parameters, argument.Parameter)
	} else {
		s.Constants = append(s.Constants, argument.Text)
	}
	return true
}

// scanOperand reads a value or a list of values, as in $1, (1, 2) or ANY (ARRAY[1, 2]). It stops at any other word, such as AND or SELECT.
func (s *signalScanner) scanOperand(l Lexer) {
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		switch {
		case t.Class == Number:
			s.Constants = append(s.Constants, string(l.Bytes(t)))
		case t.Class == String:
			s.Constants = append(s.Constants, string(l.AppendUnquoted(nil, t)))
		case t.Class == Parameter:
			n, _ := strconv.Atoi(string(l.Bytes(t)[1:]))
			s.Parameters = append(s.Parameters, n)
		case t.Class == Cast:
			l.nextAfterPgCatalog()
		case t.IsName() && !l.Is(t, "any", "array", "cast"):
			return
		}
	}
}
