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
	// SeemsToRead is a text that shows no write, about tables or views of which the catalog is not known. A view or a policy can
	// call a function that writes.
	SeemsToRead
	// OnlyReads is a text that shows no write and reaches no user-defined code. It may lock rows and take advisory locks.
	OnlyReads
)

// mayWrite are the effects of code that can write, or of which that is not known.
const mayWrite = Replaceable | Opaque | Draws | Defines | MayDefine | Sticks

// withoutObjects is the catalog of an empty database: every function that is not built in is Opaque in it.
var withoutObjects = &Catalog{reaches: []Reach{{}}}

// Access judges the statements in sql, which a zero byte may end. current says that c describes the database as it was when they
// began. A catalog that is not current still counts where it shows that they may write. c may be nil.
func (c *Catalog) Access(sql []byte, current bool) Access {
	if len(sql) > sqltext.MaxRead || !hasOnlyQueries(sql) {
		return MayWrite
	}
	var found needs
	s := scanner{choice: noChoice, needs: &found, l: sqltext.Lex(sql)}
	s.run()
	if s.l.Unsure || s.stays >= Writes {
		return MayWrite
	}
	if c == nil {
		c, current = withoutObjects, false
	}
	if c.Reach(sql).Does&mayWrite != 0 {
		return MayWrite
	}
	switch {
	case current:
		return OnlyReads
	case slices.ContainsFunc(found.names, callsUserFunction):
		return MayWrite
	case slices.ContainsFunc(found.names, namesRelation):
		return SeemsToRead
	}
	return OnlyReads
}

func callsUserFunction(n need) bool { return n.as == asFunction && n.certain }

func namesRelation(n need) bool { return n.as == asRelation }

// hasOnlyQueries reports whether every statement in sql begins with SELECT, WITH, VALUES, TABLE, SHOW or SET.
func hasOnlyQueries(sql []byte) bool {
	l := sqltext.Lex(sql)
	beginsStatement := true
	for t := l.Next(); t.Class != sqltext.End; t = l.Next() {
		if beginsStatement && !t.Ends() && !isRead(l, t) && !l.Is(t, "show", "set") {
			return false
		}
		beginsStatement = t.Ends()
	}
	return true
}
