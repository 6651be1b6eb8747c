package sqltext

import "bytes"

// Class is what a token is.
type Class uint8

// The classes.
const (
	End       Class = iota // of the text
	Word                   // a name or keyword without quotes
	Quoted                 // "name", or U&"name" with its UESCAPE
	String                 // '…' with E, B, X, N or U& in front and what continues it on other lines, or $tag$…$tag$
	Number                 // without its sign
	Parameter              // $1
	Operator               // also the * of SELECT * and the = of SET
	Mark                   // ( ) [ ] , ; . : and any byte that begins nothing else
	Cast                   // ::
	Comment                // of either kind; only Any returns one
)

// Token is text[Start:End].
type Token struct {
	Class      Class
	Sign       byte // of a Mark, and of an Operator of one character; else 0
	Start, End int
}

// IsName reports whether t is a Word or Quoted.
func (t Token) IsName() bool { return t.Class == Word || t.Class == Quoted }

// Ends reports whether t is a semicolon or the end of the text.
func (t Token) Ends() bool { return t.Class == End || t.Sign == ';' }

// Lexer cuts SQL into tokens as PostgreSQL's scan.l does. It allocates nothing and takes time in proportion to the text. A copy of
// it looks ahead.
type Lexer struct {
	// Unsure: a server may end a token that was returned elsewhere, so that it and all behind it may be something else.
	Unsure bool
	// Broken: the text has ended inside of a string, a quoted name or a comment. It is Unsure as well.
	Broken bool
	// Conforming is what the caller takes standard_conforming_strings for. Where it has not decided, a text that depends on it is Unsure.
	Conforming Conforming

	text        []byte
	at          int
	lookedAhead int // by SetConfig
}

// Conforming is a value of standard_conforming_strings.
type Conforming uint8

// The values.
const (
	Undecided Conforming = iota
	Conforms
	Escapes // a backslash escapes in any string
)

// Lex begins with a text, which a zero byte ends if it has one. The text must not change while the Lexer is in use.
func Lex(text []byte) Lexer {
	if n := bytes.IndexByte(text, 0); n >= 0 {
		text = text[:n]
	}
	return Lexer{text: text}
}

// Text is the whole text, without the zero byte.
func (l *Lexer) Text() []byte { return l.text }

// Bytes is a token as it was written.
func (l *Lexer) Bytes(t Token) []byte { return l.text[t.Start:t.End] }

// Seek goes on at an offset in the text.
func (l *Lexer) Seek(offset int) { l.at = offset }

// What a byte can be part of.
const (
	letter   = 1 << iota // begins a word
	digit                //
	dollar               //
	white                //
	operator             //
	unusual              // lets its operator end in + or -
	trailing             // is no part of a word, but the second byte of characters in SJIS, BIG5, GBK and their like
	inWord   = letter | digit | dollar
)

var traits = func() (all [256]uint8) {
	for trait, members := range [...]string{"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_", "0123456789", "$", " \t\n\r\f\v",
		"+-*/<>=~!@#%^&|`?", "~!@#%^&|`?", "@[\\]^`{|}~"} {
		for _, c := range []byte(members) {
			all[c] |= 1 << trait
		}
	}
	for c := 0x80; c < len(all); c++ {
		all[c] = letter
	}
	return all
}()

// over is where the bytes from at on end that have one of some traits.
func over(text []byte, at int, some uint8) int {
	for uint(at) < uint(len(text)) && traits[text[at]]&some != 0 {
		at++
	}
	return at
}

// byteAt is 0 outside of the text.
func (l *Lexer) byteAt(at int) byte {
	if uint(at) < uint(len(l.text)) {
		return l.text[at]
	}
	return 0
}

// Next returns the next token that is no comment, and End for ever behind the last.
func (l *Lexer) Next() Token {
	for {
		if t := l.Any(); t.Class != Comment {
			return t
		}
	}
}

// nextHead is Next that also passes over semicolons. Between statements, it returns the first token of the next one.
func (l *Lexer) nextHead() Token {
	for {
		if t := l.Any(); t.Class != Comment && t.Sign != ';' {
			return t
		}
	}
}

// restHas reads up to one of the keywords, and reports true. If the statement has none of them, it reads to its end.
func (l *Lexer) restHas(words ...string) bool {
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if l.Is(t, words...) {
			return true
		}
	}
	return false
}

// skipRest reads to the end of the statement.
func (l *Lexer) skipRest() { l.restHas() }

