package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// Access says whether SQL can write. The values are ordered, so that min combines those of several statements.
type Access uint8

// The kinds of access.
const (
	// MayWrite is everything that is not known to be a read.
	MayWrite Access = iota
	// SeemsToRead is a text that shows no write, but could hide one. Either the catalog is not known, and a view or a policy may call
	// a function that writes. Or it calls a STABLE or IMMUTABLE function, which may have been replaced since the catalog was read.
	SeemsToRead
	// OnlyReads is a text that shows no write and reaches no user-defined code. It may lock rows and take advisory locks.
	OnlyReads
)

// mayWrite are the effects of code that can write, or of which that is not known.
const mayWrite = callsVolatile | Opaque | Draws | Defines | MayDefine | Sticks | MayStick

// AccessJudge finds out whether the statements that a session runs one after the other can write. The first of them must run outside a
// transaction.
type AccessJudge struct {
	catalog *Catalog
	current bool
	access  Access
	// inTransaction is set while a BEGIN among the statements has had no end.
	inTransaction bool
}

// JudgeAccess returns a judge that has seen no statement yet. current says that c describes the database as it was when the statements
// began. A catalog that is not current still counts where it shows that they may write. c may be nil.
func (c *Catalog) JudgeAccess(current bool) AccessJudge {
	return AccessJudge{catalog: c, current: current, access: OnlyReads}
}

// Add takes the next statements. A zero byte may end sql.
func (j *AccessJudge) Add(sql []byte) {
	if len(sql) > sqltext.MaxRead || !j.hasOnlyQueries(sql) {
		j.access = MayWrite
		return
	}
	j.access = min(j.access, j.catalog.accessOfQueries(sql, j.current))
}

// Access is the result for all statements so far.
func (j *AccessJudge) Access() Access { return j.access }

func (c *Catalog) accessOfQueries(sql []byte, current bool) Access {
	var found needs
	s := scanner{choice: noChoice, needs: &found, l: sqltext.Lex(sql)}
	s.run()
	if s.l.Unsure || s.stays >= Writes {
		return MayWrite
	}
	if c == nil {
		c, current = None, false
	}
	effects := c.Reach(sql).Does
	switch {
	case effects&mayWrite != 0:
		return MayWrite
	case !current && slices.ContainsFunc(found.names, callsUserFunction):
		return MayWrite
	case effects&Replaceable != 0:
		return SeemsToRead
	case current:
		return OnlyReads
	case slices.ContainsFunc(found.names, namesRelation):
		return SeemsToRead
	}
	return OnlyReads
}

func callsUserFunction(n need) bool { return n.as == asFunction && n.certain }

func namesRelation(n need) bool { return n.as == asRelation }

// hasOnlyQueries reports whether every statement in sql is a query, an EXPLAIN of a query, SHOW, SET, or the beginning or end of a
// transaction that the judge has seen begin.
func (j *AccessJudge) hasOnlyQueries(sql []byte) bool {
	l := sqltext.Lex(sql)
	beginsStatement := true
	for t := l.Next(); t.Class != sqltext.End; t = l.Next() {
		isFirstWord := beginsStatement && !t.Ends()
		beginsStatement = t.Ends()
		switch {
		case !isFirstWord, isRead(l, t), l.Is(t, "show", "set"):
		case l.Is(t, "explain") && explainsRead(l):
		case l.Is(t, "begin", "start"):
			j.inTransaction = true
		case l.Is(t, "commit", "end", "rollback") && j.inTransaction:
			// COMMIT PREPARED is no exception, because the server refuses it inside a transaction.
			j.inTransaction = false
		default:
			return false
		}
	}
	return true
}

// explainsRead reports whether the words after EXPLAIN are its options and then a query.
func explainsRead(l sqltext.Lexer) bool {
	t := l.Next()
	if t.Sign == '(' && !isRead(l, t) {
		for t.Sign != ')' && !t.Ends() {
			t = l.Next()
		}
		t = l.Next()
	}
	for l.Is(t, "analyze", "analyse", "verbose") {
		t = l.Next()
	}
	return isRead(l, t)
}
