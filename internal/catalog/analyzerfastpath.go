package catalog

import (
	"bytes"
	"encoding/binary"

	"fencepost/internal/sqltext"
)

// tryFastPath finds the side effects of a single, common kind of statement without tokenizing all of it. It applies only if nothing but a
// function call or the statement's target table can have side effects. It does not recognize string literals, so it treats their contents
// as SQL too. A false result only means that the text needs the full analysis.
func (r *sqlAnalyzer) tryFastPath() bool {
	c, text := r.c, r.l.Text()
	if c.commonEffects.Flags != 0 || c.usesWithEffects&useRead.asSet() != 0 || c.usesWithEffects&useAttribute.asSet() != 0 && bytes.IndexByte(text, '.') >= 0 {
		return false
	}
	if end := bytes.IndexByte(text, ';'); end >= 0 && end < len(text)-1 && len(bytes.TrimSpace(text[end+1:])) > 0 {
		return false
	}
	l := r.l
	first := l.Next()
	switch {
	case l.Is(first, "select"):
		return !mayContainLetters(text, "into") && r.fastPathCalls(text)
	case l.Is(first, "begin", "commit", "rollback", "end"):
		return true
	case l.Is(first, "update"):
		return (c.usesWithEffects&useDefaults.asSet() == 0 || !mayContainLetters(text, "faul")) && r.fastPathWrite(&l, useUpdate)
	case l.Is(first, "insert"):
		return l.Is(l.Next(), "into") && (c.usesWithEffects&useUpdate.asSet() == 0 || !mayContainLetters(text, "upda")) && r.fastPathWrite(&l, useInsert)
	case l.Is(first, "delete"):
		return l.Is(l.Next(), "from") && r.fastPathWrite(&l, useDelete)
	}
	return false
}

// fastPathWrite is the part of tryFastPath for an INSERT, UPDATE or DELETE. The next token of l must begin the name of the target table.
func (r *sqlAnalyzer) fastPathWrite(l *sqltext.Lexer, as useKind) bool {
	t, next := l.Next(), l.Next()
	for next.Char == '.' {
		t, next = l.Next(), l.Next()
	}
	rest := l.Text()[next.Start:]
	if next.Char == '(' {
		rest = rest[1:]
	}
	if !t.IsName() || l.Is(t, "only") || l.Ambiguous {
		return false
	}
	if r.c.usesWithEffects&as.asSet() != 0 {
		h, ascii := l.Hash(t)
		r.addNameUse(hashedName{h, !ascii}, as.asSet())
	}
	return r.fastPathCalls(rest) && r.Flags&RunsOpaqueCode == 0
}

// fastPathCalls adds the side effects of everything in text that looks like a function call. It returns false if the text needs the full
// analysis, for example because a function is neither built in nor in the catalog.
func (r *sqlAnalyzer) fastPathCalls(text []byte) bool {
	if mayCallAfterDot(text) {
		return false
	}
	n := bytes.IndexByte(text, '(')
	if n < 0 {
		return true
	}
	if bytes.Contains(text, []byte("/*")) || bytes.Contains(text, []byte("--")) {
		return false // a comment may stand between a name and its parenthesis
	}
	l := sqltext.NewLexer(text)
	for at := 0; n >= 0; n = bytes.IndexByte(text[at:], '(') {
		end := at + n
		at = end + 1
		for end > 0 && text[end-1] <= ' ' {
			end--
		}
		start := end
		for start > 0 && (isWordByte(text[start-1]) || text[start-1] == '$') {
			start--
		}
		before := bytes.TrimRight(text[:start], " \t\r\n\f\v")
		if n := len(before); n > 0 && (before[n-1] == '.' || start == end && (before[n-1] == '"' || before[n-1] == '\'')) || start > 1 && text[start-2] >= 0x80 {
			return false
		}
		if start == end {
			continue
		}
		h, _ := l.Hash(sqltext.Token{Class: sqltext.Word, Start: start, End: end})
		w := builtinWords.get(h)
		needsFullAnalysis := w != nil && (w.flags&^(sessionDependent|trackedInClientSQL) != 0 || w.keyword == "treat")
		isBuiltin := w != nil && w.isCallable
		mayResetSetting := w != nil && w.keyword == "set_config" && mayContainLetters(text[at:], "null")
		if needsFullAnalysis || mayResetSetting || !isBuiltin && !r.c.isCallable(hashedName{hash: h}) {
			return false
		}
		r.addNameUse(hashedName{hash: h}, useCall.asSet())
	}
	// What looked like a call may be only an alias, or be inside a string. These effects are too expensive to assume, and only the full
	// analysis can rule them out.
	return r.Flags&(RunsOpaqueCode|pinOrRefuseEffects) == 0
}

// mayContainLetters reports whether text may contain the given string of four lower-case letters, ignoring case. It tests five positions at
// a time, without a branch for each position.
func mayContainLetters(text []byte, letters string) bool {
	const ones = 0x0101010101010101
	if len(text) < 8 {
		return true
	}
	a, b, c, d := uint64(letters[0])*ones, uint64(letters[1])*ones, uint64(letters[2])*ones, uint64(letters[3])*ones
	for at, last := 0, len(text)-8; ; at += 5 {
		w := binary.LittleEndian.Uint64(text[min(at, last):]) | 0x20*ones
		differs := (w ^ a) | (w>>8 ^ b) | (w>>16 ^ c) | (w>>24 ^ d)
		if found := (differs-ones)&^differs&(0x80*ones) != 0; found || at >= last { // found: differs has a zero byte
			return found
		}
	}
}
