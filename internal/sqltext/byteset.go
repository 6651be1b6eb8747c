package sqltext

// byteSet has a 1 for each of its bytes. Its search runs over every comment, so it tests four bytes with one branch.
type byteSet [256]uint8

func setOf(members string) (set byteSet) {
	for _, c := range []byte(members) {
		set[c] = 1
	}
	return set
}

func (s *byteSet) hasNoneOf(four *[4]byte) bool {
	return s[four[0]]|s[four[1]]|s[four[2]]|s[four[3]] == 0
}

// last returns the position of the last byte of the set in text, or -1 if there is none.
func (s *byteSet) last(text []byte) int {
	for len(text) >= 4 && s.hasNoneOf((*[4]byte)(text[len(text)-4:])) {
		text = text[:len(text)-4]
	}
	at := len(text) - 1
	for at >= 0 && s[text[at]] == 0 {
		at--
	}
	return at
}
