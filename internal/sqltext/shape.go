package sqltext

import (
	"strings"
	"unicode/utf8"

	"fencepost/internal/safetext"
)

// NextShapeHash consumes the next statement and returns the hash of its shape, or 0 if no statement is left. Statements have the same shape
// if they differ only in constants, parameters, generated names, comments, case, white space, the number of rows after VALUES, and the
// length of an IN list or ARRAY that begins with a constant.
//
// Every semicolon ends a statement. No further statement is returned after an ambiguous one. isTruncated must be set if the text is only
// the beginning of a longer text. NextShapeHash does not allocate.
func (l *Lexer) NextShapeHash(isTruncated bool) Hash {
	s := shapeBuilder{Lexer: *l}
	s.run(isTruncated)
	*l = s.Lexer
	return s.hash
}

// NextShapeText consumes the next statement and returns its shape (see NextShapeHash) as at most limit bytes of printable UTF-8. Each
// constant becomes ?, and "..." stands for omitted text.
//
// It omits everything from the first ambiguous token on. It also omits everything after the word PASSWORD in a CREATE or ALTER, however the
// password is quoted. If the quotes do not pair up, only the first word is kept. A constant without quotes or in double quotes is mistaken
// for a name, but a server refuses nearly all such texts.
func (l *Lexer) NextShapeText(isTruncated bool, limit int) string {
	s := shapeBuilder{Lexer: *l, limit: limit + 1}
	s.run(isTruncated)
	*l = s.Lexer
	out := strings.Map(func(c rune) rune {
		if safetext.IsUnsafe(c) {
			return utf8.RuneError
		}
		return c
	}, string(s.out))
	if len(out) <= limit {
		return out
	}
	end := ellipsis[:min(len(ellipsis), max(limit, 0))]
	return strings.ToValidUTF8(out[:max(limit, 0)-len(end)], "") + end
}

const ellipsis = "..."

// shapeBuilder computes the shape of one statement: its hash, and its text if limit is above 0.
type shapeBuilder struct {
	Lexer
	hash  Hash
	out   []byte
	limit int // out stops growing once it has reached this length

	last              Token // the last token emitted; the zero Token for a constant
	lastWordHash      Hash  // the Hash of last if it is a Word, otherwise 0
	hasUnpairedQuotes bool
	// afterCurrentOf is set after the words CURRENT OF, which are followed by the name of a cursor.
	afterCurrentOf bool
}

// The words that matter to a shape.
var (
	wordIn, wordArray, wordValues = HashName("in"), HashName("array"), HashName("values")
	wordTrue, wordFalse, wordNull = HashName("true"), HashName("false"), HashName("null")
	wordIs, wordNot               = HashName("is"), HashName("not")

	// wordsBeforeExpressions are the keywords that an expression follows. After such a keyword, a minus is a sign, and a parenthesis does
	// not begin a function call.
	wordsBeforeExpressions = wordSet(`select where and or not in between when then else limit offset values on using as from join by having set exists
		returning like union all over filter conflict`)
)

// sessionCommands and sessionNeutralCommands together are the words that can begin a statement. This set has those whose statement may
// change the session.
var sessionCommands = wordSet(`create drop set reset discard call do prepare execute deallocate declare close listen unlisten load`)

func (s *shapeBuilder) run(isTruncated bool) {
	head := s.nextUnambiguous()
	for head.Char == ';' {
		head = s.nextUnambiguous()
	}
	if head.Class == EndOfText {
		return
	}
	if head.Char != '(' && !startsWithSelect(s.text[head.Start:]) && !s.isInWordSet(head, sessionNeutralCommands) && !s.isInWordSet(head, sessionCommands) { // perhaps the rest of a string
		s.Ambiguous = true
		s.emitToken(Token{}, ellipsis)
		return
	}
	s.emitStatement(head)
	if s.Ambiguous || isTruncated && s.pos == len(s.text) && s.text[s.pos-1] != ';' {
		for s.NextWithComments().Class != EndOfText {
		}
	} else if !s.hasUnpairedQuotes {
		return
	}
	if s.hasUnpairedQuotes || s.Unterminated && !isTruncated {
		*s = shapeBuilder{Lexer: s.Lexer, limit: s.limit}
		s.emitName(head)
	}
	s.Ambiguous = true
	s.emitToken(Token{}, ellipsis)
}

// nextUnambiguous is like Next, but returns EndOfText from the first token on that a server may end at another place than the Lexer does
// (Lexer.Ambiguous).
func (s *shapeBuilder) nextUnambiguous() Token {
	if s.Ambiguous {
		return Token{}
	}
	t := s.Next()
	if t.Class == String && charClasses[s.byteAt(t.End)]&inWord != 0 { // as in 'it's a dog's life'
		s.hasUnpairedQuotes = true
	}
	if s.Ambiguous {
		return Token{}
	}
	return t
}

