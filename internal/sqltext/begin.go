package sqltext

import "bytes"

// Isolation is the level that a BEGIN asks for.
type Isolation uint8

// The levels.
const (
	DefaultIsolation Isolation = iota // the session's default_transaction_isolation
	ReadCommitted                     // also READ UNCOMMITTED
	RepeatableRead
	Serializable
)

// Beginning is what a BEGIN or START TRANSACTION says of its block.
type Beginning struct {
	ReadOnly  bool
	Isolation Isolation
	Primary   bool // a comment asks for the primary
}

// ReadBegin reads a text, which a zero byte ends if it has one. ok: it is one BEGIN or START TRANSACTION that PostgreSQL's grammar takes, and
// nothing else. It allocates nothing.
func ReadBegin(text []byte) (b Beginning, ok bool) {
	l := Lex(text)
	next := func() Token {
		t := l.Any()
		for ; t.Class == Comment; t = l.Any() {
			b.Primary = b.Primary || AsksForPrimary(l.Bytes(t))
		}
		return t
	}
	head, t := next(), next()
	switch {
	case l.Is(head, "begin") && l.Is(t, "work", "transaction"), l.Is(head, "start") && l.Is(t, "transaction"):
		t = next()
	case !l.Is(head, "begin"):
		return Beginning{}, false
	}
	modes, t, ok := readModes(&l, t, next)
	if !ok {
		return Beginning{}, false
	}
	b.ReadOnly = modes.access == accessReadOnly
	b.Isolation = levelIsolation[modes.level]
	for t.Sign == ';' {
		t = next()
	}
	if t.Class != End || l.Unsure {
		return Beginning{}, false
	}
	return b, true
}

// AsksForPrimary reports whether a comment has "fencepost: primary" in it, in any case and with any space around the colon.
func AsksForPrimary(comment []byte) bool { return asksFor(comment, "primary") }

func asksFor(comment []byte, server string) bool {
	const before = "fencepost"
	for at := 0; ; {
		n := bytes.IndexByte(comment[at:], ':')
		if n < 0 {
			return false
		}
		left := bytes.TrimRight(comment[:at+n], " \t\r\n")
		at += n + 1
		start := over(comment, at, white)
		if len(left) >= len(before) && is(left[len(left)-len(before):], before) && is(comment[start:over(comment, start, inWord)], server) {
			return true
		}
	}
}
