package sqltext

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// turning are the bytes at which AppendGist has something to decide.
var turning = setOf(`0123456789"'$-/`)

// nextTurning returns the position of the first such byte in text[at:], or len(text) if there is none. It
// tests eight bytes at once for the range from '"' to '9', which has all of that set and few others.
func nextTurning(text []byte, at int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(text); at += 8 {
		word := binary.LittleEndian.Uint64(text[at : at+8])
		low := word &^ tops
		inRange := (low + (0x80-'"')*ones) &^ (low + (0x7f-'9')*ones) & tops
		for ; inRange != 0; inRange &= inRange - 1 {
			if shift := bits.TrailingZeros64(inRange) &^ 7; turning[byte(word>>shift)] != 0 {
				return at + shift>>3
			}
		}
	}
	for at < len(text) && turning[text[at]] == 0 {
		at++
	}
	return at
}

// AppendGist appends a text with a 0 for each whole number that stands alone, as far as that is certainly outside of quotes. Texts with one gist
// have the same tokens but for those numbers, so it is a key under which what was read can be remembered, at a small part of the cost. A 1
// stays: it is the only number whose value is read, as the last argument of set_config.
func AppendGist(dst, text []byte) []byte {
	from := 0
scan:
	for at := 0; ; at++ {
		at = nextTurning(text, at)
		if at >= len(text) {
			break
		}
		switch c, rest := text[at], text[at+1:]; {
		case c == '"', c == '\'':
			n := bytes.IndexByte(rest, c)
			if at += n + 1; n < 0 || text[at-1] == '\\' || text[at-1] == '_' && text[at-2] == 0x81 { // see Lexer.string
				break scan
			}
		case traits[c]&digit != 0:
			end := over(text, at, digit)
			before, truth := text[max(at-1, 0)], c == '1' && end == at+1
			if (before == ' ' || before == '=' || before == '(' || before == ',' || before == '-') && !truth && over(text, end, inWord) == end {
				dst, from = append(append(dst, text[from:at]...), '0'), end
			}
			at = end - 1
		case len(rest) == 0, c == '$' && traits[rest[0]]&digit == 0, c == '-' && rest[0] == '-', c == '/' && rest[0] == '*':
			break scan
		}
	}
	return append(dst, text[from:]...)
}

// breaking are the bytes with which a comment may be none.
var breaking = setOf("*\"$\\\n\r")

// Uncommented is a text without its zero byte and without the comment at its end, where frameworks put a trace id that makes each text a new one.
// It does not read the text, yet leaves out nothing else of one that a server takes: nothing in that comment could end a line, a quoted
// name or another comment that is open in front of it, and an open string would still be open.
func Uncommented(text []byte) []byte {
	if n := bytes.IndexByte(text, 0); n >= 0 {
		text = text[:n]
	}
	return WithoutLastComment(text)
}

// WithoutLastComment is Uncommented for a text that has no zero byte.
func WithoutLastComment(text []byte) []byte {
	end := len(text)
	for end > 0 && (text[end-1] == ';' || traits[text[end-1]]&white != 0) {
		end--
	}
	if end < len("x/**/") || text[end-1] != '/' || text[end-2] != '*' {
		return text
	}
	at := breaking.last(text[:end-2])
	body := text[at+1 : end-2]
	if at < 2 || text[at] != '*' || text[at-1] != '/' || text[at-2] == '*' || bytes.Count(body, []byte("'"))%2 != 0 || bytes.Contains(body, []byte("--")) {
		return text
	}
	return text[:at-1]
}
