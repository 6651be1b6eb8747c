package relay

import (
	"slices"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file records what a statement may do to the session, while the statement is being sent. There are two sources: the statement's own
// text (a sqltext.SessionReport), and the functions and triggers that it can run according to the catalog (a catalog.SideEffects). Neither
// shows what has really happened. sessioninspection.go asks the server when the transaction is over.

// PinningEffects are the effects in a statement's text that may pin the client to its server connection.
const PinningEffects = sqltext.PinsSession | sqltext.LeavesInvisibleState | sqltext.LoadsLibrary

// unknownCodeReport is the report that is assumed for code whose text Fencepost cannot see.
var unknownCodeReport = sqltext.SessionReport{Effects: sqltext.RunsUnseenCode | sqltext.MayPinSession}

// noteStatementEffects records the possible effects of a statement that is being sent. r.SideEffects must be set for the statement.
func (r *ChunkForwarder) noteStatementEffects(facts sqltext.Facts) {
	r.noteMultiCommitStatement(facts, r.SideEffects.Flags)
	r.noteStatementForGuard(facts)
	if r.mayHaveResetInFunction {
		r.noteSetLocalAfterReset(facts)
	}
	if facts.Has(sqltext.SystemMentions) || r.SideEffects.Flags&catalog.SystemMentions != 0 {
		r.noteProcessIDs(r.SideEffects.Flags|catalog.FlagsOfMentions(facts.Traits), false)
	}
	if facts.Session == nil && r.SideEffects.Flags == 0 {
		return
	}
	if facts.Session != nil {
		r.followSettingsRead(facts.Session.SettingsRead)
		r.noteOwnSettingsCreated(facts)
	}
	r.noteSettingUses(facts.Session, r.SideEffects.Flags)
	if r.SideEffects.Flags&catalog.RunsOpaqueCode != 0 {
		r.noteOpaqueCode()
	}
	r.noteRoleOrDatabaseDDL(facts)
	r.suspectLoginChanges(facts, r.SideEffects.Flags)
	r.NoteSessionEffects(facts.Session, &r.SideEffects)
	if r.clientNamed != nil {
		r.noteExecuteTarget(facts.ExecutedName())
	}
	r.mayHaveResetInFunction = r.mayHaveResetInFunction || r.Session.MayResetStartupSetting(&r.SideEffects)
	if r.SideEffects.ResetSettings != nil {
		r.noteResetsInFunction(facts)
	}
	r.noteFormatDependentPlans(facts, r.SideEffects.Flags)
	r.noteFunctionPlans(facts, r.SideEffects.Flags)
	reachesSequence := r.SideEffects.Flags&catalog.ReadsCurrval != 0 || r.SideEffects.SequenceKey != 0
	if reachesSequence || facts.MayAffectSession(sqltext.ReadsCurrval) {
		r.noteInsertAmongOthers()
		r.noteSequenceUse(facts, &r.SideEffects)
	}
}

// NoteSessionEffects records what a statement may do to the session. That is needed for the inspection, which queries the session's state
// after the transaction, and for the cleanup before the next client. The report on the statement's text may be nil.
func (l *Lease) NoteSessionEffects(report *sqltext.SessionReport, effects *catalog.SideEffects) {
	if effects.Flags&catalog.CatalogUntrusted != 0 {
		l.noteUnverifiedStatement(report)
	}
	if effects.Flags&catalog.RunsDDL != 0 {
		l.Route.CatalogWatch.AddCustomSettingNames(effects.GuessedSettings)
		l.DDL.mustNotifyFleet = true
	}
	all := l.mergeTextAndCodeEffects(report, effects)
	if all.MayHaveEffect(sqltext.LoadsLibrary) && !l.loadsPreloadedLibrary(report) {
		all.Effects |= sqltext.LeavesInvisibleState | sqltext.LeavesPermanentState
	}
	l.noteInterpretationChange(&all, effects)
	if all.MayHaveEffect(sqltext.RunsUnseenCode|sqltext.MayPinSession|sqltext.MayUnpinSession|sqltext.DeallocatesAll) || effects.Flags&catalog.CatalogUntrusted != 0 {
		l.Backend.Receipts.InvalidatePrepared()
	}
	if all.MayHaveEffect(sqltext.DeallocatesAll) {
		l.Backend.Guard.InvalidatePrepared()
	}
	l.Leftovers.Leftovers |= l.leftoverStateOf(&all, effects)
	if all.MayHaveEffect(sqltext.ResetsSettings|sqltext.ResetsAll) && l.Backend.Session.HasRoleResetBug() {
		l.Backend.Session.AddEarlierClientLeftovers(serversession.UntrackedSettings)
	}
	l.MayUnlisten = l.MayUnlisten || MayUnlistenImplicitly(report, effects)
	l.noteDDL(effects.Flags)
	if all.MayHaveEffect(sqltext.SetsTempBuffers) {
		l.tempBuffers.isResized = true
	}

	const needsNoInspection = sqltext.AffectsParsing | sqltext.ReadsCurrval | sqltext.SetsTempBuffers // such as SET LOCAL and ALTER
	if all.Effects&^needsNoInspection == 0 {
		return
	}
	l.Stats.Examined++
	l.MayChangeSettings = true
	if l.Session.UninspectedChanges == nil {
		l.Session.UninspectedChanges = new(state.PossibleChanges)
	}
	isReported := l.Deps.TrackedParams.IsReportedFunc(l.Backend.Session.TrackedParams())
	l.Session.UninspectedChanges.AddStatement(&all, isReported)
	l.Session.UninspectedChanges.SuspectSettings(effects.ChangedSettings, isReported)
	l.Session.UninspectedChanges.AddGuessedSettings(effects.GuessedSettings)
	if effects.Flags&catalog.MayTakeSessionLock != 0 {
		l.Session.UninspectedChanges.SuspectAdvisoryLocks()
	}
}

// noteStateSurvivingDiscard is called for a statement that leaves state which no query shows (sqltext.LeavesInvisibleState). It records the
// part of that state which DISCARD ALL would not remove. Such a statement may have changed any setting, and of the settings the random seed
// and temp_buffers survive. isPermanent says that the statement may also have left state that nothing can remove.
func (l *Lease) noteStateSurvivingDiscard(isPermanent bool) {
	l.Leftovers.Leftovers |= serversession.RandomSeed
	l.tempBuffers.isResized = true
	if isPermanent {
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
}

// mergeTextAndCodeEffects combines the effects in a statement's text and the side effects of the code that it runs into one report.
func (l *Lease) mergeTextAndCodeEffects(report *sqltext.SessionReport, effects *catalog.SideEffects) (all sqltext.SessionReport) {
	all.Effects = asTextEffects(effects.Flags)
	if report != nil {
		all.Effects |= report.Effects &^ (sqltext.CallsUserCode | sqltext.CreatesReplicationSlot) // the catalog has said what the calls do
		all.SettingNames = report.SettingNames
		all.ResetNames = report.ResetNames
		if effects.Flags&catalog.RunsOpaqueCode != 0 {
			all.UserFunctions = report.UserFunctions
		}
	}
	// Dropping a temporary object can run code of other temporary objects, of which the catalog knows nothing.
	if l.Session.Pins&state.PinTempObjects != 0 && all.MayHaveEffect(sqltext.MayUnpinSession|sqltext.ResetsAll) {
		all.Effects |= sqltext.RunsUnseenCode
	}
	return all
}

// loadsPreloadedLibrary reports whether a text's LOAD names a library that the server has preloaded. Apache AGE's drivers send such a LOAD
// on each connection. The server still runs the LOAD, and decides whether the user is allowed to.
func (l *Lease) loadsPreloadedLibrary(report *sqltext.SessionReport) bool {
	_, hasOwnPath := l.Session.Settings.Value(sqltext.LibraryPathSetting)
	const mayChangePath = sqltext.SetsLibraryPath | sqltext.RunsUnseenCode
	mayMeanOtherFile := hasOwnPath || report.MayHaveEffect(mayChangePath) || l.Session.UninspectedChanges.MayHaveEffect(sqltext.SetsLibraryPath)
	return !mayMeanOtherFile && l.Backend.Login().Origin.HasPreloaded(report.LoadedLibrary)
}

// asTextEffects translates the side effects of code into the equivalent sqltext.SessionEffects.
func asTextEffects(effects catalog.EffectFlags) (does sqltext.SessionEffects) {
	if effects&catalog.SetsNamedSettings != 0 {
		does |= sqltext.ChangesSettings
	}
	if effects&(catalog.ChangesSessionObjects|catalog.MayTakeSessionLock|catalog.RunsUnlisten) != 0 {
		does |= sqltext.MayPinSession
	}
	if effects&(catalog.SetsAnySetting|catalog.RunsOpaqueCode) != 0 {
		does |= sqltext.RunsUnseenCode | sqltext.MayPinSession
	}
	if effects&(catalog.SetsComputedName|catalog.LeavesHiddenState) != 0 {
		does |= sqltext.LeavesInvisibleState
	}
	if effects&catalog.LeavesHiddenState != 0 {
		does |= sqltext.LeavesPermanentState
	}
	return does
}

// noteInterpretationChange informs the connection's prepared statements if the server may parse the same text differently after this
// statement.
func (l *Lease) noteInterpretationChange(all *sqltext.SessionReport, effects *catalog.SideEffects) {
	statements := l.Backend.Statements()
	if all.MayHaveEffect(sqltext.AffectsParsing | sqltext.ResetsSettings | sqltext.ResetsAll) {
		statements.NoteParseContextChange()
	}
	const changesMeaning = catalog.SetsNamedSettings | catalog.MayChangeParsing | catalog.ChangesSessionObjects | catalog.RunsDDL | catalog.FunctionMayRunDDL | catalog.AltersTable
	if all.MayHaveEffect(sqltext.RunsUnseenCode) || effects.Flags&changesMeaning != 0 {
		statements.NoteCallMayChangeContext()
	}
}

// leftoverStateOf returns the leftover state that a statement may cause and that no inspection would show.
func (l *Lease) leftoverStateOf(all *sqltext.SessionReport, effects *catalog.SideEffects) (leftovers serversession.Leftovers) {
	if all.MayHaveEffect(sqltext.RunsUnseenCode | sqltext.MayPinSession) {
		leftovers |= serversession.UntrackedSettings | serversession.SequenceValues
	}
	// The RESET may undo what a login trigger has set.
	if all.MayHaveEffect(sqltext.ResetsSettings|sqltext.ResetsAll) && l.Backend.Login().Triggered.CannotBeReset {
		leftovers |= serversession.UntrackedSettings
	}
	if effects.Flags&catalog.AdvancesSequence != 0 {
		leftovers |= serversession.SequenceValues
	}
	if effects.Flags&catalog.RunsOpaqueCode != 0 {
		leftovers |= serversession.RandomSeed
	}
	if effects.Flags&catalog.FoldsSessionValue != 0 {
		leftovers |= serversession.ConstantFoldedPlans
	}
	if effects.Flags&catalog.MayLeaveHiddenState != 0 {
		leftovers |= serversession.IrremovableState
	}
	if effects.Flags&catalog.UsesFDWSession != 0 {
		leftovers |= l.leftoverStateOfFDW()
	}
	return leftovers
}

// MayUnlistenImplicitly reports whether a statement may unlisten channels that its text does not name, or does not spell as the server
// does. r may be nil.
func MayUnlistenImplicitly(r *sqltext.SessionReport, effects *catalog.SideEffects) bool {
	return effects.Flags&(catalog.RunsUnlisten|catalog.RunsOpaqueCode) != 0 ||
		r != nil && slices.ContainsFunc(r.ListenCommands, func(c sqltext.ListenCommand) bool { return c.Unlisten && !state.ASCII(c.Channel) })
}
