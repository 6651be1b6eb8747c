package sqltext

// IsPing reports whether a text is one with which pools check a connection: no statement at all, or SELECT 1. It may have comments.
func IsPing(text []byte) bool {
	l := Lex(text)
	t := l.Next()
	if l.Is(t, "select") {
		if string(l.Bytes(l.Next())) != "1" {
			return false
		}
		t = l.Next()
	}
	for t.Sign == ';' {
		t = l.Next()
	}
	return t.Class == End && !l.Broken
}
