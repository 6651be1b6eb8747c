package sqltext

import "bytes"

// TokenClass is the lexical category of a token.
type TokenClass uint8

// The classes.
const (
	EndOfText   TokenClass = iota // no token is left
	Word                          // a name or keyword without quotes
	QuotedName                    // "name", or U&"name" with its UESCAPE
	String                        // '…' with any prefix E, B, X, N or U& and any continuation lines, or $tag$…$tag$
	Number                        // without its sign
	Parameter                     // $1
	Operator                      // also the * of SELECT * and the = of SET
	Punctuation                   // ( ) [ ] , ; . : and any byte that begins nothing else
	Cast                          // ::
	Comment                       // line or block comment; only NextWithComments returns one
)

// Token is a token of the Lexer's text. Its bytes are text[Start:End].
type Token struct {
	Class      TokenClass
	Char       byte // the byte of a Punctuation or of a one-character Operator; otherwise 0
	Start, End int
}

// IsName reports whether t is a Word or a QuotedName.
func (t Token) IsName() bool { return t.Class == Word || t.Class == QuotedName }

// EndsStatement reports whether t is a semicolon or the end of the text.
func (t Token) EndsStatement() bool { return t.Class == EndOfText || t.Char == ';' }

// Lexer cuts SQL into tokens as PostgreSQL's scan.l does. It does not allocate, and takes time in proportion to the length of the text. To
// look ahead, copy the Lexer and read from the copy.
type Lexer struct {
	// Ambiguous is set once a token was returned that a server may end at another place. That token and all later tokens may then be wrong.
	Ambiguous bool
	// Unterminated is set if the text has ended inside a string, a quoted name or a comment. Ambiguous is then set too.
	Unterminated bool
	// ConformingStrings is the value of standard_conforming_strings that the caller assumes. With ConformingUnknown, a text that depends on
	// the setting is Ambiguous.
	ConformingStrings ConformingStrings

	text        []byte
	pos         int
	lookedAhead int // bounds the work of PeekSetConfig
}

// ConformingStrings is a value of standard_conforming_strings.
type ConformingStrings uint8

// The values.
const (
	ConformingUnknown ConformingStrings = iota
	ConformingOn
	ConformingOff // a backslash escapes in any string
)

// NewLexer returns a Lexer at the start of a text. The text ends at its first zero byte, if it has one, and must not change while the Lexer
// is in use.
func NewLexer(text []byte) Lexer {
	if n := bytes.IndexByte(text, 0); n >= 0 {
		text = text[:n]
	}
	return Lexer{text: text}
}

// Text is the whole text, without the zero byte.
func (l *Lexer) Text() []byte { return l.text }

// Bytes returns a token as it was written.
func (l *Lexer) Bytes(t Token) []byte { return l.text[t.Start:t.End] }

// Seek makes the Lexer continue at an offset in the text.
func (l *Lexer) Seek(offset int) { l.pos = offset }

// The character classes: the bits of charClasses, which say what a byte can be part of.
const (
	letter         = 1 << iota // begins a word
	digit                      //
	dollar                     //
	whitespace                 //
	operator                   //
	nonSQLOperator             // lets an operator that contains it end in + or -
	multibyteTail              // not part of a word, but can be a character's second byte in SJIS, BIG5, GBK and the like
	inWord         = letter | digit | dollar
)

var charClasses = func() (all [256]uint8) {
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

// skipClass skips the bytes that belong to any of the given character classes, starting at the given offset. It returns the offset of the
// first other byte, or the end of the text.
func skipClass(text []byte, at int, some uint8) int {
	for uint(at) < uint(len(text)) && charClasses[text[at]]&some != 0 {
		at++
	}
	return at
}

// byteAt returns the byte at an offset, or 0 if the offset is outside the text.
func (l *Lexer) byteAt(at int) byte {
	if uint(at) < uint(len(l.text)) {
		return l.text[at]
	}
	return 0
}

// Next returns the next token that is not a comment. After the last token, every call returns EndOfText.
func (l *Lexer) Next() Token {
	for {
		if t := l.NextWithComments(); t.Class != Comment {
			return t
		}
	}
}

// nextStatementStart is like Next, but also skips semicolons. Between statements, it returns the first token of the next statement.
func (l *Lexer) nextStatementStart() Token {
	for {
		if t := l.NextWithComments(); t.Class != Comment && t.Char != ';' {
			return t
		}
	}
}

// skipToKeyword reads through the first of the given keywords in the current statement, and returns true. If the statement has none of
// them, it reads to the end of the statement and returns false.
func (l *Lexer) skipToKeyword(words ...string) bool {
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if l.Is(t, words...) {
			return true
		}
	}
	return false
}

// skipStatement reads to the end of the statement.
func (l *Lexer) skipStatement() { l.skipToKeyword() }

// Peek is what Next would return.
func (l *Lexer) Peek() Token {
	ahead := *l
	return ahead.Next()
}

