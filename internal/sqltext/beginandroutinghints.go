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

// BeginOptions are the options that a BEGIN or START TRANSACTION gives its transaction block.
type BeginOptions struct {
	ReadOnly       bool
	Isolation      Isolation
	AsksForPrimary bool // a comment asks for the primary
}

// ParseBegin returns the options of a BEGIN or START TRANSACTION. ok is true only if the text is exactly one such statement, and valid in
// PostgreSQL's grammar. The text ends at its first zero byte, if it has one. ParseBegin does not allocate.
func ParseBegin(text []byte) (b BeginOptions, ok bool) {
	l := NewLexer(text)
	next := func() Token {
		t := l.NextWithComments()
		for ; t.Class == Comment; t = l.NextWithComments() {
			b.AsksForPrimary = b.AsksForPrimary || HasPrimaryHint(l.Bytes(t))
		}
		return t
	}
	head, t := next(), next()
	switch {
	case l.Is(head, "begin") && l.Is(t, "work", "transaction"), l.Is(head, "start") && l.Is(t, "transaction"):
		t = next()
	case !l.Is(head, "begin"):
		return BeginOptions{}, false
	}
	modes, t, ok := parseTxnModes(&l, t, next)
	if !ok {
		return BeginOptions{}, false
	}
	b.ReadOnly = modes.access == accessReadOnly
	b.Isolation = levelIsolation[modes.level]
	for t.Char == ';' {
		t = next()
	}
	if t.Class != EndOfText || l.Ambiguous {
		return BeginOptions{}, false
	}
	return b, true
}

// HasPrimaryHint reports whether a comment has "fencepost: primary" in it, in any case and with any space around the colon.
func HasPrimaryHint(comment []byte) bool { return hasRoutingHint(comment, "primary") }

func hasRoutingHint(comment []byte, server string) bool {
	const before = "fencepost"
	for at := 0; ; {
		n := bytes.IndexByte(comment[at:], ':')
		if n < 0 {
			return false
		}
		left := bytes.TrimRight(comment[:at+n], " \t\r\n")
		at += n + 1
		start := skipClass(comment, at, whitespace)
		if len(left) >= len(before) && equalsLower(left[len(left)-len(before):], before) && equalsLower(comment[start:skipClass(comment, start, inWord)], server) {
			return true
		}
	}
}
