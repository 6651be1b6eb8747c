package frontend

import (
	"cmp"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// A harmless-looking statement can run functions, triggers and defaults that change the session. What it can do in that way is called its
// reach. The catalog is Fencepost's copy of a database's code, and it gives the reach of a statement. This file decides how far the
// catalog is believed, and what is done where it is not.

// knowledge is the catalog by which a client's statements are judged.
type knowledge struct {
	*catalog.Catalog
	// isTrusted says that the database has no code that the catalog lacks. A catalog that is not trusted can still show that a statement
	// changes the session, but not that it is harmless.
	isTrusted bool
	// isOutdated says that the catalog is missing, or may lack some code. It is not trusted then.
	isOutdated bool
}

func (l *lease) knowledge() knowledge {
	if l.route.Isolation == IsolateText {
		return knowledge{Catalog: catalog.TextOnly, isTrusted: true}
	}
	catalogWatch := l.catalogWatch()
	current := catalogWatch.Known(l.loop.Now())
	if current == nil {
		return knowledge{Catalog: cmp.Or(catalogWatch.Last(), catalog.None), isOutdated: true}
	}
	// A transaction that has run DDL sees code that is in no catalog yet. A call of a function that merely has DDL in its body does
	// not end the trust, because most calls of such a function do not run that DDL.
	seesOwnDDL := l.ddl.certainty == certainDDL
	return knowledge{Catalog: current, isTrusted: !seesOwnDDL && l.route.Isolation != IsolateAlways, isOutdated: seesOwnDDL}
}

// possibleReach returns all that a statement may do through code, given the reach that the catalog has found for it.
func (l *lease) possibleReach(known knowledge, found catalog.Reach, facts sqltext.Facts) catalog.Reach {
	switch facts.Kind {
	case sqltext.Empty, sqltext.Show, sqltext.Set, sqltext.Begin, sqltext.Rollback:
		// These run no code of the database. What a SET itself does is in its text, and effects.go notes that.
		return catalog.Reach{}
	case sqltext.Commit: // the deferred triggers that it runs were counted with their statements
		return catalog.Reach{}
	}
	if !known.isTrusted {
		found.Does |= catalog.Unjudged
	}
	if mayInsert(found, facts) && l.assumesNextval(known) {
		found.Add(catalog.Reach{Does: catalog.Draws, Sequence: unknownSequence})
	}
	return found
}

// mayInsert reports whether a statement may insert rows, and does not itself ask for the value of a sequence.
func mayInsert(found catalog.Reach, facts sqltext.Facts) bool {
	if found.Does&catalog.ReadsSequences != 0 {
		return false
	}
	runsCode := facts.May(sqltext.Calls | sqltext.Hidden)
	return facts.Is(sqltext.WritesRows) || runsCode || found.Does&catalog.Draws != 0
}

// assumesNextval reports whether every write must count as a call of nextval(), because no catalog says which tables have sequences.
func (l *lease) assumesNextval(known knowledge) bool {
	if known.Catalog == catalog.TextOnly {
		return l.route.Catalog.NumbersAsked.Load()
	}
	return known.isOutdated
}

// unjudgedCode is what a lease knows about statements that no trusted catalog has judged. Most of them leave nothing. So they are kept
// apart from sessionState.changes until the transaction is over, and do not keep a session from moving to another connection.
type unjudgedCode struct {
	hasRun bool
	// statements counts them. plainReads counts the SELECTs among them that reach no code by the last catalog.
	statements, plainReads int
	// functions are those that the statements call by name.
	functions []string
}

// noteUnjudged notes such a statement. shown is the report on its text, and may be nil.
func (l *lease) noteUnjudged(shown *sqltext.Report) {
	l.unjudged.hasRun = true
	l.unjudged.statements++
	if shown != nil {
		for _, name := range shown.Functions {
			l.unjudged.functions = sqltext.Note(l.unjudged.functions, name)
		}
	}
	l.leftovers.Residue |= backend.UnlistedSettings | backend.SequenceValues | backend.FoldedPlans | backend.RandomSeed
	l.mayUnlisten = true
	l.backend.Statements().NoteFunctionCall()
}

// suspectUnjudged is called when the transaction is over. It has the inspection look for all that such statements may have left.
func (l *lease) suspectUnjudged() {
	catalogWatch := l.catalogWatch()
	catalogWatch.NoteInspection()
	if l.maySkipInspection() {
		l.leftovers.Residue |= backend.UnseenObjects | backend.UnseenLocks
		l.unjudged = unjudgedCode{}
		l.inspectsOnAGuess = false
		return
	}
	calls := sqltext.Report{Functions: l.unjudged.functions}
	// A guess is no reason to take a value that a standby has reloaded for the client's own.
	mayChangeSettings := l.standby.mayChangeSettings
	l.noteEffects(&calls, catalog.Reach{Does: catalog.Opaque, Guesses: catalogWatch.Guesses()})
	l.standby.mayChangeSettings = mayChangeSettings
	l.unjudged = unjudgedCode{}
}

// maySkipInspection reports whether a reset before the next client is enough. On a server with a thousand quiet databases, most catalogs
// have expired at any time, and an inspection after each read would take a large part of a core.
func (l *lease) maySkipInspection() bool {
	hasOnlyRead := l.inspectsOnAGuess && l.unjudged.plainReads == l.unjudged.statements
	if !hasOnlyRead || l.route.Isolation != IsolateAuto {
		return false
	}
	return l.catalogWatch().MaySkipInspection(l.loop.Now(), l.backend.Host())
}

// unknownSequence stands for whatever a statement may call nextval() through, so that its client keeps the connection for lastval().
// The catalog's own numbers are odd.
const unknownSequence = 2

// reachOfTooLongText is the reach of a statement whose text is too long to be read. It may call any code in the database.
func (k knowledge) reachOfTooLongText() catalog.Reach {
	// These are left out, because they would harm the client on a mere guess. A statement that may call currval() can be refused. The
	// other two stand for state that no query shows, which ties the client to its connection.
	const tooHarsh = catalog.ReadsSequences | catalog.Sticks | catalog.SetsComputed
	reach := k.All()
	reach.Does = reach.Does&^(tooHarsh|catalog.MayStick) | catalog.Opaque | catalog.Draws | catalog.TakesLocks
	reach.Sequence = unknownSequence
	if !k.isTrusted {
		reach.Does |= catalog.Unjudged
	}
	return reach
}
