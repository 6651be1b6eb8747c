package sqltext

import (
	"bytes"
	"math"
	"strconv"
	"strings"
)

// LexerSettings are the facts about a session that decide where a token ends. The zero value says that none is known.
type LexerSettings struct {
	ConformingStrings ConformingStrings
	// HasServerEncoding is true if client_encoding equals server_encoding. No byte of a multibyte character then looks like ASCII.
	HasServerEncoding bool
}

// ReplaceConstants returns a SELECT, VALUES, TABLE or WITH without its comments, and with a fixed constant of the same type in the place of
// each constant. A server either resolves the same functions, operators and types for the result as for the original, or refuses the
// result. Only type modifiers and the column positions of ORDER BY, GROUP BY and DISTINCT ON stay. Decision record 0023 has the reasons.
//
// ok is false if the text is not a single such statement, or if the settings do not determine where its tokens end.
func ReplaceConstants(text []byte, settings LexerSettings) (sql []byte, ok bool) {
	r := constantReplacer{Lexer: NewLexer(text), closing: map[int]int{}, isKept: map[int]bool{}, endsDistinctOn: map[int]bool{}}
	if !r.readStatement(settings) || r.at(0).Char != '(' && !r.Is(r.at(0), "select", "values", "table", "with") {
		return nil, false
	}
	r.markColumnPositions()
	for i := 0; i < len(r.tokens); {
		i = r.emitFrom(i)
	}
	return r.out, true
}

const (
	// unknownNull has the type of a quoted string, and no input function is called for it. Unlike a plain NULL, it does not turn = or IS
	// DISTINCT FROM into IS NULL, and it is a syntax error after the name of a type.
	unknownNull = "CAST(NULL AS pg_catalog.unknown)"
	// fixedString is for the places where NULL will not do. It is no valid array, row or range, so it reaches no domain's check.
	fixedString = "'0'"
	// maxColumnPosition is PostgreSQL's MaxTupleAttributeNumber.
	maxColumnPosition = 1664
)

var (
	// reservedBeforeValues and unreservedBeforeValues are the keywords that a constant can follow. Any other name before a string is a type.
	reservedBeforeValues = wordSet(`select distinct all from where having on and or not case when then else in to for placing both leading
		trailing symmetric asymmetric limit offset variadic default like ilike similar`)
	unreservedBeforeValues = wordSet(`between escape by zone first next rows range groups value passing ref`)

	// wordsAfterListItems can follow an item of ORDER BY or GROUP BY.
	wordsAfterListItems = wordSet(`asc desc using nulls having window order limit offset fetch for union intersect except`)
	// typesWithModifiers cannot be functions, so a parenthesis after them holds type modifiers.
	typesWithModifiers = wordSet(`numeric decimal dec float varchar char character nchar bit time timestamp interval`)
)

// constantReplacer holds the state of ReplaceConstants.
type constantReplacer struct {
	Lexer
	tokens  []Token
	closing map[int]int  // the index of the closing bracket, by the index of the opening bracket
	isKept  map[int]bool // the indexes of the numbers that are type modifiers or column positions
	// endsDistinctOn has the indexes of the parentheses that close a DISTINCT ON.
	endsDistinctOn map[int]bool
	// inJSONDefault is true within the DEFAULT … ON EMPTY or ON ERROR of a JSON function. A server looks up no cast for a NULL there.
	inJSONDefault bool
	out           []byte
}

// at returns a token by its index, or EndOfText if there is none.
func (r *constantReplacer) at(i int) Token {
	if i < 0 || i >= len(r.tokens) {
		return Token{}
	}
	return r.tokens[i]
}

// readStatement collects the tokens. It reports whether they certainly are those of one statement.
func (r *constantReplacer) readStatement(settings LexerSettings) bool {
	r.ConformingStrings = settings.ConformingStrings
	var open []int
	for t := r.nextStatementStart(); !t.EndsStatement(); t = r.Next() {
		// Once standard_conforming_strings is known, only the encoding makes a word ambiguous, or a string that cannot have a UESCAPE.
		dependsOnEncoding := t.Class == Word || t.Class == String && lowerByte(r.text[t.Start]) != 'u'
		isSettledBySettings := dependsOnEncoding && settings.HasServerEncoding && r.ConformingStrings != ConformingUnknown
		if r.Ambiguous && !isSettledBySettings {
			return false
		}
		r.Ambiguous = false
		switch i := len(r.tokens); {
		case t.Class == Word && r.at(i-1).Char == '.':
			t.Class = QuotedName // No word is a keyword after a dot.
		case t.Char == '(', t.Char == '[':
			open = append(open, i)
		case (t.Char == ')' || t.Char == ']') && len(open) > 0:
			r.closing[open[len(open)-1]] = i
			open = open[:len(open)-1]
		}
		r.tokens = append(r.tokens, t)
	}
	return r.nextStatementStart().Class == EndOfText && !r.Unterminated && len(open) == 0
}

