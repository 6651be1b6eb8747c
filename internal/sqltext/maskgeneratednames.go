package sqltext

// Drivers and frameworks generate names for cursors, prepared statements, channels and temporary tables. This file masks the generated part
// of such names, so that they do not give each statement a shape of its own (see Lexer.NextShapeHash).

const (
	// A name counts as generated in any position if it has generatedDigits decimal digits in a row, or generatedHexDigits hexadecimal
	// digits of which at least one is decimal. These limits spare years, as in orders_2024_01, and the aliases of ORMs.
	generatedDigits    = 5
	generatedHexDigits = 8
)

var wordCurrent, wordOf = HashName("current"), HashName("of")

// isCursorName reports whether t, the token that was just read, names a cursor in the statement that begins with head.
func (s *shapeBuilder) isCursorName(head, t Token) bool {
	if s.Is(head, "fetch", "move") {
		return t != head && s.Peek().EndsStatement()
	}
	return s.last == head && s.Is(head, "declare", "close") && !s.Is(t, "all")
}

// emitIfGeneratedName reports whether the name t has a part that a program seems to have generated, such as a long number. If so, it adds
// the name to the statement's normalized form (its shape), with a ? in place of that part.
func (s *shapeBuilder) emitIfGeneratedName(t Token) bool {
	name := s.Bytes(t)
	first := 0
	for first < len(name) && charClasses[name[first]]&digit == 0 {
		first++
	}
	if first == len(name) {
		return false
	}
	isUsuallyNumbered := s.Is(s.last, "prepare", "execute", "listen", "unlisten", "notify") || isTemporaryName(name)
	from, to, isLong := numberedPart(name, first)
	if !isLong && !isUsuallyNumbered {
		return false
	}
	before, _ := hash(name[:from], t.Class == Word)
	after, _ := hash(name[to:], t.Class == Word)
	s.hash = s.hash.mix(uint64(before)).mix('?').mix(uint64(after))
	if len(s.out) < s.limit {
		spelled := []byte(string(name[:from]) + "?" + string(name[to:]))
		if t.Class == Word {
			LowerInPlace(spelled)
		}
		s.appendText(Token{}, string(spelled))
	}
	s.last = t
	s.lastWordHash = 0
	return true
}

func isTemporaryName(name []byte) bool {
	for len(name) > 0 && (name[0] == '"' || name[0] == '_') {
		name = name[1:]
	}
	hasPrefix := func(word string) bool { return len(name) > len(word) && equalsLower(name[:len(word)], word) }
	return hasPrefix("tmp") || hasPrefix("temp") && name[len("temp")] == '_'
}

// numberedPart returns the range of a name from its first number, decimal or hexadecimal, through its last number. first is the index of
// the first decimal digit. isLong is set if one of the numbers is too long to have been chosen by a person.
func numberedPart(name []byte, first int) (from, to int, isLong bool) {
	for at := first; at < len(name); at++ {
		if charClasses[name[at]]&digit == 0 {
			continue
		}
		start, end := numberAround(name, at)
		if at == first {
			from = start
		}
		isLong = isLong || end-start >= generatedHexDigits || skipClass(name, at, digit)-at >= generatedDigits
		to = end
		at = end
	}
	return from, to, isLong
}

// numberAround returns the range of the hexadecimal digits around the decimal digit name[at]. It leaves out letters that end a word, such
// as the e of table17.
func numberAround(name []byte, at int) (start, end int) {
	start = at
	for start > 0 && isHexDigit(name[start-1]) {
		start--
	}
	end = at
	for end < len(name) && isHexDigit(name[end]) {
		end++
	}
	continuesWord := start > 0 && name[start-1]|0x20 >= 'a' && name[start-1]|0x20 <= 'z'
	if continuesWord && end == skipClass(name, at, digit) {
		return at, end
	}
	return start, end
}

func isHexDigit(c byte) bool { return charClasses[c]&digit != 0 || c|0x20 >= 'a' && c|0x20 <= 'f' }