// Peek is what Next would return.
func (l *Lexer) Peek() Token {
	ahead := *l
	return ahead.Next()
}

// Any is Next with comments.
func (l *Lexer) Any() Token {
	start := over(l.text, l.at, white)
	if start >= len(l.text) {
		l.at = len(l.text)
		return Token{End, 0, l.at, l.at}
	}
	c := l.text[start]
	switch {
	case traits[c]&letter != 0:
		l.at = over(l.text, start+1, letter|digit)
		if next := l.byteAt(l.at); next == '\'' || next == '&' || traits[next]&(trailing|dollar) != 0 {
			return Token{l.prefixed(start), 0, start, l.at}
		}
		return Token{Word, 0, start, l.at}
	case c == ',', c == '(', c == ')':
		l.at = start + 1
		return Token{Mark, c, start, l.at}
	}
	class := l.other(start, c)
	if l.at-start > 1 || class != Mark && class != Operator {
		c = 0
	}
	return Token{class, c, start, l.at}
}

// other passes over a token that is no word.
func (l *Lexer) other(start int, c byte) Class {
	l.at = start + 1
	switch next := l.byteAt(l.at); {
	case c == '"':
		l.name()
		return Quoted
	case c == '\'':
		l.string(l.Conforming == Escapes)
		return String
	case traits[c]&digit != 0, c == '.' && traits[next]&digit != 0:
		l.number(start)
		return Number
	case c == '$' && traits[next]&digit != 0:
		l.junk(over(l.text, l.at, digit))
		return Parameter
	case c == '$' && l.dollarQuoted(start):
		return String
	case c == '-' && next == '-':
		l.at = lineEnd(l.text, start)
		return Comment
	case c == '/' && next == '*':
		l.comment()
		return Comment
	case traits[c]&operator != 0:
		l.operator(start)
		return Operator
	case c == ':' && next == ':':
		l.at++
		return Cast
	}
	return Mark
}

// prefixed goes on behind the letters and digits of a word, which may be the prefix of a string or a name.
func (l *Lexer) prefixed(start int) Class {
	if l.text[l.at] == '$' {
		l.at = over(l.text, l.at, inWord)
		l.Unsure = l.Unsure || !ascii(l.text[start:l.at]) // 81 B0 of SHIFT_JIS_2004 becomes ~, behind which a dollar quote can begin
	}
	prefix, next, behind := l.text[start]|0x20, l.byteAt(l.at), l.byteAt(l.at+1)
	switch {
	case l.text[l.at-1] >= 0x80:
		l.Unsure = l.Unsure || traits[next]&trailing != 0 // the word may go on
	case l.at-start > 1:
	case next == '\'' && (prefix == 'e' || prefix == 'b' || prefix == 'x' || prefix == 'n'):
		l.at++
		l.string(prefix == 'e' || prefix == 'n' && l.Conforming == Escapes)
		return String
	case prefix == 'u' && next == '&' && behind == '\'':
		l.at += 2
		l.string(false)
		l.escapeClause()
		return String
	case prefix == 'u' && next == '&' && behind == '"':
		l.at += 2
		l.name()
		l.escapeClause()
		return Quoted
	}
	return Word
}

// escapeClause passes over the UESCAPE 'c' that may follow.
func (l *Lexer) escapeClause() {
	const word = "uescape"
	at := l.gap(l.at)
	if end := over(l.text, at, inWord); !is(l.text[at:end], word) {
		return
	}
	at = l.gap(at + len(word))
	if l.byteAt(at) == '\'' && l.byteAt(at+2) == '\'' && l.byteAt(at+1) != '\'' && l.byteAt(at+3) != '\'' {
		l.at = at + 3
	} else {
		l.Unsure = true
	}
}

// gap is where the white space and comments from at on end.
func (l *Lexer) gap(at int) int {
	for {
		switch at = over(l.text, at, white); {
		case l.byteAt(at) == '-' && l.byteAt(at+1) == '-':
			at = lineEnd(l.text, at)
		case l.byteAt(at) == '/' && l.byteAt(at+1) == '*':
			ahead := Lexer{text: l.text, at: at + 1}
			ahead.comment()
			at = ahead.at
		default:
			return at
		}
	}
}

func lineEnd(text []byte, at int) int {
	for at < len(text) && text[at] != '\n' && text[at] != '\r' {
		at++
	}
	return at
}

// past goes behind the next c; false if the text ends before.
func (l *Lexer) past(c byte) bool {
	n := bytes.IndexByte(l.text[l.at:], c)
	if n < 0 {
		l.at, l.Unsure, l.Broken = len(l.text), true, true
		return false
	}
	l.at += n + 1
	return true
}

