package sqltext

import (
	"bytes"
	"slices"
)

// This file has the part of StreamingSetScanner that finds resets and computed names, also in the body of a DO block.

// blockOpeningWords are the words of PL/pgSQL that a statement can follow without a semicolon.
var blockOpeningWords = []string{"begin", "then", "else", "loop"}

// wordsBeforeExecute precede dynamic SQL inside a statement: FOR … IN EXECUTE, and OPEN … FOR EXECUTE.
var wordsBeforeExecute = []string{"in", "for"}

// beginAssignment starts to collect a SET, a RESET or a call of set_config for a Lexer.
func (s *StreamingSetScanner) beginAssignment(head []byte) {
	s.endAssignment()
	s.assignment = append(append(s.assignment, head...), ' ')
}

func (s *StreamingSetScanner) scanAssignmentByte(c byte) {
	mayBeCode := s.within == inCode || s.within == inUncertainText
	endsStatement := c == 0 || c == ';' && mayBeCode
	if endsStatement || len(s.assignment) >= longestArgument {
		s.endAssignment()
		return
	}
	s.assignment = append(s.assignment, c)
}

func (s *StreamingSetScanner) endAssignment() {
	l := NewLexer(s.assignment)
	head := l.Next()
	switch _, arguments, isCall := bytes.Cut(s.assignment, []byte{'('}); {
	case l.Is(head, "set", "reset"):
		a := l.ParseAssignment(head, nil)
		// In uncertain text, a sentence in a string can begin with the word reset.
		if isWellFormed := l.Is(head, "set") || l.Next().Class == EndOfText; a.IsReset && isWellFormed {
			s.addResetName(string(a.Name))
		}
	case isCall:
		call := NewLexer(arguments)
		a := call.PeekSetConfig(nil)
		s.MaySetUnlistedName = s.MaySetUnlistedName || len(a.Name) == 0 && !a.Local
		s.addResetName(call.SettingResetByNull())
	}
	s.assignment = s.assignment[:0]
}

func (s *StreamingSetScanner) addResetName(name string) {
	if name != "" {
		s.ResetNames = AppendUniqueNameUpToLimit(s.ResetNames, name)
	}
}

// scanBlockByte takes the next byte of a DO statement. before is the state that the byte has found, and last is the previous byte.
func (s *StreamingSetScanner) scanBlockByte(before lexicalState, last, c byte) {
	isInBody := before == s.within && (before == inString || before == inDollarQuote)
	isDoubledQuote := before == inCode && c == '\'' && last == '\''
	switch {
	case isInBody, isDoubledQuote:
		s.block.Feed([]byte{c})
	case c == 0, c == ';' && s.within == inCode, s.within == inUncertainText:
		s.endBlock()
	}
}

// endBlock is called at the end of a DO statement.
func (s *StreamingSetScanner) endBlock() {
	body := s.block
	s.block = nil
	body.Feed([]byte{0})
	s.MaySetUnlistedName = s.MaySetUnlistedName || body.MaySetUnlistedName || body.FoundSetOrLoad
	for _, name := range body.ResetNames {
		s.addResetName(name)
	}
	for _, name := range body.CustomSettings {
		s.CustomSettings = AppendUniqueNameUpToLimit(s.CustomSettings, name)
	}
}

// noteBlockWord is called for each word in the body of a DO block. isFirst says that the word begins a statement.
func (s *StreamingSetScanner) noteBlockWord(word []byte, isFirst bool) {
	if slices.Contains(blockOpeningWords, string(word)) {
		s.position = beforeStatement
	}
	// Elsewhere the word belongs to GRANT or CREATE TRIGGER.
	if string(word) == "execute" && (isFirst || s.mayPrecedeExecute) {
		s.MaySetUnlistedName = true
	}
	s.mayPrecedeExecute = slices.Contains(wordsBeforeExecute, string(word))
}
