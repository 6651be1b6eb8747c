package sqltext

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxName is NAMEDATALEN less the zero byte: PostgreSQL cuts names there.
const MaxName = 63

// Is reports whether t is one of some words, which are in lower case, without quotes.
func (l *Lexer) Is(t Token, words ...string) bool {
	if t.Class == Word {
		for _, w := range words {
			if len(w) == t.End-t.Start && is(l.Bytes(t), w) {
				return true
			}
		}
	}
	return false
}

// Spells reports whether t, with or without quotes, is one of some names.
func (l *Lexer) Spells(t Token, names ...string) bool {
	if t.Class != Quoted {
		return l.Is(t, names...)
	}
	var b NameBuffer
	return slices.Contains(names, string(l.Name(&b, t)))
}

// is compares a word with a name in lower case.
func is(word []byte, name string) bool {
	if len(word) != len(name) {
		return false
	}
	for i, c := range word {
		if fold(c) != name[i] {
			return false
		}
	}
	return true
}

func fold(c byte) byte {
	if c-'A' < 26 {
		return c | 0x20
	}
	return c
}

func ascii(p []byte) bool {
	var all byte
	for _, c := range p {
		all |= c
	}
	return all < 0x80
}

// NameBuffer has room for any name and the character at which it is cut.
type NameBuffer [MaxName + 1 + utf8.UTFMax]byte

// Name writes into b what PostgreSQL takes a Word, Quoted or Operator for: folded, without quotes and escapes, cut at MaxName, and <> for !=.
// It is empty for other tokens. A name beyond ASCII is right only where client and server have UTF-8.
func (l *Lexer) Name(b *NameBuffer, t Token) []byte {
	name, written := b[:0], l.Bytes(t)
	switch {
	case t.Class == Operator && string(written) == "!=":
		return append(name, "<>"...)
	case t.Class == Word, t.Class == Operator:
		name = b[:min(len(written), MaxName+1)]
		for i := range name {
			name[i] = fold(written[i])
		}
	case t.Class == Quoted:
		name = unquote(name, written, '"', MaxName+1)
	}
	if len(name) <= MaxName {
		return name
	}
	n := MaxName
	for n > MaxName-utf8.UTFMax+1 && !utf8.RuneStart(name[n]) {
		n--
	}
	return name[:n]
}

// Identifier is Name as a string.
func (l *Lexer) Identifier(t Token) string {
	var b NameBuffer
	return string(l.Name(&b, t))
}

// AppendValue appends what a String or Quoted stands for, uncut, with standard_conforming_strings on. Escapes of Unicode become UTF-8.
func (l *Lexer) AppendValue(to []byte, t Token) []byte {
	switch written := l.Bytes(t); {
	case t.Class == Quoted:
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

// unquote appends the contents of a token in quotes until to has the length most.
func unquote(to, written []byte, quote byte, most int) []byte {
	prefix, escape := written[0]|0x20, byte('\\')
	l := Lexer{text: written, at: bytes.IndexByte(written, quote) + 1}
	if prefix == 'u' {
		ahead := l
		if quote == '"' {
			ahead.name()
		} else {
			ahead.string(false)
		}
		if ahead.at < len(written) {
			escape = written[len(written)-2]
		}
	}
	for l.at < len(written) && len(to) < most {
		c := written[l.at]
		switch l.at++; {
		case c == quote && l.byteAt(l.at) == quote, prefix == 'u' && c == escape && l.byteAt(l.at) == escape:
			to = append(to, c)
			l.at++
		case c == quote:
			if quote == '"' || !l.continues() {
				return to
			}
		case prefix == 'u' && c == escape:
			to = utf8.AppendRune(to, l.codePoint())
		case prefix == 'e' && c == escape:
			to = l.escaped(to)
		default:
			to = append(to, c)
		}
	}
	return to
}

// codePoint reads what follows the escape character of U&: XXXX, +XXXXXX, or a pair of surrogates.
func (l *Lexer) codePoint() rune {
	one := func() rune {
		if l.byteAt(l.at) == '+' {
			l.at++
			return l.digits(16, 6)
		}
		return l.digits(16, 4)
	}
	r := one()
	if utf16.IsSurrogate(r) {
		l.at++
		return utf16.DecodeRune(r, one())
	}
	return r
}

// escaped appends what follows a backslash in an E string.
func (l *Lexer) escaped(to []byte) []byte {
	c := l.byteAt(l.at)
	if c >= '0' && c <= '7' {
		return append(to, byte(l.digits(8, 3)))
	}
	switch l.at++; {
	case c == 'x' && hexDigit(l.byteAt(l.at)) >= 0:
		return append(to, byte(l.digits(16, 2)))
	case c == 'u':
		return utf8.AppendRune(to, l.digits(16, 4))
	case c == 'U':
		return utf8.AppendRune(to, l.digits(16, 8))
	}
	if i := bytes.IndexByte([]byte("bfnrtv"), c); i >= 0 {
		c = "\b\f\n\r\t\v"[i]
	}
	return append(to, c)
}

func (l *Lexer) digits(base rune, most int) (r rune) {
	for ; most > 0; most-- {
		d := hexDigit(l.byteAt(l.at))
		if d < 0 || d >= base {
			break
		}
		r = r*base + d
		l.at++
	}
	return r
}

// hexDigit is -1 for other bytes.
func hexDigit(c byte) rune {
	switch {
	case c-'0' < 10:
		return rune(c - '0')
	case c|0x20-'a' < 6:
		return rune(c|0x20-'a') + 10
	}
	return -1
}

// Hash stands for a name or an operator. It is the same in every process, so whoever wants to can find two names with one Hash: a
// match may make a statement suspect, and must never clear it of touching the session.
type Hash uint64

// HashOf is the Hash of a name as the catalog spells it.
func HashOf(name string) Hash {
	var b NameBuffer
	h, _ := hash(b[:copy(b[:MaxName], name)], false)
	return h
}

// Hash is that of the Name of t. isASCII: it is certain whatever the encodings are.
func (l *Lexer) Hash(t Token) (h Hash, isASCII bool) {
	written := l.Bytes(t)
	switch {
	case len(written) > MaxName:
	case t.Class == Word:
		return hash(written, true)
	case t.Class == Quoted && written[0] == '"' && len(written) > 1 && bytes.IndexByte(written[1:], '"') == len(written)-2:
		return hash(written[1:len(written)-1], false)
	}
	var b NameBuffer
	h, isASCII = hash(l.Name(&b, t), false)
	return h, isASCII && ascii(written)
}

const ones = 0x0101010101010101

// hash takes eight bytes at a time, and reads beyond len(p) where its capacity allows.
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
		h, all, p = h.with(w), all|w, p[n:]
	}
	return h, all&(0x80*ones) == 0
}

func (h Hash) with(w uint64) Hash {
	high, low := bits.Mul64(uint64(h)^w^0x2d358dccaa6c78a5, 0x9e3779b97f4a7c15)
	return Hash(high ^ low)
}
