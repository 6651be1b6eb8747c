package sqltext

// PingKind classifies the statements that connection pools send to check a connection.
type PingKind uint8

const (
	// NoPing is a text that is not a ping.
	NoPing PingKind = iota
	// EmptyPing has no statement at all.
	EmptyPing
	// SelectOnePing is SELECT 1, which applications also send themselves.
	SelectOnePing
)

// ClassifyPing says which kind of ping a text is. It may have comments.
func ClassifyPing(text []byte) PingKind {
	ping := EmptyPing
	l := NewLexer(text)
	t := l.Next()
	if l.Is(t, "select") {
		if string(l.Bytes(l.Next())) != "1" {
			return NoPing
		}
		ping = SelectOnePing
		t = l.Next()
	}
	for t.Char == ';' {
		t = l.Next()
	}
	if t.Class != EndOfText || l.Unterminated {
		return NoPing
	}
	return ping
}
