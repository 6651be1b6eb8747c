package sqltext

import "bytes"

// WriteFacts describes the writes of a text, as far as the text shows them. The zero value stands for a text that was not analyzed.
type WriteFacts struct {
	IsAnalyzed bool
	// MayWrite is the result of the function MayWrite. MayWriteDirectly is the same, but disregards calls of users' functions.
	MayWriteDirectly, MayWrite bool
	// IsSameInTxnBlock says that the text does the same inside a transaction block as outside.
	IsSameInTxnBlock bool
	// MentionsNotify is set if the text may contain NOTIFY. MentionsTransactionID is set if it may contain txid_current() or a similar
	// function. Words inside strings count too.
	MentionsNotify, MentionsTransactionID bool
	// MentionsSyncCommit is set if the text may name synchronous_commit, even with Unicode escapes, or may call set_config, whose argument
	// could be that name.
	MentionsSyncCommit bool
	// TargetTable is the target of a single INSERT, UPDATE, DELETE or MERGE. It is set only if the statement's command tag counts the
	// changed rows.
	TargetTable TableName
}

// AnalyzeWrites returns the WriteFacts of a text whose Facts are facts. It does not allocate.
func AnalyzeWrites(text []byte, facts Facts) WriteFacts {
	if len(text) == 0 || len(text) > MaxAnalyzedBytes {
		return WriteFacts{}
	}
	c := WriteFacts{
		IsAnalyzed:            true,
		MayWriteDirectly:      MayWrite(text, Facts{}),
		IsSameInTxnBlock:      facts.Has(SingleDML) || isSameInTxnBlock(text),
		MentionsNotify:        containsFourLetters(text, "tify"),
		MentionsTransactionID: containsFourLetters(text, "txid") || containsFourLetters(text, "xact"),
		MentionsSyncCommit:    containsFourLetters(text, "hron") || mentionsSetConfig(text) || bytes.Contains(text, []byte(`&"`)),
	}
	c.MayWrite = c.MayWriteDirectly || facts.Session != nil && MayWrite(text, facts)
	if facts.Has(SingleDML) && !selectsOnConflict(text) {
		c.TargetTable = dmlTargetTable(text)
	}
	return c
}

// selectsOnConflict reports whether a text may have ON CONFLICT DO SELECT. The command tag of such a statement also counts rows that it has
// only found, and not changed.
func selectsOnConflict(text []byte) bool {
	if !containsFourLetters(text, "flic") {
		return false
	}
	l := NewLexer(text)
	for t := l.Next(); t.Class != EndOfText; t = l.Next() {
		if l.Is(t, "do") && l.Is(l.Peek(), "select") {
			return true
		}
	}
	return l.Ambiguous
}

// mentionsSetConfig reports whether a text contains the word set_config, even inside a string.
func mentionsSetConfig(text []byte) bool {
	return containsFourLetters(text, "nfig") && containsIgnoringCase(text, "set_config")
}

// containsIgnoringCase reports whether a text contains name in any mix of cases. The name must be in lower case.
func containsIgnoringCase(text []byte, name string) bool {
	for at := 0; at+len(name) <= len(text); at++ {
		if lowerByte(text[at]) == name[0] && bytes.EqualFold(text[at:at+len(name)], []byte(name)) {
			return true
		}
	}
	return false
}

// TableName is the name of a table without its schema. It has only letters, digits and underscores of ASCII, so it is the same in every
// encoding and needs no escapes in a literal. The zero value is no name.
type TableName struct {
	length uint8
	bytes  [MaxNameBytes]byte
}

// IsEmpty reports whether there is no name.
func (n TableName) IsEmpty() bool { return n.length == 0 }

func (n TableName) String() string { return string(n.bytes[:n.length]) }

// dmlTargetTable returns the target of a statement that begins with INSERT, UPDATE, DELETE or MERGE.
func dmlTargetTable(text []byte) (table TableName) {
	l := NewLexer(text)
	head := l.Next()
	if l.Is(head, "insert", "delete", "merge") {
		l.Next() // INTO or FROM
	} else if !l.Is(head, "update") {
		return TableName{}
	}
	t := l.Next()
	if l.Is(t, "only") {
		t = l.Next()
	}
	for l.Peek().Char == '.' {
		l.Next()
		t = l.Next()
	}
	if !t.IsName() || l.Ambiguous {
		return TableName{}
	}
	var buffer NameBuffer
	name := l.NormalizeName(&buffer, t)
	for _, c := range name {
		isLetter := 'a' <= lowerByte(c) && lowerByte(c) <= 'z'
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && c != '_' {
			return TableName{}
		}
	}
	table.length = uint8(copy(table.bytes[:], name))
	return table
}

var (
	transactionalCommands = wordSet(`select values table with insert update delete merge execute truncate grant revoke comment refresh`)
	// transactionalObjects may follow CREATE, ALTER and DROP. "or" begins OR REPLACE.
	transactionalObjects = wordSet(`table unlogged view materialized index unique sequence schema function procedure trigger policy domain or`)
)

// isSameInTxnBlock reports whether every statement of a text does the same inside a transaction block as outside, and takes a snapshot. It
// recognizes only the usual statements, and returns false for all others.
func isSameInTxnBlock(text []byte) bool {
	l := NewLexer(text)
	hasStatement := false
	for head := l.nextStatementStart(); head.Class != EndOfText; head = l.nextStatementStart() {
		hasStatement = true
		isUsualDDL := l.Is(head, "create", "alter", "drop") && l.isInWordSet(l.Peek(), transactionalObjects)
		isUsual := isUsualDDL || l.isInWordSet(head, transactionalCommands)
		if !isUsual || l.skipToKeyword("concurrently") {
			return false
		}
	}
	return hasStatement && !l.Ambiguous
}
