package sqltext

import (
	"strings"
	"unicode/utf8"

	"fencepost/internal/safetext"
)

// Shape takes the next statement and returns its shape, 0 if there is none. That is the same for statements that differ only in constants and
// parameters, generated names, comments, case and white space, the number of rows behind VALUES, and the length of an IN list or ARRAY that begins with a
// constant. Every semicolon ends one, and none follows one that is not certain. It allocates nothing. cut: the text is the beginning of a longer one.
func (l *Lexer) Shape(cut bool) Hash {
	s := shaper{Lexer: *l}
	s.run(cut)
	*l = s.Lexer
	return s.hash
}

// ShapeText spells the next Shape in at most limit bytes of printable UTF-8, with ? for each constant and ... for what is left out. That is all
// from the first token on that is not certain, and from the PASSWORD of a CREATE or ALTER on, however that is quoted. Where quotes do
// not pair, only the first word is kept. A constant without quotes or in double ones passes for a name; a server refuses nearly all such texts.
func (l *Lexer) ShapeText(cut bool, limit int) string {
	s := shaper{Lexer: *l, limit: limit + 1}
	s.run(cut)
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
	end := more[:min(len(more), max(limit, 0))]
	return strings.ToValidUTF8(out[:max(limit, 0)-len(end)], "") + end
}

const more = "..."

type shaper struct {
	Lexer
	hash  Hash
	out   []byte
	limit int // of out

	last   Token // that was put; End for a constant
	word   Hash  // of last, if it is a Word
	broken bool
	// afterCurrentOf says that the next name is that of a cursor.
	afterCurrentOf bool
}

// The words that matter to a shape.
var (
	wordIn, wordArray, wordValues = HashOf("in"), HashOf("array"), HashOf("values")
	wordTrue, wordFalse, wordNull = HashOf("true"), HashOf("false"), HashOf("null")
	wordIs, wordNot               = HashOf("is"), HashOf("not")

	// beforeValues are followed by an expression: a minus behind one is a sign, and a parenthesis no call.
	beforeValues = keywords(`select where and or not in between when then else limit offset values on using as from join by having set exists
		returning like union all over filter conflict`)
)

// heads are the first words of statements, beside those that are lookedInto.
var heads = keywords(`create drop set reset discard call do prepare execute deallocate declare close listen unlisten load`)

func (s *shaper) run(cut bool) {
	head := s.take()
	for head.Sign == ';' {
		head = s.take()
	}
	if head.Class == End {
		return
	}
	if head.Sign != '(' && !selects(s.text[head.Start:]) && !s.among(head, lookedInto) && !s.among(head, heads) { // perhaps the rest of a string
		s.Unsure = true
		s.put(Token{}, more)
		return
	}
	s.statement(head)
	if s.Unsure || cut && s.at == len(s.text) && s.text[s.at-1] != ';' {
		for s.Any().Class != End {
		}
	} else if !s.broken {
		return
	}
	if s.broken || s.Broken && !cut {
		*s = shaper{Lexer: s.Lexer, limit: s.limit}
		s.name(head)
	}
	s.Unsure = true
	s.put(Token{}, more)
}

// take is Next, but End from the first token on that is not certain.
func (s *shaper) take() Token {
	if s.Unsure {
		return Token{}
	}
	t := s.Next()
	if t.Class == String && traits[s.byteAt(t.End)]&inWord != 0 { // as in 'it's a dog's life'
		s.broken = true
	}
	if s.Unsure {
		return Token{}
	}
	return t
}

