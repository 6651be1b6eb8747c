package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file notes what a statement may do to the session while the statement is being sent. Two sources say that: the statement's own
// text (a sqltext.Report), and the functions and triggers that it can reach according to the catalog (a catalog.Reach). Neither says
// what has really happened. inspect.go asks the server for that when the transaction is over.

// Pinning is what a text shows that may keep the client on its server connection.
const Pinning = sqltext.Leaves | sqltext.Sticks | sqltext.Loads

// hiddenCode is the report on code that runs without a text to read.
var hiddenCode = sqltext.Report{Does: sqltext.Hidden | sqltext.Keeps}

// noteStatement notes a statement that is being sent, by its facts and by r.Reach.
func (r *Pass) noteStatement(facts sqltext.Facts) {
	r.noteStepwiseRun(facts, r.Reach.Does)
	r.noteUsage(facts)
	if r.mayHaveHiddenReset {
		r.noteAfterHiddenReset(facts)
	}
	if facts.Session == nil && r.Reach.Does == 0 {
		return
	}
	if r.Reach.Does == catalog.Unjudged && facts.Kind == sqltext.Select && facts.Is(sqltext.Plain) {
		r.Unjudged.plainReads++
	}
	r.announceLoginChanges(facts)
	r.suspectLoginChanges(facts, r.Reach.Does)
	r.NoteEffects(facts.Session, &r.Reach)
	if r.exposed != nil {
		r.noteExecuted(facts.Executes())
	}
	r.mayHaveHiddenReset = r.mayHaveHiddenReset || r.Session.MayResetStartupSetting(&r.Reach)
	if r.Reach.Resets != nil {
		r.warnOfResets()
		r.suspectResets(facts)
	}
	r.noteConversions(facts, r.Reach.Does)
	reachesSequence := r.Reach.Does&catalog.ReadsSequences != 0 || r.Reach.Sequence != 0
	if reachesSequence || facts.May(sqltext.Sequences) {
		r.noteSequenceUse(facts, &r.Reach)
	}
}

// NoteEffects notes what a statement may do. shown is the report on its text, and may be nil.
func (l *Lease) NoteEffects(shown *sqltext.Report, reach *catalog.Reach) {
	if reach.Does&catalog.Unjudged != 0 {
		l.noteUnjudged(shown)
	}
	if reach.Does&catalog.Defines != 0 {
		l.Route.Catalog.Hint(reach.Guesses)
		l.DDL.concernsFleet = true
	}
	all := l.combine(shown, reach)
	if all.May(sqltext.Loads) && !l.loadsNothingNew(shown) {
		all.Does |= sqltext.Sticks | sqltext.Lasts
	}
	l.noteForPreparedStatements(&all, reach)
	if all.May(sqltext.Hidden|sqltext.Keeps|sqltext.Frees|sqltext.Clears) || reach.Does&catalog.Unjudged != 0 {
		l.Backend.DoubtPreparedReceipt()
	}
	l.Leftovers.Residue |= l.residueOf(&all, reach)
	if all.May(sqltext.Resets|sqltext.ResetsAll) && l.Backend.KeepsEndedRole() {
		l.Backend.SuspectResidue(backend.UnlistedSettings)
	}
	l.MayUnlisten = l.MayUnlisten || MayUnlistenUnseen(shown, reach)
	l.noteDDL(reach.Does)
	if all.May(sqltext.SizesBuffers) {
		l.tempBuffers.isResized = true
	}

	const needsNoInspection = sqltext.Reinterprets | sqltext.Sequences | sqltext.SizesBuffers // such as SET LOCAL and ALTER
	if all.Does&^needsNoInspection == 0 {
		return
	}
	l.Stats.Examined++
	l.MayChangeSettings = true
	if l.Session.Changes == nil {
		l.Session.Changes = new(state.Changes)
	}
	isReported := l.Deps.Names.Reported(l.Backend.Params())
	l.Session.Changes.Add(&all, isReported)
	l.Session.Changes.Suspect(reach.Settings, isReported)
	l.Session.Changes.Guess(reach.Guesses)
	if reach.Does&catalog.TakesLocks != 0 {
		l.Session.Changes.SuspectLocks()
	}
}

// noteTextInSessionMode notes what a text may leave that server_reset_query does not remove. Nothing is inspected in session mode, so
// any DDL or call may have used a temporary table.
func (l *Lease) noteTextInSessionMode(facts sqltext.Facts) {
	if facts.May(sqltext.Keeps | sqltext.Calls) {
		l.tempBuffers.isUsed = true
	}
	if facts.May(sqltext.SizesBuffers) {
		l.tempBuffers.isResized = true
	}
	if facts.May(sqltext.Sticks | sqltext.Loads) {
		l.noteHiddenState(facts.May(sqltext.Lasts | sqltext.Loads))
	}
}

