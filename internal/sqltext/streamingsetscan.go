package sqltext

import (
	"slices"
	"unicode/utf8"
)

// txnScopedSetWords are the words after SET that limit its effect to the current transaction.
var txnScopedSetWords = []string{"local", "transaction", "constraints"}

// StreamingSetScanner finds out whether a Query that is too long for a Lexer has a LOAD, a session-level SET or a reset. It takes the
// text in pieces, and retains only a little. It looks only at the first words of statements and at calls of set_config. It skips comments,
// and all strings but the body of a DO block.
type StreamingSetScanner struct {
	// FoundSetOrLoad is set once a LOAD or a session-level SET was found. It is also set if it is not certain where a string ends.
	FoundSetOrLoad bool
	// CustomSettings are the names of the custom settings, and of role, in calls of set_config. pg_settings may not list them.
	CustomSettings []string
	// ResetNames are the settings that the text resets, as in SettingAssignment.Name.
	ResetNames []string
	// MaySetUnlistedName is set if a computed name or a DO block may set a custom setting that CustomSettings lacks.
	MaySetUnlistedName bool

	// assignment has the beginning of the present SET, RESET or call of set_config.
	assignment []byte
	// block scans the body of the present DO statement, and has isBlock set.
	block   *StreamingSetScanner
	isBlock bool
	// mayPrecedeExecute is set if the block's last word was one of wordsBeforeExecute.
	mayPrecedeExecute bool

	// followsSetConfig is set from the word set_config to the next comma. argument has the text from the call's parenthesis on.
	followsSetConfig bool
	argument         []byte
	within           lexicalState
	position         statementPosition
	// isEscapeString is set if backslashes are certain to be escapes in the last string. escapesNext is set after such an escape has begun.
	isEscapeString, escapesNext bool
	// last is the previous byte, or 0 if that byte cannot begin a pair such as /*.
	last byte
	// word is the beginning of the present word or quoted name in lower case, or the tag of a dollar quote.
	word []byte
	// depth is the nesting depth of block comments. matched is how many bytes of a dollar quote's closing tag have been seen.
	depth, matched int
}

type lexicalState uint8

const (
	inCode lexicalState = iota
	inString
	inQuotedName
	inLineComment
	inBlockComment
	inDollarTag
	inDollarQuote
	inUncertainText // A quote has followed a backslash, so strings cannot be told from code any more.
	afterText
)

type statementPosition uint8

const (
	beforeStatement statementPosition = iota
	afterSet
	inStatement
)

// Feed scans the next piece of the text. A zero byte ends the text, and later bytes are ignored.
func (s *StreamingSetScanner) Feed(piece []byte) {
	for _, c := range piece {
		if s.within == afterText {
			return
		}
		last, before := s.last, s.within
		s.last = c
		if s.within == inCode {
			s.scanCodeByte(last, c)
		} else {
			s.scanEnclosedByte(last, c)
		}
		if s.followsSetConfig {
			s.scanArgumentByte(c)
		}
		if len(s.assignment) > 0 {
			s.scanAssignmentByte(c)
		}
		if s.block != nil {
			s.scanBlockByte(before, last, c)
		}
		if c == 0 {
			s.within = afterText
		}
	}
}

func (s *StreamingSetScanner) scanCodeByte(last, c byte) {
	if charClasses[c]&(letter|digit) != 0 || c == '$' && len(s.word) > 0 {
		s.appendToWord(c)
		return
	}
	beginsEscapeString := string(s.word) == "e" || last == '\'' && s.isEscapeString
	if len(s.word) > 0 {
		s.endWord(c)
	}
	switch {
	case c == ';':
		s.position = beforeStatement
	case c == '\'':
		s.within = inString
		s.isEscapeString = beginsEscapeString
	case c == '"':
		s.within = inQuotedName
		s.FoundSetOrLoad = s.FoundSetOrLoad || s.position == afterSet
	case c == '$':
		s.within = inDollarTag
		s.word = append(s.word, c)
	case last == '-' && c == '-':
		s.within = inLineComment
	case last == '/' && c == '*':
		s.within = inBlockComment
		s.depth = 1
		s.last = 0
	}
}

func (s *StreamingSetScanner) appendToWord(c byte) {
	if len(s.word) < MaxNameBytes {
		s.word = append(s.word, lowerByte(c))
	}
}

// endName is called after a word or a quoted name, either of which may begin a call of set_config.
func (s *StreamingSetScanner) endName() {
	if string(s.word) == "set_config" {
		s.followsSetConfig = true
		s.argument = s.argument[:0]
		s.beginAssignment(s.word)
	}
	s.word = s.word[:0]
}

