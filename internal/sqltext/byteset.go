package sqltext

// byteSet has a 1 for each of its bytes. Its searches run over every statement, so they test eight bytes with one branch.
type byteSet [256]uint8

func setOf(members string) (set byteSet) {
	for _, c := range []byte(members) {
		set[c] = 1
	}
	return set
}

func (s *byteSet) hasNoneOf(p *[8]byte) bool {
	return s[p[0]]|s[p[1]]|s[p[2]]|s[p[3]]|s[p[4]]|s[p[5]]|s[p[6]]|s[p[7]] == 0
}

// next returns the position of the first byte of the set in text[from:], or len(text) if there is none.
func (s *byteSet) next(text []byte, from int) int {
	rest := text[from:]
	for len(rest) >= 8 && s.hasNoneOf((*[8]byte)(rest)) {
		rest = rest[8:]
	}
	for i, c := range rest {
		if s[c] != 0 {
			return len(text) - len(rest) + i
		}
	}
	return len(text)
}

// last returns the position of the last byte of the set in text, or -1 if there is none.
func (s *byteSet) last(text []byte) int {
	for len(text) >= 8 && s.hasNoneOf((*[8]byte)(text[len(text)-8:])) {
		text = text[:len(text)-8]
	}
	at := len(text) - 1
	for at >= 0 && s[text[at]] == 0 {
		at--
	}
	return at
}