// NextWithComments is like Next, but also returns comments.
func (l *Lexer) NextWithComments() Token {
	start := skipClass(l.text, l.pos, whitespace)
	if start >= len(l.text) {
		l.pos = len(l.text)
		return Token{EndOfText, 0, l.pos, l.pos}
	}
	c := l.text[start]
	switch {
	case charClasses[c]&letter != 0:
		l.pos = skipClass(l.text, start+1, letter|digit)
		if next := l.byteAt(l.pos); next == '\'' || next == '&' || charClasses[next]&(multibyteTail|dollar) != 0 {
			return Token{l.scanWordOrPrefixedLiteral(start), 0, start, l.pos}
		}
		return Token{Word, 0, start, l.pos}
	case c == ',', c == '(', c == ')':
		l.pos = start + 1
		return Token{Punctuation, c, start, l.pos}
	}
	class := l.scanNonWord(start, c)
	if l.pos-start > 1 || class != Punctuation && class != Operator {
		c = 0
	}
	return Token{class, c, start, l.pos}
}

// scanNonWord consumes a token that is not a word, and returns its class. c is the token's first byte, at offset start.
func (l *Lexer) scanNonWord(start int, c byte) TokenClass {
	l.pos = start + 1
	switch next := l.byteAt(l.pos); {
	case c == '"':
		l.skipQuotedName()
		return QuotedName
	case c == '\'':
		l.skipString(l.ConformingStrings == ConformingOff)
		return String
	case charClasses[c]&digit != 0, c == '.' && charClasses[next]&digit != 0:
		l.skipNumber(start)
		return Number
	case c == '$' && charClasses[next]&digit != 0:
		l.skipTrailingJunk(skipClass(l.text, l.pos, digit))
		return Parameter
	case c == '$' && l.skipDollarQuoted(start):
		return String
	case c == '-' && next == '-':
		l.pos = lineEnd(l.text, start)
		return Comment
	case c == '/' && next == '*':
		l.skipBlockComment()
		return Comment
	case charClasses[c]&operator != 0:
		l.skipOperator(start)
		return Operator
	case c == ':' && next == ':':
		l.pos++
		return Cast
	}
	return Punctuation
}

// scanWordOrPrefixedLiteral finishes a token whose leading letters and digits have been consumed, and returns its class. The token may be a
// word, or a string or quoted name with a prefix such as E or U&.
func (l *Lexer) scanWordOrPrefixedLiteral(start int) TokenClass {
	if l.text[l.pos] == '$' {
		l.pos = skipClass(l.text, l.pos, inWord)
		l.Ambiguous = l.Ambiguous || !isASCIIText(l.text[start:l.pos]) // 81 B0 of SHIFT_JIS_2004 becomes ~, after which a dollar quote can begin
	}
	prefix, next, behind := l.text[start]|0x20, l.byteAt(l.pos), l.byteAt(l.pos+1)
	switch {
	case l.text[l.pos-1] >= 0x80:
		l.Ambiguous = l.Ambiguous || charClasses[next]&multibyteTail != 0 // the word may go on
	case l.pos-start > 1:
	case next == '\'' && (prefix == 'e' || prefix == 'b' || prefix == 'x' || prefix == 'n'):
		l.pos++
		l.skipString(prefix == 'e' || prefix == 'n' && l.ConformingStrings == ConformingOff)
		return String
	case prefix == 'u' && next == '&' && behind == '\'':
		l.pos += 2
		l.skipString(false)
		l.skipUescapeClause()
		return String
	case prefix == 'u' && next == '&' && behind == '"':
		l.pos += 2
		l.skipQuotedName()
		l.skipUescapeClause()
		return QuotedName
	}
	return Word
}

// skipUescapeClause consumes the clause UESCAPE 'c', if it comes next.
func (l *Lexer) skipUescapeClause() {
	const word = "uescape"
	at := l.endOfSpaceAndComments(l.pos)
	if end := skipClass(l.text, at, inWord); !equalsLower(l.text[at:end], word) {
		return
	}
	at = l.endOfSpaceAndComments(at + len(word))
	if l.byteAt(at) == '\'' && l.byteAt(at+2) == '\'' && l.byteAt(at+1) != '\'' && l.byteAt(at+3) != '\'' {
		l.pos = at + 3
	} else {
		l.Ambiguous = true
	}
}