// statement puts one that begins with t, and takes its semicolon.
func (s *shaper) statement(t Token) {
	head := t
	isSelect := selects(s.text[t.Start:])
	hasCursor := !isSelect && s.Is(head, "declare", "fetch", "move", "close")
	utility := !isSelect && s.Is(head, "set", "create", "alter", "savepoint", "release", "rollback", "deallocate")
	// One bit for each depth, the present one lowest: the brackets hold a list, a constant was put in them, they are a row of VALUES.
	var lists, constant, rows uint64
	for sets := false; !t.Ends(); t = s.take() {
		switch {
		case hasCursor && t.IsName() && s.isCursor(head, t), s.afterCurrentOf:
			s.afterCurrentOf = false
			s.put(Token{}, "?")
		case t.IsName():
			if s.name(t) {
				constant = ^uint64(0)
			}
		case t.Class == String, t.Class == Number, t.Class == Parameter:
			s.put(Token{}, "?")
			constant = ^uint64(0)
		case (t.Sign == '-' || t.Sign == '+') && s.expectsValue() && s.Peek().Class == Number:
		case t.Sign == '(', t.Sign == '[':
			lists, constant, rows = lists<<1, constant<<1, rows<<1
			if s.word == wordValues {
				rows |= 1
			} else if s.word == wordIn && !s.Is(s.Peek(), "select", "with", "table") || t.Sign == '[' && (s.word == wordArray || s.last.Sign == '[') {
				lists |= 1
			}
			s.put(t, "")
		case t.Sign == ',' && lists&constant&1 != 0:
			if t = s.closing(); t.Ends() {
				return
			}
			fallthrough
		case t.Sign == ')', t.Sign == ']':
			s.put(t, "")
			if rows&1 != 0 && !s.passRows() {
				return
			}
			lists, constant, rows = lists>>1, constant>>1, rows>>1
		default:
			s.put(t, "")
		}
		if utility {
			if sets = sets || s.Is(t, "set"); s.hides(head, t, sets) {
				return
			}
		}
	}
}

// hides puts a ? for all behind t in a utility statement, if that may be a constant without quotes or a name that drivers count up.
func (s *shaper) hides(head, t Token, sets bool) bool {
	switch {
	case s.Is(t, "password"):
		s.Unsure = true // a semicolon may be part of it
	case sets && (t.Sign == '=' || s.Is(t, "to")), t == head && s.Is(t, "savepoint", "release", "deallocate"), s.Is(head, "rollback") && s.Is(t, "to"):
		s.put(Token{}, "?")
		for !s.take().Ends() {
		}
	default:
		return false
	}
	return true
}

func (s *shaper) expectsValue() bool {
	return s.last.Class == Operator || s.last.Sign == '(' || s.last.Sign == '[' || s.last.Sign == ',' || s.among(s.last, beforeValues)
}

// closing passes over all up to the bracket that closes the present one, or the end of the statement, and returns that.
func (s *shaper) closing() Token {
	for depth := 0; ; {
		switch t := s.take(); {
		case t.Sign == '(', t.Sign == '[':
			depth++
		case t.Ends(), depth == 0 && (t.Sign == ')' || t.Sign == ']'):
			return t
		case t.Sign == ')', t.Sign == ']':
			depth--
		}
	}
}

// passRows passes over further rows of VALUES; false if the statement ends in one.
func (s *shaper) passRows() bool {
	for ahead := s.Lexer; ahead.Next().Sign == ',' && ahead.Next().Sign == '('; ahead = s.Lexer {
		if s.Lexer = ahead; s.closing().Ends() {
			return false
		}
	}
	return true
}

// name puts a name or keyword, and reports whether it is a constant.
func (s *shaper) name(t Token) (constant bool) {
	h, _ := s.Hash(t)
	if t.Class == Word && (h == wordTrue || h == wordFalse || h == wordNull) && s.word != wordIs && s.word != wordNot {
		s.put(Token{}, "?")
		return true
	}
	if s.putGenerated(t) {
		return false
	}
	s.afterCurrentOf = h == wordOf && s.word == wordCurrent
	s.spell(t, "")
	if s.hash, s.last, s.word = s.hash.with(uint64(h)+uint64(t.Class)), t, h; t.Class != Word {
		s.word = 0
	}
	return false
}

// put adds a token that is no name, or instead in its place.
func (s *shaper) put(t Token, instead string) {
	w := uint64(t.Sign) | uint64(len(instead))<<8
	if t.Sign == 0 && instead == "" {
		h, _ := hash(s.Bytes(t), false)
		w = uint64(h)
	}
	s.spell(t, instead)
	s.hash, s.last, s.word = s.hash.with(w), t, 0
}

func (s *shaper) spell(t Token, instead string) {
	if len(s.out) >= s.limit {
		return
	}
	joins := func(t Token, signs string) bool { return t.Class == Cast || strings.IndexByte(signs, t.Sign) >= 0 }
	call := t.Sign == '(' && s.last.IsName() && !s.among(s.last, beforeValues)
	if len(s.out) > 0 && !joins(s.last, "([.") && !joins(t, ")[],.;") && !call {
		s.out = append(s.out, ' ')
	}
	from := len(s.out)
	written := s.Bytes(t)
	if s.out = append(append(s.out, instead...), written[:min(len(written), s.limit)]...); t.Class == Word {
		Lower(s.out[from:])
	}
}