// markColumnPositions finds the lists of ORDER BY, GROUP BY and DISTINCT ON. A position that it misses becomes 0, which a server refuses.
func (r *constantReplacer) markColumnPositions() {
	for i, t := range r.tokens {
		switch {
		case r.Is(t, "by") && r.Is(r.at(i-1), "order", "group"):
			r.markListItems(i + 1)
		case t.Char == '(' && r.Is(r.at(i-1), "on") && r.Is(r.at(i-2), "distinct"):
			r.markListItems(i + 1)
			r.endsDistinctOn[r.closing[i]] = true
		}
	}
}

// markListItems marks the items that are nothing but a number, in the list that starts at index i and in its grouping sets.
func (r *constantReplacer) markListItems(i int) {
	for startsItem := true; ; i++ {
		t, last := r.at(i), max(i, r.closing[i])
		next := r.at(last + 1)
		endsItem := next.Class == EndOfText || next.Char == ',' || next.Char == ')' || r.isInWordSet(next, wordsAfterListItems)
		isWholeItem := startsItem && endsItem
		switch {
		case t.Class == EndOfText, t.Char == ')', r.Is(t, "select", "values", "returning", "by"):
			return
		case isWholeItem && t.Char == '(':
			r.markListItems(i + 1)
		case isWholeItem && t.Class == Number:
			position, err := strconv.Atoi(string(r.Bytes(t)))
			r.isKept[i] = err == nil && position <= maxColumnPosition
		}
		startsItem = t.Char == ',' || startsItem && r.Is(t, "distinct", "all", "rollup", "cube", "grouping", "sets")
		i = last
	}
}

// emitFrom emits the token at index i, or the whole typed literal that begins there. It returns the index of the next token.
func (r *constantReplacer) emitFrom(i int) int {
	t, before := r.at(i), r.at(i-1)
	if r.Is(t, "default", "on") {
		r.inJSONDefault = r.Is(t, "default")
	}
	isKeyword := r.isInWordSet(t, reservedBeforeValues) || r.isInWordSet(t, unreservedBeforeValues) && r.at(i+1).Char != '('
	if t.IsName() && before.Char != '.' && !isKeyword {
		end := r.endOfTypeName(i)
		isTypedLiteral := r.isUntypedString(r.at(end))
		mayNameType := before.Class == Cast || r.Is(before, "as") || r.isInWordSet(t, typesWithModifiers)
		if isTypedLiteral || mayNameType {
			for j := i; j < end; j++ {
				r.isKept[j] = true
			}
		}
		if isTypedLiteral {
			r.emitTypedLiteral(i, end)
			return end + 1
		}
	}
	r.emitToken(i)
	return i + 1
}

// endOfTypeName returns the index after the type name that would begin with the name at index i, including its modifiers.
func (r *constantReplacer) endOfTypeName(i int) int {
	for i++; r.at(i).Char == '.' && r.at(i+1).IsName(); {
		i += 2
	}
	for _, words := range [][]string{{"precision", "character", "char"}, {"varying"}} {
		if r.Is(r.at(i), words...) {
			i++
		}
	}
	if r.at(i).Char == '(' && r.areTypeModifiers(i) {
		i = r.closing[i] + 1
	}
	if r.Is(r.at(i), "with", "without") && r.Is(r.at(i+1), "time") && r.Is(r.at(i+2), "zone") {
		i += 3
	}
	return i
}

// areTypeModifiers reports whether the parenthesis at index i holds only numbers and names, with commas between them.
func (r *constantReplacer) areTypeModifiers(i int) bool {
	for {
		i++
		if r.at(i).Char == '-' {
			i++
		}
		if t := r.at(i); t.Class != Number && !t.IsName() {
			return false
		}
		i++
		if r.at(i).Char != ',' {
			return r.at(i).Char == ')'
		}
	}
}

