package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, c := range []struct{ name, in, want string }{
		{"empty", "", ""},
		{"only a mark", "\ufeff", ""},
		{"only a mark of UTF-16", "\xff\xfe", ""},
		{"a mark", "\ufeffa\n", "a\n"},
		{"CRs at the ends of lines", "a\r\nb\r\r\nc\r", "a\r\nb\r\r\nc\r"},
		{"Latin-1", "caf\xe9\n", "caf\xe9\n"},
		{"Latin-1 after a mark", "\ufeffcaf\xe9\n", "caf\xe9\n"},
		{"U+FFFD", "a\ufffd\n", "a\ufffd\n"},
		{"U+FFFD after a mark", "\ufeffa\ufffd\n", "a\ufffd\n"},
		{"UTF-16LE", "\xff\xfe\xe9\x00\r\x00\n\x00\x3d\xd8\x00\xde", "é\r\n😀"},
		{"UTF-16BE", "\xfe\xff\x00a\x00\n", "a\n"},
		{"long UTF-16", "\xff\xfe" + strings.Repeat("\x68\x88\x3d\xd8\x00\xde", 5000), strings.Repeat("表😀", 5000)},
	} {
		for name, decode := range map[string]func([]byte) ([]byte, error){"Decode": Decode, "DecodeSecret": DecodeSecret, "ToUTF8": ToUTF8} {
			if got, err := decode([]byte(c.in)); string(got) != c.want || err != nil {
				t.Errorf("%s, %s: %q, %v; want %q", name, c.name, got, err, c.want)
			}
		}
	}
}

func TestRefusalsNameTheLine(t *testing.T) {
	for _, c := range []struct {
		name, in string
		line     int
		cause    error
	}{
		{"a zero byte", "a\nb\x00c\n", 2, errZeroByte},
		{"UTF-16LE without a mark", "a\x00\n\x00", 1, errZeroByte},
		{"UTF-16BE without a mark", "\x00a\x00\n", 1, errZeroByte},
		{"UTF-16 appended to UTF-8", "a\n\xff\xfeb\x00\n\x00", 2, errZeroByte},
		{"UTF-32LE", "\xff\xfe\x00\x00a\x00\x00\x00", 1, errZeroByte},
		{"UTF-32BE", "\x00\x00\xfe\xff\x00\x00\x00a", 1, errZeroByte},
		{"CR as the line end", "a\rb\r", 1, errStrayCR},
		{"CR in a comment", "a\r\n# b\rc\r\n", 2, errStrayCR},
		{"CR after LF", "a\n\rb\n\r", 2, errStrayCR},
		{"two marks", "\ufeff\ufeffa\n", 1, errStrayMark},
		{"joined files", "\ufeffa\n\ufeffb\n", 2, errStrayMark},
		{"joined files in UTF-16", "\xff\xfea\x00\n\x00\xff\xfeb\x00", 2, errStrayMark},
		{"UTF-8 appended to UTF-16LE", "\xff\xfea\x00\n\x00eve\n", 2, errDamaged},
		{"UTF-8 appended to UTF-16BE", "\xfe\xff\x00a\x00\neve\n", 2, errDamaged},
		{"joined files of both byte orders", "\xff\xfea\x00\n\x00\xfe\xff\x00b", 2, errDamaged},
		{"UTF-16 cut at an odd byte", "\xff\xfea\x00\n\x00b", 2, errDamaged},
		{"UTF-16 cut inside a pair", "\xff\xfe\x3d\xd8", 1, errDamaged},
		{"a lone high surrogate", "\xff\xfe\n\x00\x3d\xd8a\x00", 2, errDamaged},
		{"a lone low surrogate", "\xfe\xff\xde\x00\x00a", 1, errDamaged},
	} {
		want := fmt.Sprintf("line %d: %v", c.line, c.cause)
		if got, err := Decode([]byte(c.in)); got != nil || fmt.Sprint(err) != want {
			t.Errorf("%s: %q, %v; want %s", c.name, got, err, want)
		}
		secret, err := DecodeSecret([]byte(c.in))
		if errors.Is(c.cause, errStrayCR) {
			if string(secret) != c.in || err != nil {
				t.Errorf("%s, as a secret: %q, %v; want it unchanged", c.name, secret, err)
			}
		} else if secret != nil || fmt.Sprint(err) != want {
			t.Errorf("%s, as a secret: %q, %v; want %s", c.name, secret, err, want)
		}
	}
}

// Decode returns no stray character, and changes nothing but the mark unless the file is in UTF-16.
func FuzzDecode(f *testing.F) {
	f.Add([]byte("\ufeffa\xe9\r\n# \"b\n"))
	f.Add([]byte("\xff\xfea\x00\r\x00"))
	f.Fuzz(func(t *testing.T, in []byte) {
		got, err := Decode(in)
		if err != nil {
			if !bytes.ContainsAny(in, "\x00\r\ufeff") && !isUTF16(in) {
				t.Errorf("%q is refused: %v", in, err)
			}
			return
		}
		if bytes.ContainsAny(got, "\x00\ufeff") || isUTF16(in) && bytes.Contains(got, []byte("\ufffd")) {
			t.Errorf("%q became %q", in, got)
		}
		if !isUTF16(in) && !bytes.Equal(got, bytes.TrimPrefix(in, []byte("\ufeff"))) {
			t.Errorf("%q was changed to %q", in, got)
		}
	})
}

func isUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}