// noteHiddenState notes what DISCARD ALL would leave of a statement that Sticks. Of the settings, whose names may be unknown, those are
// the seed and temp_buffers.
func (l *Lease) noteHiddenState(lasts bool) {
	l.Leftovers.Residue |= backend.RandomSeed
	l.tempBuffers.isResized = true
	if lasts {
		l.Leftovers.Residue |= backend.Irremovable
	}
}

// combine makes one report of what the text shows and what the code that it reaches may do.
func (l *Lease) combine(shown *sqltext.Report, reach *catalog.Reach) (all sqltext.Report) {
	all.Does = asDoings(reach.Does)
	if shown != nil {
		all.Does |= shown.Does &^ sqltext.Calls // the catalog has said what the calls do
		all.Names = shown.Names
		all.ResetNames = shown.ResetNames
		if reach.Does&catalog.Opaque != 0 {
			all.Functions = shown.Functions
		}
	}
	// Dropping a temporary object can run code of other temporary objects, of which the catalog knows nothing.
	if l.Session.Pins&state.Temporary != 0 && all.May(sqltext.Frees|sqltext.ResetsAll) {
		all.Does |= sqltext.Hidden
	}
	return all
}

// loadsNothingNew reports whether a text's LOAD names a library that the server has preloaded. Apache AGE's drivers send such a LOAD on
// each connection. The server still runs it, and decides whether the user may.
func (l *Lease) loadsNothingNew(shown *sqltext.Report) bool {
	_, hasOwnPath := l.Session.Settings.Value(sqltext.LibraryPath)
	const mayChangePath = sqltext.MovesLibraries | sqltext.Hidden
	mayMeanOtherFile := hasOwnPath || shown.May(mayChangePath) || l.Session.Changes.May(sqltext.MovesLibraries)
	return !mayMeanOtherFile && l.Backend.Login().Origin.HasPreloaded(shown.Library)
}

// asDoings translates the effects of code into the terms of a report on a text.
func asDoings(effects catalog.Effects) (does sqltext.Does) {
	if effects&catalog.Sets != 0 {
		does |= sqltext.Sets
	}
	if effects&(catalog.Keeps|catalog.TakesLocks|catalog.Unlistens) != 0 {
		does |= sqltext.Keeps
	}
	if effects&(catalog.SetsAny|catalog.Opaque) != 0 {
		does |= sqltext.Hidden | sqltext.Keeps
	}
	if effects&(catalog.SetsComputed|catalog.Sticks) != 0 {
		does |= sqltext.Sticks
	}
	if effects&catalog.Sticks != 0 {
		does |= sqltext.Lasts
	}
	return does
}

// noteForPreparedStatements tells the connection's prepared statements if the server may read a text differently from now on.
func (l *Lease) noteForPreparedStatements(all *sqltext.Report, reach *catalog.Reach) {
	statements := l.Backend.Statements()
	if all.May(sqltext.Reinterprets | sqltext.Resets | sqltext.ResetsAll) {
		statements.NoteChangeOfMeaning()
	}
	const changesMeaning = catalog.Sets | catalog.SetsLocal | catalog.Keeps | catalog.Defines | catalog.MayDefine | catalog.AltersTable
	if all.May(sqltext.Hidden) || reach.Does&changesMeaning != 0 {
		statements.NoteFunctionCall()
	}
}

// residueOf returns what a statement may leave that no inspection would show.
func (l *Lease) residueOf(all *sqltext.Report, reach *catalog.Reach) (residue backend.Residue) {
	if all.May(sqltext.Hidden | sqltext.Keeps) {
		residue |= backend.UnlistedSettings | backend.SequenceValues
	}
	if reach.Does&catalog.Replaceable != 0 { // the function may have been replaced since the catalog was read
		residue |= backend.UnlistedSettings
	}
	if all.May(sqltext.Resets|sqltext.ResetsAll) && l.Backend.Login().Triggered.Fragile { // it may undo what a login trigger has set
		residue |= backend.UnlistedSettings
	}
	if reach.Does&catalog.Draws != 0 {
		residue |= backend.SequenceValues
	}
	if reach.Does&catalog.Opaque != 0 {
		residue |= backend.RandomSeed
	}
	if reach.Does&catalog.Folds != 0 {
		residue |= backend.FoldedPlans
	}
	if reach.Does&catalog.MayStick != 0 {
		residue |= backend.Irremovable
	}
	if reach.Does&catalog.Remote != 0 {
		residue |= l.residueOfForeignTables()
	}
	return residue
}

// MayUnlistenUnseen reports whether a statement may leave channels that its text does not show, or not as the server spells them. r may be nil.
func MayUnlistenUnseen(r *sqltext.Report, reach *catalog.Reach) bool {
	return reach.Does&(catalog.Unlistens|catalog.Opaque) != 0 ||
		r != nil && slices.ContainsFunc(r.Channels, func(c sqltext.Channel) bool { return c.Unlisten && !state.ASCII(c.Name) })
}
