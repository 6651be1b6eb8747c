package sqltext

// Drivers and frameworks make up names for cursors, prepared statements, channels and temporary tables. This file keeps such a name from
// giving each statement a shape of its own.

const (
	// A name counts as generated wherever it stands if it has so many digits in a row, or so many hexadecimal digits with a decimal one.
	// That leaves years, as in orders_2024_01, and the aliases of ORMs.
	generatedDigits    = 5
	generatedHexDigits = 8
)

var wordCurrent, wordOf = HashOf("current"), HashOf("of")

// isCursor reports whether t, which was just taken, names a cursor in the statement that begins with head.
func (s *shaper) isCursor(head, t Token) bool {
	if s.Is(head, "fetch", "move") {
		return t != head && s.Peek().Ends()
	}
	return s.last == head && s.Is(head, "declare", "close") && !s.Is(t, "all")
}

// putGenerated puts a name with a ? for its generated part, and reports whether it has one.
func (s *shaper) putGenerated(t Token) bool {
	name := s.Bytes(t)
	first := 0
	for first < len(name) && traits[name[first]]&digit == 0 {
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
	s.hash = s.hash.with(uint64(before)).with('?').with(uint64(after))
	if len(s.out) < s.limit {
		spelled := []byte(string(name[:from]) + "?" + string(name[to:]))
		if t.Class == Word {
			Lower(spelled)
		}
		s.spell(Token{}, string(spelled))
	}
	s.last = t
	s.word = 0
	return true
}

func isTemporaryName(name []byte) bool {
	for len(name) > 0 && (name[0] == '"' || name[0] == '_') {
		name = name[1:]
	}
	hasPrefix := func(word string) bool { return len(name) > len(word) && is(name[:len(word)], word) }
	return hasPrefix("tmp") || hasPrefix("temp") && name[len("temp")] == '_'
}

// numberedPart returns the part of a name from its first number, decimal or hexadecimal, through its last one. first is the place of
// the first decimal digit. isLong says that one of the numbers is too long to be chosen by a person.
func numberedPart(name []byte, first int) (from, to int, isLong bool) {
	for at := first; at < len(name); at++ {
		if traits[name[at]]&digit == 0 {
			continue
		}
		start, end := numberAround(name, at)
		if at == first {
			from = start
		}
		isLong = isLong || end-start >= generatedHexDigits || over(name, at, digit)-at >= generatedDigits
		to = end
		at = end
	}
	return from, to, isLong
}

// numberAround returns the hexadecimal digits around a decimal one. It leaves out letters that end a word, such as the e of table17.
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
	if continuesWord && end == over(name, at, digit) {
		return at, end
	}
	return start, end
}

func isHexDigit(c byte) bool { return traits[c]&digit != 0 || c|0x20 >= 'a' && c|0x20 <= 'f' }