func (r *constantReplacer) isUntypedString(t Token) bool {
	return t.Class == String && strings.IndexByte("bxn", lowerByte(r.text[t.Start])) < 0
}

// emitTypedLiteral emits the replacement for a literal such as DATE '2030-01-01'. The type begins at index i, and the string is at end.
func (r *constantReplacer) emitTypedLiteral(i, end int) {
	prefix, suffix := "CAST(NULL AS", ")"
	mayHaveFields := r.Is(r.at(i), "interval") && r.at(i+1).Char != '.' // as in INTERVAL '1' DAY
	if mayHaveFields || r.inJSONDefault {
		prefix, suffix = "", fixedString
	}
	r.emitReplacement(prefix)
	for ; i < end; i++ {
		r.emitToken(i)
	}
	r.emitReplacement(suffix)
}

func (r *constantReplacer) emitToken(i int) {
	t, before := r.at(i), r.at(i-1)
	startsValue := before.Class == Operator || strings.IndexByte("([,:", before.Char) >= 0 || r.isInWordSet(before, reservedBeforeValues)
	switch {
	case t.Class == String:
		r.emitReplacement(r.replaceString(i))
	case t.Class == Number && !r.isKept[i]:
		r.emitReplacement(replaceNumber(string(r.Bytes(t))))
	case r.Is(t, "true", "false") && startsValue: // Elsewhere the word may be a column's name.
		r.emitReplacement("true")
	default:
		if t.Start > before.End { // Tokens that touch must stay together, as in :=.
			r.emitSpace()
		}
		r.out = append(r.out, r.Bytes(t)...)
	}
}

func (r *constantReplacer) emitReplacement(text string) {
	r.emitSpace()
	r.out = append(r.out, text...)
	r.emitSpace()
}

func (r *constantReplacer) emitSpace() {
	if len(r.out) > 0 && !bytes.HasSuffix(r.out, []byte(" ")) {
		r.out = append(r.out, ' ')
	}
}

// replaceString returns the replacement for the string at index i, which no type name precedes.
func (r *constantReplacer) replaceString(i int) string {
	isExtractField := r.at(i-1).Char == '(' && r.Is(r.at(i-2), "extract")
	switch t := r.at(i); {
	case lowerByte(r.text[t.Start]) == 'n':
		return "N''"
	case !r.isUntypedString(t):
		return "B''"
	case isExtractField, r.inJSONDefault:
		return fixedString
	case r.mayBeWholeColumn(i):
		return "NULL" // A cast would give the column a name, which ORDER BY or NATURAL JOIN could see.
	}
	return unknownNull
}

// mayBeWholeColumn is true for each string that is a whole item of a SELECT list, and false for each operand of = or IS DISTINCT FROM.
func (r *constantReplacer) mayBeWholeColumn(i int) bool {
	before, after := i-1, i+1
	for r.at(before).Char == '(' {
		before--
	}
	for r.at(after).Char == ')' {
		after++
	}
	if r.Is(r.at(after), "operator") {
		after += 2
	}
	startsItem := r.endsDistinctOn[before] || r.at(before).Char == ',' || r.Is(r.at(before), "select", "distinct", "all")
	return startsItem && r.at(after).Char != '=' && !r.Is(r.at(after), "is")
}

// replaceNumber returns a fixed number that has the same type as the given one, both with and without a minus sign.
func replaceNumber(written string) string {
	digits, base := strings.ReplaceAll(written, "_", ""), 10
	if strings.ContainsAny(written, "xXoObB") {
		base = 0
	}
	replacement := "0.0"
	switch n, err := strconv.ParseUint(digits, base, 64); {
	case err != nil, n > -math.MinInt64:
	case n <= math.MaxInt32:
		replacement = "0"
	case n == -math.MinInt32, n == -math.MinInt64: // A minus sign gives these two numbers, and no others, a narrower type.
		replacement = strconv.FormatUint(n, 10)
	default:
		replacement = "9999999999"
	}
	if base == 0 || digits != written {
		// Before version 15, PostgreSQL reads 0x1F and 1_000 as a shorter number with an alias. It refuses this form.
		return "(0_" + replacement + ")"
	}
	return replacement
}