// endOfSpaceAndComments returns the offset after the white space and comments that begin at offset at.
func (l *Lexer) endOfSpaceAndComments(at int) int {
	for {
		at = skipClass(l.text, at, whitespace)
		switch {
		case l.byteAt(at) == '-' && l.byteAt(at+1) == '-':
			at = lineEnd(l.text, at)
		case l.byteAt(at) == '/' && l.byteAt(at+1) == '*':
			ahead := Lexer{text: l.text, pos: at + 1}
			ahead.skipBlockComment()
			at = ahead.pos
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

// skipPastByte advances to just after the next occurrence of c. If the text ends first, it sets Unterminated and Ambiguous, and returns
// false.
func (l *Lexer) skipPastByte(c byte) bool {
	n := bytes.IndexByte(l.text[l.pos:], c)
	if n < 0 {
		l.pos = len(l.text)
		l.Ambiguous = true
		l.Unterminated = true
		return false
	}
	l.pos += n + 1
	return true
}

// skipBlockComment consumes a block comment, including nested comments. The lexer must be at the comment's first asterisk.
func (l *Lexer) skipBlockComment() {
	l.pos++
	for depth, from := 1, l.pos; depth > 0 && l.skipPastByte('*'); from = l.pos {
		if l.pos-2 >= from && l.text[l.pos-2] == '/' {
			depth++
		} else if l.byteAt(l.pos) == '/' {
			depth--
			l.pos++
		}
	}
}

func (l *Lexer) skipQuotedName() {
	for l.skipPastByte('"') && l.byteAt(l.pos) == '"' {
		l.pos++
	}
}

// skipString consumes the rest of a string, starting after its opening quote. escapes is set if backslashes are known to escape. Otherwise
// standard_conforming_strings decides what they mean.
//
// Only the backslashes directly before a quote affect where the string ends. The encoding can make them ambiguous in two ways. After a
// non-ASCII byte, the first backslash may be part of a multibyte character. And the character 81 5F of SHIFT_JIS_2004 is converted to a
// backslash.
func (l *Lexer) skipString(escapes bool) {
	for l.skipPastByte('\'') {
		before := l.pos - 2
		for l.text[before] == '\\' {
			before--
		}
		n := l.pos - 2 - before
		if n > 0 && l.text[before] >= 0x80 || n%2 == 1 && !escapes && l.ConformingStrings == ConformingUnknown || l.text[before] == '_' && l.byteAt(before-1) == 0x81 {
			l.Ambiguous = true
		}
		switch {
		case n%2 == 1 && escapes:
		case l.byteAt(l.pos) == '\'':
			l.pos++
		case !l.skipStringContinuation():
			return
		}
	}
}

// skipStringContinuation reports whether the string that has just ended continues on a later line. If so, it advances past the opening
// quote of the continuation.
func (l *Lexer) skipStringContinuation() bool {
	for at, newline := l.pos, false; ; at++ {
		switch c := l.byteAt(at); {
		case c == '\n', c == '\r':
			newline = true
		case c == '-' && l.byteAt(at+1) == '-':
			at = lineEnd(l.text, at) - 1
		case c == '\'' && newline:
			l.pos = at + 1
			return true
		case charClasses[c]&whitespace == 0:
			return false
		}
	}
}

// skipDollarQuoted consumes a dollar-quoted string. It returns false if no such string begins at start.
func (l *Lexer) skipDollarQuoted(start int) bool {
	end := skipClass(l.text, l.pos, letter|digit)
	if l.byteAt(end) != '$' {
		return false
	}
	tag := l.text[start : end+1]
	l.Ambiguous = l.Ambiguous || !isASCIIText(tag) // an encoding may have two codes for one character
	for l.pos = end + 1; l.skipPastByte('$'); {
		if bytes.HasPrefix(l.text[l.pos-1:], tag) {
			l.pos += len(tag) - 1
			break
		}
	}
	return true
}

func (l *Lexer) skipNumber(start int) {
	digits := func(at int) int {
		for at = skipClass(l.text, at, digit); l.byteAt(at) == '_' && charClasses[l.byteAt(at+1)]&digit != 0; {
			at = skipClass(l.text, at+1, digit)
		}
		return at
	}
	at := digits(start)
	if base := l.byteAt(at) | 0x20; at == start+1 && l.text[start] == '0' && (base == 'x' || base == 'o' || base == 'b') {
		for at++; hexDigitValue(l.byteAt(at)) >= 0 || l.byteAt(at) == '_'; {
			at++
		}
	} else if l.byteAt(at) == '.' && l.byteAt(at+1) != '.' {
		at = digits(at + 1)
	}
	if exponent := at + 1; l.byteAt(at)|0x20 == 'e' {
		if c := l.byteAt(exponent); c == '+' || c == '-' {
			exponent++
		}
		if charClasses[l.byteAt(exponent)]&digit != 0 {
			at = digits(exponent)
		}
	}
	l.skipTrailingJunk(at)
}

// skipTrailingJunk ends a number or parameter whose digits end at offset at. A word that follows without a space is consumed too, and makes
// the text Ambiguous: PostgreSQL 15 refuses such a word, but earlier versions accept it (SELECT 1into t).
func (l *Lexer) skipTrailingJunk(at int) {
	l.pos = skipClass(l.text, at, inWord)
	l.Ambiguous = l.Ambiguous || l.pos > at
}

func (l *Lexer) skipOperator(start int) {
	all := charClasses[l.text[start]]
	for ; charClasses[l.byteAt(l.pos)]&operator != 0; l.pos++ {
		if c, next := l.text[l.pos], l.byteAt(l.pos+1); c == '-' && next == '-' || c == '/' && next == '*' {
			break
		}
		all |= charClasses[l.text[l.pos]]
	}
	if l.pos-start > MaxNameBytes { // splitting it character by character would take quadratic time
		l.Ambiguous = true
		return
	}
	for all&nonSQLOperator == 0 && l.pos-start > 1 && (l.text[l.pos-1] == '+' || l.text[l.pos-1] == '-') {
		l.pos--
	}
}
