// Package textfile turns the bytes of a file into text, and refuses the characters that a parser would silently misread. Every file that
// Fencepost is given passes through here (decision 0057). No error quotes the file, which may hold passwords.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	errZeroByte = errors.New("there is a zero byte, as in a binary file, in UTF-32, or in UTF-16 without a byte order mark: " +
		"save the file as text in UTF-8")
	errStrayCR   = errors.New("there is a carriage return (CR) inside the line: remove it, or save the file with LF or CRLF line ends")
	errStrayMark = errors.New("there is an invisible byte order mark (U+FEFF), as when files are joined: remove it, or type the line again")
	errDamaged   = errors.New("the file is in UTF-16, but is cut off, damaged or continued in another encoding here: " +
		"correct the line, and save the file as UTF-8")
)

// Read reads a file through ReadOrUseRootCache, and returns the contents as Decode converts them. Errors are *fs.PathError.
func Read(path string) ([]byte, error) {
	data, err := ReadOrUseRootCache(path, os.ReadFile)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, nil
}

// Decode converts the contents of a file as ToUTF8 does. It also fails at the first line that CheckLine refuses, and names that line.
func Decode(data []byte) ([]byte, error) { return decodeAndCheck(data, CheckLine) }

// DecodeSecret is like Decode, but for a file whose whole contents are a secret. It accepts a CR anywhere, as a part of the secret.
func DecodeSecret(data []byte) ([]byte, error) { return decodeAndCheck(data, checkCharacters) }

// ToUTF8 removes the byte order mark from the contents of a file, and converts them if the mark is that of UTF-16. Other contents stay as
// they are, even bytes that are invalid in UTF-8, because a password may have them. It fails only for damaged UTF-16, and names the line.
//
// Use it without CheckLine only for a format such as JSON or TOML, whose parser refuses a stray character outside a string.
func ToUTF8(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	// Text that was only copied is not UTF-16. U+FFFD is then an ordinary character, which "fencepost import" and encoding/json can write.
	if bytes.HasSuffix(data, text) {
		return text, nil
	}
	// The decoder writes U+FFFD in place of damaged UTF-16. U+FFFE is the mark of an appended file with the other byte order.
	damagedAt := bytes.IndexAny(text, "\ufffd\ufffe")
	// A line that a shell has appended in UTF-8 is decoded as other characters, and its LF disappears in the last of them.
	if damagedAt < 0 && bytes.HasSuffix(data, []byte("\n")) && !bytes.HasSuffix(text, []byte("\n")) {
		damagedAt = len(text)
	}
	if damagedAt >= 0 {
		return nil, atLine(bytes.Count(text[:damagedAt], []byte("\n"))+1, errDamaged)
	}
	return text, nil
}

// CheckLine returns an error if a line from ToUTF8 has a zero byte, a byte order mark, or a CR before its end. A parser would take such a
// character for part of a name, or miss the line that follows the CR. The line may include its line end.
func CheckLine(line []byte) error {
	if err := checkCharacters(line); err != nil {
		return err
	}
	if bytes.ContainsRune(bytes.TrimRight(line, "\r\n"), '\r') {
		return errStrayCR
	}
	return nil
}

func checkCharacters(line []byte) error {
	switch {
	case bytes.ContainsRune(line, 0):
		return errZeroByte
	case bytes.ContainsRune(line, '\ufeff'):
		return errStrayMark
	}
	return nil
}

func decodeAndCheck(data []byte, check func(line []byte) error) ([]byte, error) {
	text, err := ToUTF8(data)
	if err != nil {
		return nil, err
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if err := check(line); err != nil {
			return nil, atLine(number, err)
		}
	}
	return text, nil
}

func atLine(number int, err error) error { return fmt.Errorf("line %d: %w", number, err) }
