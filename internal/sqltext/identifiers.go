package sqltext

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxNameBytes is the length at which PostgreSQL truncates names: NAMEDATALEN less the zero byte.
const MaxNameBytes = 63

// Is reports whether t is an unquoted word that equals one of words, ignoring case. words must be in lower case.
func (l *Lexer) Is(t Token, words ...string) bool {
	if t.Class == Word {
		for _, w := range words {
			if len(w) == t.End-t.Start && equalsLower(l.Bytes(t), w) {
				return true
			}
		}
	}
	return false
}

// IsNamed is like Is, but also accepts a quoted name that equals one of names.
func (l *Lexer) IsNamed(t Token, names ...string) bool {
	if t.Class != QuotedName {
		return l.Is(t, names...)
	}
	var b NameBuffer
	return slices.Contains(names, string(l.NormalizeName(&b, t)))
}

// equalsLower compares a word with a name in lower case.
func equalsLower(word []byte, name string) bool {
	if len(word) != len(name) {
		return false
	}
	for i, c := range word {
		if lowerByte(c) != name[i] {
			return false
		}
	}
	return true
}

func lowerByte(c byte) byte {
	if c-'A' < 26 {
		return c | 0x20
	}
	return c
}

func isASCIIText(p []byte) bool {
	var all byte
	for _, c := range p {
		all |= c
	}
	return all < 0x80
}

// NameBuffer is large enough for any name, plus the character at which a longer name is truncated.
type NameBuffer [MaxNameBytes + 1 + utf8.UTFMax]byte

// NormalizeName returns a Word, QuotedName or Operator as PostgreSQL understands it: case-folded, without quotes and escapes, truncated at
// MaxNameBytes, and with <> for !=. The result is stored in b, and is empty for other tokens. A non-ASCII name is correct only if both
// client and server use UTF-8.
func (l *Lexer) NormalizeName(b *NameBuffer, t Token) []byte {
	name, written := b[:0], l.Bytes(t)
	switch {
	case t.Class == Operator && string(written) == "!=":
		return append(name, "<>"...)
	case t.Class == Word, t.Class == Operator:
		name = b[:min(len(written), MaxNameBytes+1)]
		for i := range name {
			name[i] = lowerByte(written[i])
		}
	case t.Class == QuotedName:
		name = unquote(name, written, '"', MaxNameBytes+1)
	}
	if len(name) <= MaxNameBytes {
		return name
	}
	n := MaxNameBytes
	for n > MaxNameBytes-utf8.UTFMax+1 && !utf8.RuneStart(name[n]) {
		n--
	}
	return name[:n]
}

// Identifier returns the result of NormalizeName as a string.
func (l *Lexer) Identifier(t Token) string {
	var b NameBuffer
	return string(l.NormalizeName(&b, t))
}

// AppendUnquoted appends the value of a String or QuotedName, without truncation. It assumes that standard_conforming_strings is on.
// Unicode escapes become UTF-8. It appends nothing for other tokens.
func (l *Lexer) AppendUnquoted(to []byte, t Token) []byte {
	switch written := l.Bytes(t); {
	case t.Class == QuotedName:
		return unquote(to, written, '"', len(to)+len(written))
	case t.Class != String:
		return to
	case written[0] == '$':
		tag := written[:bytes.IndexByte(written[1:], '$')+2]
		return append(to, bytes.TrimSuffix(written[len(tag):], tag)...)
	default:
		return unquote(to, written, '\'', len(to)+len(written))
	}
}

// unquote appends the value of a quoted token to its first argument. It stops once the result has reached the length that its last argument
// gives.
func unquote(to, written []byte, quote byte, most int) []byte {
	prefix, escape := written[0]|0x20, byte('\\')
	l := Lexer{text: written, pos: bytes.IndexByte(written, quote) + 1}
	if prefix == 'u' {
		ahead := l
		if quote == '"' {
			ahead.skipQuotedName()
		} else {
			ahead.skipString(false)
		}
		if ahead.pos < len(written) {
			escape = written[len(written)-2]
		}
	}
	for l.pos < len(written) && len(to) < most {
		c := written[l.pos]
		l.pos++
		switch {
		case c == quote && l.byteAt(l.pos) == quote, prefix == 'u' && c == escape && l.byteAt(l.pos) == escape:
			to = append(to, c)
			l.pos++
		case c == quote:
			if quote == '"' || !l.skipStringContinuation() {
				return to
			}
		case prefix == 'u' && c == escape:
			to = utf8.AppendRune(to, l.readUnicodeEscape())
		case prefix == 'e' && c == escape:
			to = l.appendBackslashEscape(to)
		default:
			to = append(to, c)
		}
	}
	return to
}

