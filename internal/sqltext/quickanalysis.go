package sqltext

import (
	"bytes"
	"encoding/binary"
)

// analyzeFastPath returns the Facts of the usual texts. These are a plain BEGIN, COMMIT or ROLLBACK, and a single SELECT, INSERT, UPDATE or
// DELETE in which every word before a parenthesis is a known function or an SQL keyword. After the first words it does not recognize
// strings and comments, and scans their contents like code. Its result therefore holds however a server tokenizes them. If ok is false,
// that means only that the text needs the full analysis.
func analyzeFastPath(l Lexer, m *SessionReportInterner) (f Facts, ok bool) {
	if startsWithSelect(l.text) {
		f, l.pos = Facts{Kind: KindSelect, TxnEffect: StaysInTxn, Traits: SingleDML, StatementCount: 1}, len("select")
	} else {
		head := l.Next()
		f = classifyStatement(l, head)
		switch {
		case f.Kind == KindBegin, f.Kind == KindCommit, f.Kind == KindRollback:
			end := skipClass(l.text, l.pos, letter|whitespace)
			return f, (end == len(l.text) || l.text[end] == ';') && isSingleStatement(l.text[end:])
		case !f.Has(SingleDML):
		case l.Is(head, "insert", "update"):
			ok = l.skipTargetTable(head)
		default:
			ok = l.Is(head, "select", "delete")
		}
		if !ok || l.Ambiguous {
			return f, false
		}
	}
	rest := l.text[l.pos:]
	if !isSingleStatement(rest) || f.Kind == KindSelect && containsFourLetters(rest, "into") {
		return f, false
	}
	ok, readsSetting := allCallsHarmless(l.text, l.pos)
	if ok && readsSetting {
		var report SessionReport
		m.findSettingReads(&report, l.text)
		if report.SettingsRead != "" {
			f.Session = m.intern(&report)
		}
	}
	return f, ok
}

// startsWithSelect reports whether sql begins with SELECT and a space, as most texts do.
func startsWithSelect(sql []byte) bool {
	const word = 's' | 'e'<<8 | 'l'<<16 | 'e'<<24 | 'c'<<32 | 't'<<40 | ' '<<48
	return len(sql) >= 8 && binary.LittleEndian.Uint64(sql)&(1<<56-1)|0x202020202020 == word
}

// isSingleStatement reports whether only white space follows the first semicolon.
func isSingleStatement(sql []byte) bool {
	end := bytes.IndexByte(sql, ';')
	return end < 0 || skipClass(sql, end+1, whitespace) == len(sql)
}

// skipTargetTable consumes the table name of an INSERT or UPDATE and the next token, which may be the parenthesis of an INSERT's column
// list. It returns true only if the target is certainly a table, and not pg_settings.
func (l *Lexer) skipTargetTable(head Token) bool {
	isInsert := l.Is(head, "insert")
	if isInsert && !l.Is(l.Next(), "into") {
		return false
	}
	for {
		name, next := l.Next(), l.Next()
		if !name.IsName() || l.IsNamed(name, settingsView, "only") || next.EndsStatement() {
			return false
		}
		if next.Char != '.' {
			return isInsert || next.Char != '('
		}
	}
}

// containsFourLetters reports whether sql contains word, which must have four bytes in lower case. It ignores the case of sql, and tests
// five positions at a time. Its branches do not depend on individual letters, which a processor could not predict.
func containsFourLetters(sql []byte, word string) bool {
	if len(sql) < 8 {
		var padded [8]byte
		copy(padded[:], sql)
		sql = padded[:]
	}
	a, b, c, d := uint64(word[0])*ones, uint64(word[1])*ones, uint64(word[2])*ones, uint64(word[3])*ones
	for at, last := 0, len(sql)-8; ; at += 5 {
		w := binary.LittleEndian.Uint64(sql[min(at, last):]) | 0x20*ones
		differs := (w ^ a) | (w>>8 ^ b) | (w>>16 ^ c) | (w>>24 ^ d)
		if found := (differs-ones)&^differs&(0x80*ones) != 0; found || at >= last { // a zero byte in differs is a match
			return found
		}
	}
}

// allCallsHarmless reports whether everything in sql[at:] that may be a function call uses one of the harmlessCallNames.
// readsSetting says that current_setting is among them.
func allCallsHarmless(sql []byte, at int) (areHarmless, readsSetting bool) {
	n := bytes.IndexByte(sql[at:], '(')
	dashes := n >= 0 && bytes.Contains(sql[at:], []byte("--"))
	for ; n >= 0; n = bytes.IndexByte(sql[at:], '(') {
		end, ok := skipSpaceBackward(sql, at+n, dashes)
		at += n + 1
		start := end
		for start > 0 && charClasses[sql[start-1]]&inWord != 0 {
			start--
		}
		if !ok || sql[end-1] == '"' || sql[end-1] == '\'' { // a name in quotes, or its UESCAPE
			return false, false
		}
		if start < end {
			if lead, ok := skipSpaceBackward(sql, start, dashes); !ok || lead > 0 && sql[lead-1] == '.' || !inWordSet(sql[start:end], harmlessCallNames) {
				return false, false
			}
			readsSetting = readsSetting || equalsLower(sql[start:end], currentSetting)
		}
	}
	return true, readsSetting
}

// skipSpaceBackward returns the offset at which the white space before at begins. ok is false if a comment may end there, or a multibyte
// character whose last byte looks like punctuation. dashes must be set if the text contains "--".
func skipSpaceBackward(sql []byte, at int, dashes bool) (end int, ok bool) {
	for ; at > 0 && charClasses[sql[at-1]]&whitespace != 0; at-- {
		if dashes && sql[at-1] != ' ' {
			return at, false
		}
	}
	return at, at < 2 || (sql[at-2] != '*' || sql[at-1] != '/') && (sql[at-2] < 0x80 || charClasses[sql[at-1]]&multibyteTail == 0)
}
