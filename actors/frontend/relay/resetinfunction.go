package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// A RESET inside a function restores the server's default if the connection has logged in without the client's value. That is allowed for
// application_name, and can happen in opaque code (reset_risk.go). The inspection after the transaction detects this, and the
// client's next lease restores the startup value. This file handles the requests that would otherwise run before then.

// awaitsResetInFunction reports whether the lease waits for the answer to a complete request that may commit, while a function may have run
// RESET on a startup setting.
func (l *Lease) awaitsResetInFunction() bool {
	return l.mayHaveResetInFunction && l.CommitTracker.MayCommit() && l.AwaitsReadyForQuery()
}

// noteResetsInFunction records the startup settings that a statement's code may reset (SideEffects.ResetSettings), so that the next query
// of the session's state (the inspection) checks them.
func (r *ChunkForwarder) noteResetsInFunction(facts sqltext.Facts) {
	r.Session.UninspectedChanges.NoteFunctionMayReset(r.Session.StartupSettings, r.SideEffects.ResetSettings.Contains)
	if facts.Has(sqltext.SetsLocally) {
		r.Session.UninspectedChanges.NoteSetLocal()
	}
}

// noteSetLocalAfterReset is called for each statement after a possible RESET in a function. It records a SET LOCAL, which may hide the
// RESET from the next query of the session's state (the inspection).
func (r *ChunkForwarder) noteSetLocalAfterReset(facts sqltext.Facts) {
	if facts.Has(sqltext.SetsLocally) || r.SideEffects.Flags&catalog.MayChangeParsing != 0 {
		r.Session.UninspectedChanges.NoteSetLocal()
	}
}

// AwaitsReadyForQuery reports whether the last request that was sent is complete, and its answer will come without a further message.
func (l *Lease) AwaitsReadyForQuery() bool {
	server := l.Server
	answerWillCome := server.OwesReadyForQuery() && !server.CannotMatchAnswers() && !server.CopyingIn()
	return answerWillCome && !server.NeedsSync()
}
