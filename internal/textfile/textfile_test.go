package textfile

import (
	"bytes"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, c := range []struct {
		name, in, want string
		stray          int
	}{
		{"empty", "", "", 0},
		{"marks", "\ufeff\ufeffa\n\ufeffb\r\ufeffc", "a\nb\nc", 0},
		{"CRLF", "a\r\nb\r\r\n", "a\r\nb\r\r\n", 0},
		{"CR", "# it's\ra\r\r\"b\r", "# it's\na\n\n\"b\n", 0},
		{"CR, and an LF at the end", "# it's\ra\rb\n", "# it's\na\nb\n", 0},
		{"mixed", "a\nb\r\n\"c\"\rd\n", "a\nb\r\n\"c\"\nd\n", 0},
		{"CR in a password", "\"a\" \"p\rq\"\n", "\"a\" \"p\rq\"\n", 1},
		{"CR in a comment", "a\nb # c\rd\n; e\rf\n", "a\nb # c\rd\n; e\rf\n", 2},
		{"Latin-1", "caf\xe9\n", "caf\xe9\n", 0},
		{"a zero byte", "a\x00bc", "a\x00bc", 0},
		{"UTF-16LE", "\xff\xfe\xe9\x00\r\x00\x3d\xd8\x00\xde", "é\n😀", 0},
		{"UTF-16BE", "\xfe\xff\x00a\x00\n", "a\n", 0},
		{"UTF-16LE without a mark", "a\x00\n\x00", "a\n", 0},
		{"UTF-16BE without a mark", "\x00a\x00\n", "a\n", 0},
	} {
		got, err := Decode([]byte(c.in))
		if string(got) != c.want || err != nil || FirstStrayCRLine(got) != c.stray {
			t.Errorf("%s: %q, %v, stray CR in line %d; want %q, %d", c.name, got, err, FirstStrayCRLine(got), c.want, c.stray)
		}
	}
	for in, want := range map[string]string{"\xff\xfea": "UTF-16", "\xff\xfe\x3d\xd8": "UTF-16", "\xff\xfe\x3d\xd8a\x00": "UTF-16",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32", "\x00\x00\xfe\xff": "UTF-32"} {
		if _, err := Decode([]byte(in)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error that names %s", in, err, want)
		}
	}
}

// A text without marks, zero bytes and lone CRs stays as it is.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("a\r\n# \"b\n"))
	f.Add([]byte("\xff\xfea\x00\r\x00"))
	f.Fuzz(func(t *testing.T, in []byte) {
		got, err := Decode(in)
		for _, odd := range []string{byteOrderMark, "\xff\xfe", "\xfe\xff", "\x00", "\r"} {
			if strings.Contains(strings.ReplaceAll(string(in), "\r\n", "\n"), odd) {
				return
			}
		}
		if err != nil || !bytes.Equal(got, in) {
			t.Errorf("%q became %q, %v", in, got, err)
		}
	})
}
