package relay

import "testing"

func TestValueSearchFindsWholeWordsInAnyPieces(t *testing.T) {
	for text, want := range map[string]bool{
		"SELECT LastVal()\x00":                               true,
		`SELECT pg_catalog."currval"('s')` + "\x00":          true,
		"SELECT ('s'::regclass).currval\x00":                 true,
		"INSERT INTO t (lastvalue, my_currval) VALUES (\x00": false,
	} {
		for cut := range len(text) {
			search := currvalScanner{remaining: len(text)}
			search.scan([]byte(text[:cut]))
			search.scan([]byte(text[cut:]))
			if search.hasFound() != want {
				t.Errorf("%q, cut after %d bytes: %t", text, cut, search.hasFound())
			}
		}
	}
}