// comment passes over one, which may hold others, from its first asterisk on.
func (l *Lexer) comment() {
	l.at++
	for depth, from := 1, l.at; depth > 0 && l.past('*'); from = l.at {
		if l.at-2 >= from && l.text[l.at-2] == '/' {
			depth++
		} else if l.byteAt(l.at) == '/' {
			depth--
			l.at++
		}
	}
}

func (l *Lexer) name() {
	for l.past('"') && l.byteAt(l.at) == '"' {
		l.at++
	}
}

// string passes over one from behind its first quote. Only the backslashes right in front of a quote have a say in where it ends.
// Without escapes, standard_conforming_strings decides what they mean. Behind a byte beyond ASCII the first may be part of a character,
// and the character 81 5F of SHIFT_JIS_2004 becomes one.
func (l *Lexer) string(escapes bool) {
	for l.past('\'') {
		before := l.at - 2
		for l.text[before] == '\\' {
			before--
		}
		n := l.at - 2 - before
		if n > 0 && l.text[before] >= 0x80 || n%2 == 1 && !escapes && l.Conforming == Undecided || l.text[before] == '_' && l.byteAt(before-1) == 0x81 {
			l.Unsure = true
		}
		switch {
		case n%2 == 1 && escapes:
		case l.byteAt(l.at) == '\'':
			l.at++
		case !l.continues():
			return
		}
	}
}

// continues goes behind the quote with which a string goes on in another line, if it does.
func (l *Lexer) continues() bool {
	for at, newline := l.at, false; ; at++ {
		switch c := l.byteAt(at); {
		case c == '\n', c == '\r':
			newline = true
		case c == '-' && l.byteAt(at+1) == '-':
			at = lineEnd(l.text, at) - 1
		case c == '\'' && newline:
			l.at = at + 1
			return true
		case traits[c]&white == 0:
			return false
		}
	}
}

// dollarQuoted passes over a string in dollar quotes; false if none begins at start.
func (l *Lexer) dollarQuoted(start int) bool {
	end := over(l.text, l.at, letter|digit)
	if l.byteAt(end) != '$' {
		return false
	}
	tag := l.text[start : end+1]
	l.Unsure = l.Unsure || !ascii(tag) // an encoding may have two codes for one character
	for l.at = end + 1; l.past('$'); {
		if bytes.HasPrefix(l.text[l.at-1:], tag) {
			l.at += len(tag) - 1
			break
		}
	}
	return true
}

func (l *Lexer) number(start int) {
	digits := func(at int) int {
		for at = over(l.text, at, digit); l.byteAt(at) == '_' && traits[l.byteAt(at+1)]&digit != 0; {
			at = over(l.text, at+1, digit)
		}
		return at
	}
	at := digits(start)
	if base := l.byteAt(at) | 0x20; at == start+1 && l.text[start] == '0' && (base == 'x' || base == 'o' || base == 'b') {
		for at++; hexDigit(l.byteAt(at)) >= 0 || l.byteAt(at) == '_'; {
			at++
		}
	} else if l.byteAt(at) == '.' && l.byteAt(at+1) != '.' {
		at = digits(at + 1)
	}
	if exponent := at + 1; l.byteAt(at)|0x20 == 'e' {
		if c := l.byteAt(exponent); c == '+' || c == '-' {
			exponent++
		}
		if traits[l.byteAt(exponent)]&digit != 0 {
			at = digits(exponent)
		}
	}
	l.junk(at)
}

// junk ends a number or parameter at at. PostgreSQL 15 refuses a word right behind one, and earlier versions read it (SELECT 1into t).
func (l *Lexer) junk(at int) {
	l.at = over(l.text, at, inWord)
	l.Unsure = l.Unsure || l.at > at
}

func (l *Lexer) operator(start int) {
	all := traits[l.text[start]]
	for ; traits[l.byteAt(l.at)]&operator != 0; l.at++ {
		if c, next := l.text[l.at], l.byteAt(l.at+1); c == '-' && next == '-' || c == '/' && next == '*' {
			break
		}
		all |= traits[l.text[l.at]]
	}
	if l.at-start > MaxName { // to cut it sign by sign would take quadratic time
		l.Unsure = true
		return
	}
	for all&unusual == 0 && l.at-start > 1 && (l.text[l.at-1] == '+' || l.text[l.at-1] == '-') {
		l.at--
	}
}
