// Package saved writes a test's text files in the forms in which editors and shells save them.
package saved

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"unicode/utf16"
)

// Form turns a text in UTF-8 with LF into the bytes of a file.
type Form func(text string) string

// Forms are the forms that Fencepost reads, by name.
var Forms = map[string]Form{
	"plain":     func(s string) string { return s },
	"BOM":       func(s string) string { return "\ufeff" + s },
	"CRLF":      crlf,
	"BOM, CRLF": func(s string) string { return "\ufeff" + crlf(s) },
	"UTF-16LE":  func(s string) string { return wide("\ufeff"+crlf(s), binary.LittleEndian) },
	"UTF-16BE":  func(s string) string { return wide("\ufeff"+s, binary.BigEndian) },
}

func crlf(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }

func wide(s string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// Write saves text at path, and returns path.
func (f Form) Write(t testing.TB, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(f(text)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Copy saves the file at path in a temporary folder, and returns the new path.
func (f Form) Copy(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return f.Write(t, t.TempDir()+"/copy", string(text))
}
