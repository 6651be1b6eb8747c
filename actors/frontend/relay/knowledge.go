package relay

import (
	"cmp"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/sqltext"
)

// A harmless-looking statement can run functions, triggers and defaults that change the session. What it can do in that way is called its
// reach. The catalog is Fencepost's copy of a database's code, and it gives the reach of a statement. This file decides how far the
// catalog is believed, and what is done where it is not.

// Knowledge is the catalog by which a client's statements are judged.
type Knowledge struct {
	*catalog.Catalog
	// IsTrusted says that the database has no code that the catalog lacks. A catalog that is not trusted can still show that a statement
	// changes the session, but not that it is harmless.
	IsTrusted bool
	// IsOutdated says that the catalog is missing, or may lack some code. It is not trusted then.
	IsOutdated bool
}

// Knowledge returns what is known now of the code in the connection's database.
func (l *Lease) Knowledge() Knowledge {
	if l.Route.Isolation == shared.IsolateText {
		return Knowledge{Catalog: catalog.TextOnly, IsTrusted: true}
	}
	catalogWatch := l.CatalogWatch()
	current := catalogWatch.Known(l.Now())
	if current == nil {
		return Knowledge{Catalog: cmp.Or(catalogWatch.Last(), catalog.None), IsOutdated: true}
	}
	// A transaction that has run DDL sees code that is in no catalog yet. A call of a function that merely has DDL in its body does
	// not end the trust, because most calls of such a function do not run that DDL.
	seesOwnDDL := l.DDL.certainty == certainDDL
	return Knowledge{Catalog: current, IsTrusted: !seesOwnDDL && l.Route.Isolation != shared.IsolateAlways, IsOutdated: seesOwnDDL}
}

// JudgeText sets r.Reach for the text that was read last. hasTypes says that it is that of a Parse which declares parameter types.
func (r *Pass) JudgeText(text []byte, hasTypes bool) {
	if runsNoCode(r.Text.Facts) {
		r.Reach = catalog.Reach{}
		return
	}
	known := r.Knowledge()
	r.Text.FindReach(&r.Reach, known.Catalog, text, hasTypes)
	if !known.IsTrusted || known.Catalog == catalog.TextOnly {
		r.widenReach(known, r.Text.Facts)
	}
}

// runsNoCode reports whether a statement runs no code of the database. What a SET itself does is in its text, and the deferred triggers
// of a COMMIT were counted with their statements.
func runsNoCode(facts sqltext.Facts) bool {
	switch facts.Kind {
	case sqltext.Empty, sqltext.Show, sqltext.Set, sqltext.Begin, sqltext.Rollback, sqltext.Commit:
		return true
	}
	return false
}

// widenReach turns r.Reach, which the catalog has found for a statement, into all that the statement may do through code.
func (r *Pass) widenReach(known Knowledge, facts sqltext.Facts) {
	if runsNoCode(facts) {
		r.Reach = catalog.Reach{}
		return
	}
	if !known.IsTrusted {
		r.Reach.Does |= catalog.Unjudged
	}
	mayLackEventTrigger := known.IsOutdated || known.Catalog == catalog.TextOnly
	if mayLackEventTrigger && r.Reach.Does&catalog.AltersTable != 0 { // An event trigger can add code where the statement adds none.
		r.Reach.Does |= catalog.Defines
	}
	if r.assumesNextval(known) && mayInsert(r.Reach, facts) {
		r.Reach.Add(catalog.Reach{Does: catalog.Draws, Sequence: UnknownSequence})
	}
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
func (l *Lease) assumesNextval(known Knowledge) bool {
	if known.Catalog == catalog.TextOnly {
		return l.Route.Catalog.NumbersAsked.Load()
	}
	return known.IsOutdated
}

// unjudgedCode is what a lease knows about statements that no trusted catalog has judged. Most of them leave nothing. So they are kept
// apart from State.Changes until the transaction is over, and do not keep a session from moving to another connection.
type unjudgedCode struct {
	HasRun bool
	// statements counts them. plainReads counts the SELECTs among them that reach no code by the last catalog.
	statements, plainReads int
	// Functions are those that the statements call by name.
	Functions []string
}

// noteUnjudged notes such a statement. shown is the report on its text, and may be nil.
func (l *Lease) noteUnjudged(shown *sqltext.Report) {
	l.Unjudged.HasRun = true
	l.Unjudged.statements++
	if shown != nil {
		for _, name := range shown.Functions {
			l.Unjudged.Functions = sqltext.Note(l.Unjudged.Functions, name)
		}
	}
	l.Leftovers.Residue |= backend.UnlistedSettings | backend.SequenceValues | backend.FoldedPlans | backend.RandomSeed
	l.MayUnlisten = true
	l.Backend.Statements().NoteFunctionCall()
}

// suspectUnjudged is called when the transaction is over. It has the inspection look for all that such statements may have left.
func (l *Lease) suspectUnjudged() {
	catalogWatch := l.CatalogWatch()
	catalogWatch.NoteInspection()
	if l.maySkipInspection() {
		l.Leftovers.Residue |= backend.UnseenObjects | backend.UnseenLocks
		l.Unjudged = unjudgedCode{}
		l.InspectsOnAGuess = false
		return
	}
	calls := sqltext.Report{Functions: l.Unjudged.Functions}
	// A guess is no reason to take a value that a standby has reloaded for the client's own.
	mayChangeSettings := l.MayChangeSettings
	l.NoteEffects(&calls, &catalog.Reach{Does: catalog.Opaque, Guesses: catalogWatch.Guesses()})
	l.MayChangeSettings = mayChangeSettings
	l.Unjudged = unjudgedCode{}
}

// maySkipInspection reports whether a reset before the next client is enough. On a server with a thousand quiet databases, most catalogs
// have expired at any time, and an inspection after each read would take a large part of a core.
func (l *Lease) maySkipInspection() bool {
	hasOnlyRead := l.InspectsOnAGuess && l.Unjudged.plainReads == l.Unjudged.statements
	if !hasOnlyRead || l.Route.Isolation != shared.IsolateAuto {
		return false
	}
	return l.CatalogWatch().MaySkipInspection(l.Loop.Now(), l.Backend.Host())
}

// UnknownSequence stands for whatever a statement may call nextval() through, so that its client keeps the connection for lastval().
// The catalog's own numbers are odd.
const UnknownSequence = 2

// reachOfTooLongText is the reach of a statement whose text is too long to be read. It may call any code in the database.
func (k Knowledge) reachOfTooLongText() catalog.Reach {
	// These are left out, because they would harm the client on a mere guess. A statement that may call currval() can be refused. The
	// other two stand for state that no query shows, which ties the client to its connection.
	const tooHarsh = catalog.ReadsSequences | catalog.Sticks | catalog.SetsComputed
	reach := k.All()
	reach.Does = reach.Does&^(tooHarsh|catalog.MayStick) | catalog.Opaque | catalog.Draws | catalog.TakesLocks
	reach.Resets = nil // A guess is not worth a warning.
	reach.Sequence = UnknownSequence
	if !k.IsTrusted {
		reach.Does |= catalog.Unjudged
	}
	return reach
}

// CatalogWatch returns the watch of the database that the connection leads to.
func (l *Lease) CatalogWatch() *watch.Watch { return l.Route.WatchFor(l.Backend) }
