package sqltext

// Ping is a way in which pools check a connection.
type Ping uint8

const (
	// NoPing is any other text.
	NoPing Ping = iota
	// EmptyPing has no statement at all.
	EmptyPing
	// SelectOne is SELECT 1, which applications also send themselves.
	SelectOne
)

// PingOf says which kind of ping a text is. It may have comments.
func PingOf(text []byte) Ping {
	ping := EmptyPing
	l := Lex(text)
	t := l.Next()
	if l.Is(t, "select") {
		if string(l.Bytes(l.Next())) != "1" {
			return NoPing
		}
		ping = SelectOne
		t = l.Next()
	}
	for t.Sign == ';' {
		t = l.Next()
	}
	if t.Class != End || l.Broken {
		return NoPing
	}
	return ping
}
