// Package textfile reads files as people's editors and shells save them: with a byte order mark, in UTF-16, with any line ends.
// Every file that Fencepost is given passes through here (decision 0057).
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

var (
	errUTF16 = errors.New("the file is in UTF-16, and cut off or damaged: save it as UTF-8")
	errUTF32 = errors.New("the file is in UTF-32: save it as UTF-8")
)

// Read reads a file through ReadOrUseRootCache, and returns the contents as Decode converts them. Errors are *fs.PathError.
func Read(path string) ([]byte, error) {
	return ReadWith(path, func(path string) ([]byte, error) { return ReadOrUseRootCache(path, os.ReadFile) })
}

// ReadWith is Read with another way to get the file's bytes.
func ReadWith(path string, read func(path string) ([]byte, error)) ([]byte, error) {
	data, err := read(path)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, nil
}

// Decode converts the contents of a file as ToUTF8 does, and makes every line end with LF or CRLF. It also removes a byte order mark from
// the start of each line, because files that were joined with cat have several.
//
// In a file that has LFs, a lone CR is not always a line end. Decode keeps the CR where converting it would change the result for parsers
// that split only at LF, as PostgreSQL's and PgBouncer's do: between quotes, and, if most lines end with LF, in a comment. FirstStrayCRLine
// finds a CR that was kept.
func Decode(data []byte) ([]byte, error) {
	data, err := ToUTF8(data)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(data, '\r') >= 0 {
		data = convertLoneCRs(data)
	}
	return bytes.ReplaceAll(data, []byte("\n"+byteOrderMark), []byte("\n")), nil
}

// ToUTF8 returns the contents of a file without its byte order mark, and converts UTF-16 to UTF-8. It changes nothing else, not even bytes
// that are invalid in UTF-8, so it suits a file whose whole contents are a secret. It fails for UTF-32 and for broken UTF-16.
func ToUTF8(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff")) {
		return nil, errUTF32
	}
	if order := utf16Order(data); order != nil {
		var err error
		if data, err = fromUTF16(data, order); err != nil {
			return nil, err
		}
	}
	for bytes.HasPrefix(data, []byte(byteOrderMark)) {
		data = data[len(byteOrderMark):]
	}
	return data, nil
}

// StrayCRWarning is the warning for the line that FirstStrayCRLine finds.
const StrayCRWarning = "a CR in a comment or between quotes does not end the line, since other lines end with LF: save the file with one kind of line ends"

// FirstStrayCRLine returns the number, counted from 1, of the first line of a decoded text that has a CR before its end. It returns 0 if
// there is no such line.
func FirstStrayCRLine(text []byte) int {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		if bytes.IndexByte(bytes.TrimRight(line, "\r\n"), '\r') >= 0 {
			return n
		}
	}
	return 0
}

// utf16Order returns the byte order of UTF-16 data, or nil if data is not UTF-16. Without a byte order mark, it looks for the zero bytes of
// ASCII characters, which no other text has.
func utf16Order(data []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		return binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		return binary.BigEndian
	case len(data)%2 != 0 || bytes.IndexByte(data, 0) < 0:
		return nil
	}
	little, big := 0, 0
	for i := 0; i < len(data); i += 2 {
		if data[i] != 0 && data[i+1] == 0 {
			little++
		} else if data[i] == 0 && data[i+1] != 0 {
			big++
		}
	}
	switch {
	case max(little, big) <= len(data)/4: // At most half of the characters are ASCII.
		return nil
	case little > big:
		return binary.LittleEndian
	}
	return binary.BigEndian
}

func fromUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	if len(data)%2 != 0 {
		return nil, errUTF16
	}
	text := make([]byte, 0, len(data)/2)
	for ; len(data) > 0; data = data[2:] {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) {
			data = data[2:]
			if len(data) == 0 {
				return nil, errUTF16
			}
			r = utf16.DecodeRune(r, rune(order.Uint16(data)))
			if r == utf8.RuneError {
				return nil, errUTF16
			}
		}
		text = utf8.AppendRune(text, r)
	}
	return text, nil
}

// convertLoneCRs returns a copy of data in which each lone CR that ends a line is replaced by LF.
func convertLoneCRs(data []byte) []byte {
	feeds := bytes.Count(data, []byte("\n"))
	mostlyLF := feeds > bytes.Count(data, []byte("\r"))-bytes.Count(data, []byte("\r\n"))
	text := bytes.Clone(data)
	var quote byte // the quotation mark that is open, or 0
	comment, blank, atEnd := false, true, 0
	for i, c := range data {
		if c == '\r' && i >= atEnd { // computed once for each run of CRs
			atEnd = len(data) - len(bytes.TrimLeft(data[i:], "\r"))
		}
		if c == '\r' && (atEnd == len(data) || data[atEnd] != '\n') && (quote == 0 || feeds == 0) && (!comment || !mostlyLF) {
			c, text[i] = '\n', '\n'
		}
		switch {
		case c == '\n':
			quote, comment, blank = 0, false, true
			continue
		case comment:
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '#' || c == ';' && blank:
			comment = true
		}
		blank = blank && (c == ' ' || c == '\t')
	}
	return text
}
