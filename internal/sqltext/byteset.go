package sqltext

// byteSet is a set of byte values, with a 1 at the index of each member. lastIndexIn runs over every trailing SQL comment, so it tests four
// bytes with one branch.
type byteSet [256]uint8

func newByteSet(members string) (set byteSet) {
	for _, c := range []byte(members) {
		set[c] = 1
	}
	return set
}

func (s *byteSet) hasNoneOf(four *[4]byte) bool {
	return s[four[0]]|s[four[1]]|s[four[2]]|s[four[3]] == 0
}

// lastIndexIn returns the position of the last byte in text that belongs to the set, or -1 if there is none.
func (s *byteSet) lastIndexIn(text []byte) int {
	for len(text) >= 4 && s.hasNoneOf((*[4]byte)(text[len(text)-4:])) {
		text = text[:len(text)-4]
	}
	at := len(text) - 1
	for at >= 0 && s[text[at]] == 0 {
		at--
	}
	return at
}
