package sqltext

import "bytes"

// Changes is what a text shows of the changes that it makes. The zero value is for a text that was not read.
type Changes struct {
	IsRead bool
	// ShowsWrite is MayWrite without the calls of users' functions, and MayWrite is the same with them.
	ShowsWrite, MayWrite bool
	// IsTransactional says that the text does the same inside a transaction block as outside.
	IsTransactional bool
	// NamesNotify and NamesTransactionID say that it may have NOTIFY, or txid_current() and its like, also inside a string.
	NamesNotify, NamesTransactionID bool
	// MayNameCommitLevel says that it may have synchronous_commit, also with Unicode escapes, or a set_config whose argument is that name.
	MayNameCommitLevel bool
	// Table is the target of a single INSERT, UPDATE, DELETE or MERGE, if the count in its command tag is that of changed rows.
	Table TableName
}

// ReadChanges reads a text of which facts are known. It does not allocate.
func ReadChanges(text []byte, facts Facts) Changes {
	if len(text) == 0 || len(text) > MaxRead {
		return Changes{}
	}
	c := Changes{
		IsRead:             true,
		ShowsWrite:         MayWrite(text, Facts{}),
		IsTransactional:    facts.Is(Plain) || isTransactional(text),
		NamesNotify:        contains(text, "tify"),
		NamesTransactionID: contains(text, "txid") || contains(text, "xact"),
		MayNameCommitLevel: contains(text, "hron") || namesSetConfig(text) || bytes.Contains(text, []byte(`&"`)),
	}
	c.MayWrite = c.ShowsWrite || facts.Session != nil && MayWrite(text, facts)
	if facts.Is(Plain) && !selectsOnConflict(text) {
		c.Table = changedTable(text)
	}
	return c
}

// selectsOnConflict reports whether a text may have ON CONFLICT DO SELECT. Its command tag also counts the rows that it has only found.
func selectsOnConflict(text []byte) bool {
	if !contains(text, "flic") {
		return false
	}
	l := Lex(text)
	for t := l.Next(); t.Class != End; t = l.Next() {
		if l.Is(t, "do") && l.Is(l.Peek(), "select") {
			return true
		}
	}
	return l.Unsure
}

// namesSetConfig also looks into strings.
func namesSetConfig(text []byte) bool {
	const name = "set_config"
	if !contains(text, "nfig") {
		return false
	}
	for at := 0; at+len(name) <= len(text); at++ {
		if fold(text[at]) == name[0] && bytes.EqualFold(text[at:at+len(name)], []byte(name)) {
			return true
		}
	}
	return false
}

// TableName is the name of a table without its schema. It has only letters, digits and underscores of ASCII, so it is the same in every
// encoding and needs no escapes in a literal. The zero value is no name.
type TableName struct {
	length uint8
	bytes  [MaxName]byte
}

// IsEmpty reports whether there is no name.
func (n TableName) IsEmpty() bool { return n.length == 0 }

func (n TableName) String() string { return string(n.bytes[:n.length]) }

// changedTable returns the target of a statement that begins with INSERT, UPDATE, DELETE or MERGE.
func changedTable(text []byte) (table TableName) {
	l := Lex(text)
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
	for l.Peek().Sign == '.' {
		l.Next()
		t = l.Next()
	}
	if !t.IsName() || l.Unsure {
		return TableName{}
	}
	var buffer NameBuffer
	name := l.Name(&buffer, t)
	for _, c := range name {
		isLetter := 'a' <= fold(c) && fold(c) <= 'z'
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && c != '_' {
			return TableName{}
		}
	}
	table.length = uint8(copy(table.bytes[:], name))
	return table
}

var (
	transactionalCommands = keywords(`select values table with insert update delete merge execute truncate grant revoke comment refresh`)
	// transactionalObjects may follow CREATE, ALTER and DROP. "or" begins OR REPLACE.
	transactionalObjects = keywords(`table unlogged view materialized index unique sequence schema function procedure trigger policy domain or`)
)

// isTransactional reports whether every statement of a text does the same inside a transaction block as outside, and takes a snapshot.
// It knows only the usual ones.
func isTransactional(text []byte) bool {
	l := Lex(text)
	hasStatement := false
	for head := l.nextHead(); head.Class != End; head = l.nextHead() {
		hasStatement = true
		isUsualDDL := l.Is(head, "create", "alter", "drop") && l.among(l.Peek(), transactionalObjects)
		isUsual := isUsualDDL || l.among(head, transactionalCommands)
		if !isUsual || l.restHas("concurrently") {
			return false
		}
	}
	return hasStatement && !l.Unsure
}
