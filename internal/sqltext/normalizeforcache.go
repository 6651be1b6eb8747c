package sqltext

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// cacheKeyStopBytes are the bytes that can begin a number, a quoted token or a comment, and that AppendCacheKey must therefore examine.
var cacheKeyStopBytes = newByteSet(`0123456789"'$-/`)

// nextCacheKeyStop returns the position of the first byte of cacheKeyStopBytes at or after at, or len(text) if there is none. It tests
// eight bytes at once for the range from '"' to '9', which contains the whole set and few other bytes.
func nextCacheKeyStop(text []byte, at int) int {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(text); at += 8 {
		word := binary.LittleEndian.Uint64(text[at : at+8])
		low := word &^ tops
		inRange := (low + (0x80-'"')*ones) &^ (low + (0x7f-'9')*ones) & tops
		for ; inRange != 0; inRange &= inRange - 1 {
			if shift := bits.TrailingZeros64(inRange) &^ 7; cacheKeyStopBytes[byte(word>>shift)] != 0 {
				return at + shift>>3
			}
		}
	}
	for at < len(text) && cacheKeyStopBytes[text[at]] == 0 {
		at++
	}
	return at
}

// AppendCacheKey appends text to dst, with each standalone integer replaced by 0, as far as the integer is certainly outside quotes. Texts
// with the same key have the same tokens except for those integers. The result of an analysis can therefore be cached under the key, which
// costs far less to compute. The integer 1 is kept: it is the only number whose value the analysis uses, as the last argument of
// set_config.
func AppendCacheKey(dst, text []byte) []byte {
	from := 0
scan:
	for at := 0; ; at++ {
		at = nextCacheKeyStop(text, at)
		if at >= len(text) {
			break
		}
		switch c, rest := text[at], text[at+1:]; {
		case c == '"', c == '\'':
			n := bytes.IndexByte(rest, c)
			at += n + 1
			if n < 0 || text[at-1] == '\\' || text[at-1] == '_' && text[at-2] == 0x81 { // see Lexer.skipString
				break scan
			}
		case charClasses[c]&digit != 0:
			end := skipClass(text, at, digit)
			before, truth := text[max(at-1, 0)], c == '1' && end == at+1
			if (before == ' ' || before == '=' || before == '(' || before == ',' || before == '-') && !truth && skipClass(text, end, inWord) == end {
				dst, from = append(append(dst, text[from:at]...), '0'), end
			}
			at = end - 1
		case len(rest) == 0, c == '$' && charClasses[rest[0]]&digit == 0, c == '-' && rest[0] == '-', c == '/' && rest[0] == '*':
			break scan
		}
	}
	return append(dst, text[from:]...)
}

// commentBreakingBytes are the bytes that make it uncertain whether an apparent trailing comment really is a comment.
var commentBreakingBytes = newByteSet("*\"$\\\n\r")

// TrimNulAndTrailingComment returns a text without its terminating zero byte and without a block comment at its end. Frameworks put a trace
// ID into such a comment, which makes every text different. Semicolons and white space after the comment are removed with it.
//
// The function does not tokenize the text, and keeps a comment if it is in doubt. It removes no code from any text that a server accepts.
// The removed part contains nothing that could end a line, a quoted name or another comment that was opened earlier, and an open string
// would still be open after it.
func TrimNulAndTrailingComment(text []byte) []byte {
	if n := bytes.IndexByte(text, 0); n >= 0 {
		text = text[:n]
	}
	return TrimTrailingComment(text)
}

// TrimTrailingComment is like TrimNulAndTrailingComment, for a text that has no zero byte.
func TrimTrailingComment(text []byte) []byte {
	end := len(text)
	for end > 0 && (text[end-1] == ';' || charClasses[text[end-1]]&whitespace != 0) {
		end--
	}
	if end < len("x/**/") || text[end-1] != '/' || text[end-2] != '*' {
		return text
	}
	at := commentBreakingBytes.lastIndexIn(text[:end-2])
	body := text[at+1 : end-2]
	if at < 2 || text[at] != '*' || text[at-1] != '/' || text[at-2] == '*' || bytes.Count(body, []byte("'"))%2 != 0 || bytes.Contains(body, []byte("--")) {
		return text
	}
	return text[:at-1]
}
