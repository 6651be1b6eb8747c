package sqltext

import (
	"bytes"
	"encoding/binary"
)

// quick knows the usual text: one statement in which every word in front of a parenthesis is that of a known function or of SQL's
// grammar. Behind the first words it knows nothing of strings and comments, and looks at what stands in them, too: so it is right
// however a server reads them. False means no more than that the text must be read.
func quick(l Lexer) (f Facts, ok bool) {
	if selects(l.text) {
		f, l.at = Facts{Kind: Select, Block: Stays, Traits: Plain, Statements: 1}, len("select")
	} else {
		head := l.Next()
		f = classify(l, head)
		switch {
		case f.Kind == Begin, f.Kind == Commit, f.Kind == Rollback:
			end := over(l.text, l.at, letter|white)
			return f, (end == len(l.text) || l.text[end] == ';') && single(l.text[end:])
		case !f.Is(Plain):
		case l.Is(head, "insert", "update"):
			ok = l.table(head)
		default:
			ok = l.Is(head, "select", "delete")
		}
		if !ok || l.Unsure {
			return f, false
		}
	}
	rest := l.text[l.at:]
	return f, single(rest) && (f.Kind != Select || !contains(rest, "into")) && callsKnown(l.text, l.at)
}

// selects reports whether sql begins with SELECT and a space, as most texts do.
func selects(sql []byte) bool {
	const word = 's' | 'e'<<8 | 'l'<<16 | 'e'<<24 | 'c'<<32 | 't'<<40 | ' '<<48
	return len(sql) >= 8 && binary.LittleEndian.Uint64(sql)&(1<<56-1)|0x202020202020 == word
}

// single reports whether only white space follows the first semicolon.
func single(sql []byte) bool {
	end := bytes.IndexByte(sql, ';')
	return end < 0 || over(sql, end+1, white) == len(sql)
}

// table passes over that of an INSERT or UPDATE, and the token behind it, which may be the parenthesis of an INSERT's columns. It
// reports whether that is certainly a table, and not settingsView.
func (l *Lexer) table(head Token) bool {
	isInsert := l.Is(head, "insert")
	if isInsert && !l.Is(l.Next(), "into") {
		return false
	}
	for {
		name, next := l.Next(), l.Next()
		if !name.IsName() || l.Spells(name, settingsView, "only") || next.Ends() {
			return false
		}
		if next.Sign != '.' {
			return isInsert || next.Sign != '('
		}
	}
}

// contains looks for four letters in either case, at five positions at a time. Its branches are independent of the letters, which a
// processor could not predict.
func contains(sql []byte, word string) bool {
	if len(sql) < 8 {
		var padded [8]byte
		copy(padded[:], sql)
		sql = padded[:]
	}
	a, b, c, d := uint64(word[0])*ones, uint64(word[1])*ones, uint64(word[2])*ones, uint64(word[3])*ones
	for at, last := 0, len(sql)-8; ; at += 5 {
		w := binary.LittleEndian.Uint64(sql[min(at, last):]) | 0x20*ones
		differs := (w ^ a) | (w>>8 ^ b) | (w>>16 ^ c) | (w>>24 ^ d)
		if found := (differs-ones)&^differs&(0x80*ones) != 0; found || at >= last { // a zero byte
			return found
		}
	}
}

// callsKnown reports whether all that may be a call in sql behind at is of something that is known to be harmless.
func callsKnown(sql []byte, at int) bool {
	n := bytes.IndexByte(sql[at:], '(')
	dashes := n >= 0 && bytes.Contains(sql[at:], []byte("--"))
	for ; n >= 0; n = bytes.IndexByte(sql[at:], '(') {
		end, ok := before(sql, at+n, dashes)
		at += n + 1
		start := end
		for start > 0 && traits[sql[start-1]]&inWord != 0 {
			start--
		}
		if !ok || sql[end-1] == '"' || sql[end-1] == '\'' { // a name in quotes, or its UESCAPE
			return false
		}
		if start < end {
			if lead, ok := before(sql, start, dashes); !ok || lead > 0 && sql[lead-1] == '.' || !known(sql[start:end], callable) {
				return false
			}
		}
	}
	return true
}

// before goes back over white space. ok is false if a comment may end there, or a character beyond ASCII with a byte that looks like a sign.
func before(sql []byte, at int, dashes bool) (end int, ok bool) {
	for ; at > 0 && traits[sql[at-1]]&white != 0; at-- {
		if dashes && sql[at-1] != ' ' {
			return at, false
		}
	}
	return at, at < 2 || (sql[at-2] != '*' || sql[at-1] != '/') && (sql[at-2] < 0x80 || traits[sql[at-1]]&trailing == 0)
}
