package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// NoteTransactionProgress records whether the server's answers show an error, a rollback, a DROP, GRANT or REVOKE, or that all requests
// have finished. It is called for all answers, including the answers to internal queries.
func (l *Lease) NoteTransactionProgress(seen *backend.AnswerSummary) {
	l.HadErrorOrRollback = l.HadErrorOrRollback || seen.HasError || seen.RolledBack
	l.DDL.hasDropped = l.DDL.hasDropped || seen.RanDropGrantOrRevoke
	if seen.ReadyCount > 0 && l.Server.IsBetweenRequests() {
		l.writes.unansweredMayWrite = false
		l.multiCommitIsUnanswered = false
	}
}

// UpdateSessionFromAnswers notes what a chunk of answers says about the client's session.
func (l *Lease) UpdateSessionFromAnswers(seen *backend.AnswerSummary) {
	session := l.Session
	if seen.DeallocatedAllOrLoaded {
		if seen.DeallocatedAll {
			l.noteStatementsDropped()
		}
		if seen.RanLoad {
			l.noteLibraryLoaded()
		}
	}
	if session.UninspectedChanges != nil {
		if seen.ListenEvent == backend.RanDiscardAll {
			session.UninspectedChanges.NoteDiscardAllDone()
		}
		session.UninspectedChanges.NoteAnswers(seen.RanSetOrLoad, l.Server.IsBetweenRequests())
	}
	if seen.ParamsChanged {
		session.Tracked = l.Backend.Session.TrackedParams()
		l.Journal.NoteParameterStatus()
	}
	l.NextMessageAwaitsAnswers = l.NextMessageAwaitsAnswers && l.NextMessageMustWait()
}

func (l *Lease) noteStatementsDropped() {
	if l.Session.PreparedNames != nil {
		l.Session.PreparedNames.Cleared()
	}
	if l.sessionStatements != nil {
		l.sessionStatements.noteDeallocateAll()
	}
}

// noteLibraryLoaded handles the command tag of a LOAD. The SQL text can hide a LOAD from Fencepost, for example with
// standard_conforming_strings = off.
func (l *Lease) noteLibraryLoaded() {
	switch {
	case l.Mode == shared.SessionMode:
		l.noteStateSurvivingDiscard(true)
	case !l.Session.UninspectedChanges.MayHaveEffect(sqltext.LoadsLibrary):
		l.NoteSessionEffects(&sqltext.SessionReport{Effects: sqltext.LeavesInvisibleState | sqltext.LeavesPermanentState}, &catalog.SideEffects{})
	}
}

func (l *Lease) noteErrorResponse(answers conversation.Answers) {
	if l.OtherClientFixedTempBuffers() {
		l.noteRefusedTempBuffers(answers)
	}
	if l.sessionStatements != nil {
		l.sessionStatements.noteFailure(answers)
	}
}

// NextMessageMustWait reports whether a client's message that is held back for the answers to earlier messages must go on waiting. It is
// true while a request that may commit is unanswered, if a function may have reset a startup setting. It is also true while unanswered
// messages leave it uncertain which prepared statements exist, unless waiting would not help.
func (l *Lease) NextMessageMustWait() bool {
	if l.awaitsResetInFunction() {
		return true
	}
	names, statements, server := l.Session.PreparedNames, l.Backend.Statements(), l.Server
	// Waiting would not help if answers can no longer be matched with messages, and no answer will come while the server waits for COPY
	// data.
	if names == nil || server.CannotMatchAnswers() || server.CopyingIn() {
		return false
	}
	return statements.Asked() || names.Unsure(statements) || names.HasEarlierBatchUnnamedChange(statements)
}

// ReadyForQueryIdle is the ReadyForQuery that ends a transaction.
var ReadyForQueryIdle = wire.AppendReadyForQuery(nil, wire.TxIdle)

// ProcessAnswers notes the server's answers to the client's requests, and returns those that the client gets.
func (l *Lease) ProcessAnswers(answers conversation.Answers, seen *backend.AnswerSummary) conversation.Answers {
	if l.Journal.RecordAnswers(answers) {
		l.CommitTracker.NoteBeginConfirmed()
	}
	// Other sessions must learn of DDL before this client sees its commit, because the client could tell other clients at once.
	if l.answerMayConcernDDL(seen) {
		l.noteDDLAnswers(seen)
	}
	if seen.ChangedRolesOrDatabases || l.loginDDL.wasExecuted {
		l.publishLoginChanges(seen)
	}
	if seen.HasError {
		l.noteErrorResponse(answers)
	}
	for _, feature := range l.Features {
		answers = feature.FilterAnswers(answers, *seen)
	}
	l.UpdateSessionFromAnswers(seen)
	if seen.ReadyCount > 0 && l.RequestMayHaveRun {
		l.RequestMayHaveRun = !l.Server.IsBetweenRequests() && l.nextRequestMayHaveRun(answers)
	}
	return answers
}

// nextRequestMayHaveRun reports whether a later request of a pipeline may have run code after the last ReadyForQuery among these answers.
func (l *Lease) nextRequestMayHaveRun(answers conversation.Answers) bool {
	if l.Server.PendingMayRunCode() || l.Backend.Receipts.IsUnderWay() {
		return true
	}
	for _, answer := range slices.Backward(answers) {
		switch answer.Type {
		case wire.MsgParseComplete, wire.MsgParameterDescription, wire.MsgRowDescription, wire.MsgNoData, wire.MsgCloseComplete:
		default:
			return answer.Type != wire.MsgReadyForQuery
		}
	}
	return true
}
