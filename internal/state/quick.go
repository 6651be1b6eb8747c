package state

import (
	"bytes"
	"encoding/binary"
)

// Harmless reports whether the quick look suffices for the body of a Query: it is one statement that leaves the session as it is.
func Harmless(body []byte) bool {
	n := bytes.IndexByte(body, 0)
	return n >= 0 && harmless(body[:n])
}

// OneSelect reports whether a text, which a zero byte ends, is certainly a single SELECT.
func OneSelect(text []byte) bool {
	n := bytes.IndexByte(text, 0)
	return n >= 0 && selects(text) && single(text[:n])
}

// Plain reports whether a text, which a zero byte ends, is certainly one SELECT, INSERT, UPDATE, DELETE or the like. It ends no
// transaction, and its kind says whether it has columns.
func Plain(text []byte) bool {
	text, _, _ = bytes.Cut(text, []byte{0})
	r := reader{lexer: lexer{sql: text}}
	return r.in(r.next(), plainHeads) && single(text)
}

var plainHeads = keywords(`select insert update delete merge with values table`)

// selects reports whether sql begins with SELECT and a space, as most texts do.
func selects(sql []byte) bool {
	const word = 's' | 'e'<<8 | 'l'<<16 | 'e'<<24 | 'c'<<32 | 't'<<40 | ' '<<48
	return len(sql) >= 8 && binary.LittleEndian.Uint64(sql)&(1<<56-1)|0x202020202020 == word
}

// single reports whether only white space follows the first semicolon.
func single(sql []byte) bool {
	end := bytes.IndexByte(sql, ';')
	return end < 0 || end == len(sql)-1 || len(bytes.TrimSpace(sql[end+1:])) == 0
}

// harmless is the quick look: one statement of the usual kinds in which every word in front of a parenthesis is that of a
// known function or of SQL's grammar. It knows nothing of strings: what stands in one is looked at, too. False means no more
// than that the text must be read.
func harmless(sql []byte) bool {
	if selects(sql) {
		return single(sql) && !hasInto(sql) && callsKnown(sql, 0)
	}
	n := wordLen(sql)
	at, into := n, false
	switch first := sql[:n]; {
	case is(first, "select"), is(first, "with"):
		into = true
	case is(first, "insert"):
		at = afterTable(sql, n)
	case is(first, "update"):
		if !plainTable(sql, n) {
			return false
		}
	case is(first, "delete"), is(first, "begin"), is(first, "commit"), is(first, "end"), is(first, "rollback"):
	default:
		return false
	}
	return single(sql) && !(into && hasInto(sql[n:])) && callsKnown(sql, at)
}

// plainTable reports whether the table of an UPDATE, whose first word ends at n, is certainly not settingsView.
func plainTable(sql []byte, n int) bool {
	for n < len(sql) && (white(sql[n]) || sql[n] == '"') {
		n++
	}
	name := sql[n : n+wordLen(sql[n:])]
	return len(name) > 0 && !is(name, settingsView) && !is(name, "pg_catalog") && !is(name, "only")
}

// wordLen is the length of the word that sql begins with.
func wordLen(sql []byte) int {
	n := 0
	for n < len(sql) && inWord(sql[n]) {
		n++
	}
	return n
}

// afterTable is where the list of columns of an INSERT INTO table, whose first word ends at n, is over; n if there is none that
// can be told for certain.
func afterTable(sql []byte, n int) int {
	at := n
	for range 2 { // INTO, and the table
		for at < len(sql) && white(sql[at]) {
			at++
		}
		for at < len(sql) && (inWord(sql[at]) || sql[at] == '.' || sql[at] == '"') {
			at++
		}
	}
	for at < len(sql) && white(sql[at]) {
		at++
	}
	if at < len(sql) && sql[at] == '(' {
		return at + 1
	}
	return n
}

// hasInto looks at five positions at a time. Its branches are independent of the letters, which a processor could not predict.
func hasInto(sql []byte) bool {
	const ones = 0x0101010101010101
	if len(sql) < 8 {
		var padded [8]byte
		copy(padded[:], sql)
		sql = padded[:]
	}
	for at, last := 0, len(sql)-8; ; at += 5 {
		w := binary.LittleEndian.Uint64(sql[min(at, last):]) | 0x20*ones
		differs := (w ^ 'i'*ones) | (w>>8 ^ 'n'*ones) | (w>>16 ^ 't'*ones) | (w>>24 ^ 'o'*ones)
		if found := (differs-ones)&^differs&(0x80*ones) != 0; found || at >= last { // a zero byte
			return found
		}
	}
}

// callsKnown reports whether all that may be a call in sql behind at is of something that is known to be harmless.
func callsKnown(sql []byte, at int) bool {
	n := bytes.IndexByte(sql[at:], '(')
	if n < 0 {
		return true
	}
	if bytes.Contains(sql, []byte("/*")) || bytes.Contains(sql, []byte("--")) {
		return false // a comment may stand between a name and its parenthesis
	}
	for ; n >= 0; n = bytes.IndexByte(sql[at:], '(') {
		end := at + n
		at = end + 1
		for end > 0 && white(sql[end-1]) {
			end--
		}
		start := end
		for start > 0 && inWord(sql[start-1]) {
			start--
		}
		if start < end && !known(sql[start:end]) || start > 0 && (sql[start-1] == '.' || sql[end-1] == '"') {
			return false
		}
	}
	return true
}

// AsksSequences reports whether messages call currval or lastval, as far as their texts show it. It knows nothing of strings.
func AsksSequences(p []byte) bool {
	p = p[:min(len(p), MaxRead)]
	for at := 0; ; at++ {
		n := bytes.IndexByte(p[at:], '(')
		if n < 0 {
			return false
		}
		at += n
		end := at
		for end > 0 && (white(p[end-1]) || p[end-1] == '"') {
			end--
		}
		if end >= 7 && (is(p[end-7:end], "currval") || is(p[end-7:end], "lastval")) {
			return true
		}
	}
}