// emitStatement adds the statement that begins with t to the shape, and consumes its semicolon.
func (s *shapeBuilder) emitStatement(t Token) {
	head := t
	isSelect := startsWithSelect(s.text[t.Start:])
	hasCursor := !isSelect && s.Is(head, "declare", "fetch", "move", "close")
	utility := !isSelect && s.Is(head, "set", "create", "alter", "savepoint", "release", "rollback", "deallocate")
	// These are bit stacks, with one bit for each level of brackets and the current level lowest. A bit in lists means that the brackets
	// hold an IN list or an array, in constant that a constant was emitted inside them, and in rows that they are a row of VALUES.
	var lists, constant, rows uint64
	for sets := false; !t.EndsStatement(); t = s.nextUnambiguous() {
		switch {
		case hasCursor && t.IsName() && s.isCursorName(head, t), s.afterCurrentOf:
			s.afterCurrentOf = false
			s.emitToken(Token{}, "?")
		case t.IsName():
			if s.emitName(t) {
				constant = ^uint64(0)
			}
		case t.Class == String, t.Class == Number, t.Class == Parameter:
			s.emitToken(Token{}, "?")
			constant = ^uint64(0)
		case (t.Char == '-' || t.Char == '+') && s.expectsValue() && s.Peek().Class == Number:
		case t.Char == '(', t.Char == '[':
			lists, constant, rows = lists<<1, constant<<1, rows<<1
			if s.lastWordHash == wordValues {
				rows |= 1
			} else if s.lastWordHash == wordIn && !s.Is(s.Peek(), "select", "with", "table") || t.Char == '[' && (s.lastWordHash == wordArray || s.last.Char == '[') {
				lists |= 1
			}
			s.emitToken(t, "")
		case t.Char == ',' && lists&constant&1 != 0:
			t = s.skipToClosingBracket()
			if t.EndsStatement() {
				return
			}
			fallthrough
		case t.Char == ')', t.Char == ']':
			s.emitToken(t, "")
			if rows&1 != 0 && !s.skipValuesRows() {
				return
			}
			lists, constant, rows = lists>>1, constant>>1, rows>>1
		default:
			s.emitToken(t, "")
		}
		if utility {
			sets = sets || s.Is(t, "set")
			if s.maskUtilityArguments(head, t, sets) {
				return
			}
		}
	}
}

// maskUtilityArguments keeps the rest of a utility statement, after the token t, out of the shape. It does so if the rest may be an
// unquoted constant, such as the value in a SET, or a name that drivers number, such as a savepoint's. It reports whether it has hidden the
// rest. sets is true once the statement has had the word SET.
func (s *shapeBuilder) maskUtilityArguments(head, t Token, sets bool) bool {
	switch {
	case s.Is(t, "password"):
		s.Ambiguous = true // a semicolon may be part of the password
	case sets && (t.Char == '=' || s.Is(t, "to")), t == head && s.Is(t, "savepoint", "release", "deallocate"), s.Is(head, "rollback") && s.Is(t, "to"):
		s.emitToken(Token{}, "?")
		for !s.nextUnambiguous().EndsStatement() {
		}
	default:
		return false
	}
	return true
}

func (s *shapeBuilder) expectsValue() bool {
	return s.last.Class == Operator || s.last.Char == '(' || s.last.Char == '[' || s.last.Char == ',' || s.isInWordSet(s.last, wordsBeforeExpressions)
}

// skipToClosingBracket skips to the bracket that closes the current level, or to the end of the statement, and returns that token.
func (s *shapeBuilder) skipToClosingBracket() Token {
	for depth := 0; ; {
		switch t := s.nextUnambiguous(); {
		case t.Char == '(', t.Char == '[':
			depth++
		case t.EndsStatement(), depth == 0 && (t.Char == ')' || t.Char == ']'):
			return t
		case t.Char == ')', t.Char == ']':
			depth--
		}
	}
}

// skipValuesRows skips the remaining rows of a VALUES list. It returns false if the statement ends inside a row.
func (s *shapeBuilder) skipValuesRows() bool {
	for ahead := s.Lexer; ahead.Next().Char == ',' && ahead.Next().Char == '('; ahead = s.Lexer {
		s.Lexer = ahead
		if s.skipToClosingBracket().EndsStatement() {
			return false
		}
	}
	return true
}

// emitName adds a name or keyword to the shape, and reports whether it was one of the constants TRUE, FALSE and NULL.
func (s *shapeBuilder) emitName(t Token) (constant bool) {
	h, _ := s.Hash(t)
	if t.Class == Word && (h == wordTrue || h == wordFalse || h == wordNull) && s.lastWordHash != wordIs && s.lastWordHash != wordNot {
		s.emitToken(Token{}, "?")
		return true
	}
	if s.emitIfGeneratedName(t) {
		return false
	}
	s.afterCurrentOf = h == wordOf && s.lastWordHash == wordCurrent
	s.appendText(t, "")
	s.hash = s.hash.mix(uint64(h) + uint64(t.Class))
	s.last = t
	s.lastWordHash = h
	if t.Class != Word {
		s.lastWordHash = 0
	}
	return false
}

// emitToken adds a token that is not a name to the shape. To add a placeholder, pass the zero Token and the placeholder's text.
func (s *shapeBuilder) emitToken(t Token, instead string) {
	w := uint64(t.Char) | uint64(len(instead))<<8
	if t.Char == 0 && instead == "" {
		h, _ := hash(s.Bytes(t), false)
		w = uint64(h)
	}
	s.appendText(t, instead)
	s.hash = s.hash.mix(w)
	s.last = t
	s.lastWordHash = 0
}

func (s *shapeBuilder) appendText(t Token, instead string) {
	if len(s.out) >= s.limit {
		return
	}
	joins := func(t Token, signs string) bool { return t.Class == Cast || strings.IndexByte(signs, t.Char) >= 0 }
	call := t.Char == '(' && s.last.IsName() && !s.isInWordSet(s.last, wordsBeforeExpressions)
	if len(s.out) > 0 && !joins(s.last, "([.") && !joins(t, ")[],.;") && !call {
		s.out = append(s.out, ' ')
	}
	from := len(s.out)
	written := s.Bytes(t)
	s.out = append(append(s.out, instead...), written[:min(len(written), s.limit)]...)
	if t.Class == Word {
		LowerInPlace(s.out[from:])
	}
}