// readUnicodeEscape reads what follows the escape character of U&: XXXX, +XXXXXX, or a pair of surrogates.
func (l *Lexer) readUnicodeEscape() rune {
	one := func() rune {
		if l.byteAt(l.pos) == '+' {
			l.pos++
			return l.readDigits(16, 6)
		}
		return l.readDigits(16, 4)
	}
	r := one()
	if utf16.IsSurrogate(r) {
		l.pos++
		return utf16.DecodeRune(r, one())
	}
	return r
}

// appendBackslashEscape reads the escape sequence after a backslash in an E string, and appends its value.
func (l *Lexer) appendBackslashEscape(to []byte) []byte {
	c := l.byteAt(l.pos)
	if c >= '0' && c <= '7' {
		return append(to, byte(l.readDigits(8, 3)))
	}
	l.pos++
	switch {
	case c == 'x' && hexDigitValue(l.byteAt(l.pos)) >= 0:
		return append(to, byte(l.readDigits(16, 2)))
	case c == 'u':
		return utf8.AppendRune(to, l.readDigits(16, 4))
	case c == 'U':
		return utf8.AppendRune(to, l.readDigits(16, 8))
	}
	if i := bytes.IndexByte([]byte("bfnrtv"), c); i >= 0 {
		c = "\b\f\n\r\t\v"[i]
	}
	return append(to, c)
}

func (l *Lexer) readDigits(base rune, most int) (r rune) {
	for ; most > 0; most-- {
		d := hexDigitValue(l.byteAt(l.pos))
		if d < 0 || d >= base {
			break
		}
		r = r*base + d
		l.pos++
	}
	return r
}

// hexDigitValue returns the value of a hexadecimal digit, or -1 for any other byte.
func hexDigitValue(c byte) rune {
	switch {
	case c-'0' < 10:
		return rune(c - '0')
	case c|0x20-'a' < 6:
		return rune(c|0x20-'a') + 10
	}
	return -1
}

// Hash is the hash of a name or an operator. It is the same in every process, so anybody can find two names with the same Hash. A match may
// therefore make a statement suspect, but must never be taken as proof that the statement leaves the session alone.
type Hash uint64

// HashName is the Hash of a name as the catalog spells it.
func HashName(name string) Hash {
	var b NameBuffer
	h, _ := hash(b[:copy(b[:MaxNameBytes], name)], false)
	return h
}

// Hash returns the Hash of t's normalized name (see NormalizeName). isASCII is set if the name is pure ASCII, so that the hash is right in
// every encoding.
func (l *Lexer) Hash(t Token) (h Hash, isASCII bool) {
	written := l.Bytes(t)
	switch {
	case len(written) > MaxNameBytes:
	case t.Class == Word:
		return hash(written, true)
	case t.Class == QuotedName && written[0] == '"' && len(written) > 1 && bytes.IndexByte(written[1:], '"') == len(written)-2:
		return hash(written[1:len(written)-1], false)
	}
	var b NameBuffer
	h, isASCII = hash(l.NormalizeName(&b, t), false)
	return h, isASCII && isASCIIText(written)
}

const ones = 0x0101010101010101

// hash computes the Hash of p, in lower case if folds is set. It takes eight bytes at a time, and reads beyond len(p) where the capacity of
// p allows.
func hash(p []byte, folds bool) (h Hash, isASCII bool) {
	var all uint64
	for len(p) > 0 {
		var w uint64
		n := min(len(p), 8)
		if cap(p) >= 8 {
			w = binary.LittleEndian.Uint64(p[:8]) & (^uint64(0) >> ((64 - 8*uint(n)) & 63))
		} else {
			for i, c := range p {
				w |= uint64(c) << (8 * i)
			}
		}
		if low := w & (0x7f * ones); folds {
			w |= (low + (0x80-'A')*ones) &^ (low + (0x7f-'Z')*ones) &^ w & (0x80 * ones) >> 2
		}
		h, all, p = h.mix(w), all|w, p[n:]
	}
	return h, all&(0x80*ones) == 0
}

func (h Hash) mix(w uint64) Hash {
	high, low := bits.Mul64(uint64(h)^w^0x2d358dccaa6c78a5, 0x9e3779b97f4a7c15)
	return Hash(high ^ low)
}
