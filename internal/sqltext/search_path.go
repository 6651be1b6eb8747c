package sqltext

import (
	"iter"
	"strconv"
)

// PathAssignment is a SET, a RESET or a call of set_config for search_path, or for the role that "$user" in it stands for.
type PathAssignment struct {
	IsRole bool
	// Value is the value as the SQL or its parameter spells it. It is nil if the server computes the value.
	Value []byte
}

// PathAssignments iterates over the PathAssignments that text may make. parameter returns the value of $n, or nil if it is not known.
func PathAssignments(text []byte, parameter func(n int) []byte) iter.Seq[PathAssignment] {
	return func(yield func(PathAssignment) bool) {
		l := NewLexer(text)
		last := Token{Char: ';'}
		for t := l.Next(); t.Class != EndOfText; last, t = t, l.Next() {
			var buffer NameBuffer
			var name, value []byte
			switch {
			case last.Char == ';' && l.Is(t, "set", "reset"):
				name = l.ParseAssignment(t, buffer[:0]).Name
				for next := l.Peek(); !next.EndsStatement(); next = l.Peek() {
					l.pos = next.End
				}
				value = l.text[t.Start:l.pos]
			case t.Char == '(' && l.IsNamed(last, "set_config"):
				ahead := l
				name = ahead.readArgument(buffer[:0], parameter)
				value = ahead.readArgument(nil, parameter)
			default:
				continue
			}
			isRole := equalsLower(name, "role") || equalsLower(name, "session_authorization")
			isPath := equalsLower(name, "search_path") || equalsLower(name, "all")
			if (isRole || isPath) && !yield(PathAssignment{IsRole: isRole, Value: value}) {
				return
			}
		}
	}
}

// readArgument reads an argument and the comma after it. It returns nil unless the argument is a string or a known parameter. A string is
// appended to buffer.
func (l *Lexer) readArgument(buffer []byte, parameter func(n int) []byte) []byte {
	t := l.readConstant(0)
	switch {
	case l.Next().Char != ',':
		return nil
	case t.Class == String:
		return l.AppendUnquoted(buffer, t)
	case t.Class == Parameter:
		n, _ := strconv.Atoi(string(l.Bytes(t)[1:])) // The parameter 0 has no value.
		return parameter(n)
	}
	return nil
}
