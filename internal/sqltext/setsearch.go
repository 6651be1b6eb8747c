package sqltext

import "slices"

// transientSets are the words after SET with which it lasts no longer than its transaction.
var transientSets = []string{"local", "transaction", "constraints"}

// SetSearch finds out whether a Query that is too long for a Lexer has a LOAD, or a SET for the session. It takes the text in pieces and
// keeps none of them. It looks only at the first words of statements, and passes over strings and comments.
type SetSearch struct {
	// Found is also set if it is not certain where a string ends.
	Found bool
	// Custom are the custom settings that calls of set_config name. No query could list them afterwards.
	Custom []string

	// followsSetConfig is set from that word to the end of the next word or string.
	followsSetConfig bool
	within           enclosure
	position         statementPosition
	// last is the byte before the present one, or 0 if that cannot begin a pair such as /*.
	last byte
	// word is the beginning of the present word in lower case, the tag of a dollar quote, or the string that follows set_config.
	word []byte
	// depth is that of nested comments, and matched is how much of the closing tag has passed.
	depth, matched int
}

type enclosure uint8

const (
	inCode enclosure = iota
	inString
	inQuotedName
	inLineComment
	inBlockComment
	inDollarTag
	inDollarQuote
	afterText
)

type statementPosition uint8

const (
	beforeStatement statementPosition = iota
	afterSet
	inStatement
)

// Add takes the next piece. A zero byte ends the text, and what follows it is ignored.
func (s *SetSearch) Add(piece []byte) {
	for _, c := range piece {
		if s.Found || s.within == afterText {
			return
		}
		last := s.last
		s.last = c
		if s.within == inCode {
			s.code(last, c)
		} else {
			s.enclosed(last, c)
		}
		if c == 0 {
			s.within = afterText
		}
	}
}

func (s *SetSearch) code(last, c byte) {
	if traits[c]&(letter|digit) != 0 || c == '$' && len(s.word) > 0 {
		if len(s.word) < MaxName {
			s.word = append(s.word, fold(c))
		}
		return
	}
	if len(s.word) > 0 {
		s.endWord(c)
	}
	switch {
	case c == ';':
		s.position = beforeStatement
	case c == '\'':
		s.within = inString
	case c == '"':
		s.within = inQuotedName
		s.Found = s.Found || s.position == afterSet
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

// endWord is called at the byte that follows a word.
func (s *SetSearch) endWord(next byte) {
	position, word := s.position, s.word
	s.position = inStatement
	s.word = s.word[:0]
	s.followsSetConfig = string(word) == "set_config"
	switch {
	case position == afterSet:
		s.Found = next == '.' || !slices.Contains(transientSets, string(word))
	case position == inStatement:
	case string(word) == "set":
		s.position = afterSet
	case string(word) == "load":
		s.Found = true
	}
}

func (s *SetSearch) enclosed(last, c byte) {
	switch s.within {
	case inString:
		if s.followsSetConfig {
			s.settingName(c)
		}
		if c == '\'' {
			s.within = inCode
			s.Found = last == '\\' // Settings and the encoding say whether that escapes the quote.
		}
	case inQuotedName:
		if c == '"' {
			s.within = inCode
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
	}
}

// settingName takes the next byte of set_config's first argument, or its closing quote.
func (s *SetSearch) settingName(c byte) {
	const longest = 4 * MaxName
	if c != '\'' && len(s.word) < longest {
		s.word = append(s.word, fold(c))
		return
	}
	if c == '\'' && slices.Contains(s.word, '.') {
		s.Custom = Note(s.Custom, string(s.word))
	}
	s.word = s.word[:0]
	s.followsSetConfig = false
}

func (s *SetSearch) blockComment(last, c byte) {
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

func (s *SetSearch) dollarTag(last, c byte) {
	switch {
	case c == '$':
		s.word = append(s.word, c)
		s.within = inDollarQuote
		s.matched = 0
	case traits[c]&letter != 0, traits[c]&digit != 0 && last != '$':
		s.word = append(s.word, c)
		s.Found = len(s.word) > MaxName
	default: // It was a parameter.
		s.word = s.word[:0]
		s.within = inCode
		s.code(last, c)
	}
}

func (s *SetSearch) dollarQuote(c byte) {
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