// endWord is called at the byte that follows a word.
func (s *StreamingSetScanner) endWord(next byte) {
	position, word := s.position, s.word
	s.position = inStatement
	s.endName()
	switch {
	case position == afterSet:
		s.FoundSetOrLoad = s.FoundSetOrLoad || next == '.' || !slices.Contains(txnScopedSetWords, string(word))
	case position == inStatement:
	case string(word) == "set":
		s.position = afterSet
		s.beginAssignment(word)
	case string(word) == "reset":
		s.beginAssignment(word)
	case string(word) == "load":
		s.FoundSetOrLoad = true
	case string(word) == "do" && !s.isBlock && s.within == inCode:
		s.block = &StreamingSetScanner{isBlock: true}
	}
	if s.isBlock {
		s.noteBlockWord(word, position == beforeStatement)
	}
}

func (s *StreamingSetScanner) scanEnclosedByte(last, c byte) {
	switch s.within {
	case inString:
		s.stringByte(last, c)
	case inQuotedName:
		if c == '"' {
			s.within = inCode
			s.endName()
		} else {
			s.appendToWord(c)
		}
	case inLineComment:
		if c == '\n' || c == '\r' {
			s.within = inCode
		}
	case inBlockComment:
		s.blockComment(last, c)
	case inDollarTag:
		s.dollarTag(last, c)
	case inDollarQuote:
		s.dollarQuote(c)
	case inUncertainText:
		s.uncertainText(c)
	}
}

func (s *StreamingSetScanner) stringByte(last, c byte) {
	if c == '\\' && last >= utf8.RuneSelf { // In some encodings, this is the second byte of a character.
		s.isEscapeString = false
	}
	isEscaped := s.escapesNext
	s.escapesNext = c == '\\' && !isEscaped
	switch {
	case c != '\'':
	case last == '\\' && !s.isEscapeString: // Whether the backslash escapes the quote depends on settings and the encoding.
		s.giveUpOnStrings()
	case !isEscaped:
		s.within = inCode
	}
}

func (s *StreamingSetScanner) giveUpOnStrings() {
	s.FoundSetOrLoad = true
	s.within = inUncertainText
}

// uncertainText takes the next byte of a text in which strings cannot be told from code. Every word set_config counts as a call, and every
// semicolon as the end of a statement.
func (s *StreamingSetScanner) uncertainText(c byte) {
	if charClasses[c]&(letter|digit) != 0 {
		s.appendToWord(c)
		return
	}
	if len(s.word) > 0 {
		s.endWord(c)
	}
	if c == ';' {
		s.position = beforeStatement
	}
}

// longestArgument is the number of bytes that a StreamingSetScanner keeps of set_config's first argument, including casts and comments.
const longestArgument = 4 << 10

// longestSettingName is the length in bytes of the longest name that a StreamingSetScanner reports.
const longestSettingName = 4 * MaxNameBytes

// scanArgumentByte takes the next byte after the word set_config. It collects the first argument for a Lexer, which knows every way to
// write a string. The first string in the argument counts as the setting's name.
func (s *StreamingSetScanner) scanArgumentByte(c byte) {
	endsArgument := c == ',' && (s.within == inCode || s.within == inUncertainText)
	if !endsArgument && len(s.argument) < longestArgument {
		if c == '(' || len(s.argument) > 0 {
			s.argument = append(s.argument, c)
		}
		return
	}
	s.followsSetConfig = false
	l := NewLexer(s.argument)
	t := l.Next()
	for t.Class != String && t.Class != EndOfText {
		t = l.Next()
	}
	name := LowerInPlace(l.AppendUnquoted(nil, t))
	isUnlisted := slices.Contains(name, '.') || string(name) == "role"
	if isUnlisted && len(name) <= longestSettingName && !l.Unterminated {
		s.CustomSettings = AppendUniqueNameUpToLimit(s.CustomSettings, string(name))
	}
}

func (s *StreamingSetScanner) blockComment(last, c byte) {
	switch {
	case last == '/' && c == '*':
		s.depth++
	case last == '*' && c == '/':
		s.depth--
	default:
		return
	}
	s.last = 0
	if s.depth == 0 {
		s.within = inCode
	}
}

func (s *StreamingSetScanner) dollarTag(last, c byte) {
	switch {
	case c == '$':
		s.word = append(s.word, c)
		s.within = inDollarQuote
		s.matched = 0
	case charClasses[c]&letter != 0, charClasses[c]&digit != 0 && last != '$':
		s.word = append(s.word, c)
		if len(s.word) > MaxNameBytes {
			s.giveUpOnStrings()
		}
	default: // The $ began a parameter.
		s.word = s.word[:0]
		s.within = inCode
		s.scanCodeByte(last, c)
	}
}

func (s *StreamingSetScanner) dollarQuote(c byte) {
	if c != s.word[s.matched] {
		s.matched = 0
	}
	if c == s.word[s.matched] {
		s.matched++
	}
	if s.matched == len(s.word) {
		s.word = s.word[:0]
		s.within = inCode
	}
}
