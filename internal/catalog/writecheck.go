package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// WriteVerdict says whether SQL can write. The values are ordered, so that min combines those of several statements.
type WriteVerdict uint8

// The verdicts, from the least to the most certainly read-only.
const (
	// MayWrite is the verdict on every text that is not known to be a read.
	MayWrite WriteVerdict = iota
	// ProbablyReadOnly is for a text that shows no write, but could hide one. It names a relation or runs a user-defined function, and DDL
	// may have made either of them write since the catalog was fetched.
	ProbablyReadOnly
	// ReadOnly is for a text that shows no write, names no relation and runs no user-defined code. It may still take advisory locks.
	ReadOnly
)

// writingEffects are the effects of code that can write, or that is not known to be read-only.
const writingEffects = callsVolatile | RunsOpaqueCode | AdvancesSequence | RunsDDL | FunctionMayRunDDL | LeavesHiddenState | MayLeaveHiddenState

// WriteChecker finds out whether the statements that a session runs one after the other can write. The first of them must run outside a
// transaction.
type WriteChecker struct {
	catalog          *Catalog
	isCatalogCurrent bool
	verdict          WriteVerdict
	// inTransaction is set from a BEGIN among the statements until the end of that transaction.
	inTransaction bool
}

// NewWriteChecker returns a WriteChecker that has seen no statement yet. The parameter current says that c describes the database as it was
// when the statements began. A catalog that is not current is still believed where it shows that a statement may write. c may be nil.
func (c *Catalog) NewWriteChecker(current bool) WriteChecker {
	return WriteChecker{catalog: c, isCatalogCurrent: current, verdict: ReadOnly}
}

// AddStatements checks the session's next statements, and updates the verdict. sql may end with a zero byte.
func (j *WriteChecker) AddStatements(sql []byte) {
	if len(sql) > sqltext.MaxAnalyzedBytes || !j.hasOnlyQueries(sql) {
		j.verdict = MayWrite
		return
	}
	j.verdict = min(j.verdict, j.catalog.writeVerdictOfQueries(sql, j.isCatalogCurrent))
}

// Verdict is the result for all statements so far.
func (j *WriteChecker) Verdict() WriteVerdict { return j.verdict }

func (c *Catalog) writeVerdictOfQueries(sql []byte, current bool) WriteVerdict {
	var found standbyDeps
	s := safetyScanner{safety: emptyStandbySafety, deps: &found, l: sqltext.NewLexer(sql)}
	s.scan()
	if s.l.Ambiguous || s.primaryReason >= WritesData {
		return MayWrite
	}
	if c == nil {
		c, current = NotLoaded, false
	}
	effects := c.IndirectEffectsOf(sql).Flags
	switch {
	case effects&writingEffects != 0:
		return MayWrite
	case !current && slices.ContainsFunc(found.names, callsUserFunction):
		return MayWrite
	case effects&CallsUserFunction != 0, slices.ContainsFunc(found.names, callsUserFunction), slices.ContainsFunc(found.names, namesRelation):
		return ProbablyReadOnly
	}
	return ReadOnly
}

func callsUserFunction(n nameDep) bool { return n.position == asFunction && n.mustExist }

func namesRelation(n nameDep) bool { return n.position == asRelation }

// hasOnlyQueries reports whether every statement in sql is a query, an EXPLAIN of a query, SHOW, SET, the beginning of a transaction, or
// the end of a transaction whose beginning j has seen. It updates j.inTransaction.
func (j *WriteChecker) hasOnlyQueries(sql []byte) bool {
	l := sqltext.NewLexer(sql)
	beginsStatement := true
	for t := l.Next(); t.Class != sqltext.EndOfText; t = l.Next() {
		isFirstWord := beginsStatement && !t.EndsStatement()
		beginsStatement = t.EndsStatement()
		switch {
		case !isFirstWord, startsQuery(l, t), l.Is(t, "show", "set"):
		case l.Is(t, "explain") && isExplainOfQuery(l):
		case l.Is(t, "begin", "start"):
			j.inTransaction = true
		case l.Is(t, "commit", "end", "rollback") && j.inTransaction:
			// A COMMIT PREPARED cannot write here, because the server refuses it inside a transaction.
			j.inTransaction = false
		default:
			return false
		}
	}
	return true
}

// isExplainOfQuery reports whether the words after EXPLAIN are its options and then a query.
func isExplainOfQuery(l sqltext.Lexer) bool {
	t := l.Next()
	if t.Char == '(' && !startsQuery(l, t) {
		for t.Char != ')' && !t.EndsStatement() {
			t = l.Next()
		}
		t = l.Next()
	}
	for l.Is(t, "analyze", "analyse", "verbose") {
		t = l.Next()
	}
	return startsQuery(l, t)
}
