package relay

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file has the rules for a Query and a FunctionCall on a shared connection. preparedstatements.go has those for the extended protocol.

// editQuery checks a Query, and delays, refuses or rewrites it if necessary. A returned error ends the session.
func (r *ChunkForwarder) editQuery(m request.Message) *pgerr.Error {
	if awaitsMore, e := client.NeedsMoreBytes(m); awaitsMore || e != nil {
		r.IsStopped = awaitsMore
		return e
	}
	if m.IsTooLongToAnalyse() {
		r.SideEffects = r.CurrentCatalog().sideEffectsOfUnreadText()
		r.SideEffects.ResetSettings = r.resetsOfLongQuery(m)
	} else {
		r.LookUpSideEffects(m.Body, false)
	}
	if isHarmless := r.LastSQL.Facts.Session == nil && r.SideEffects.Flags == 0; isHarmless && !r.listsPreparedStatements(r.LastSQL.Facts) {
		return nil
	}
	if r.mustRefusePinning() && r.RefuseQuery(m, pgerr.StatementPins()) {
		return nil
	}
	if name := r.LastSQL.Facts.ExecutedName(); name != "" {
		r.provideExecuteTargetForQuery(m, name)
		if r.IsStopped || r.MessageIsRecorded {
			return nil
		}
		r.addExecuteTargetEffects(name)
	}
	if e := r.whyBackendCannotRun(r.LastSQL.Facts); e != nil {
		if r.RefuseQuery(m, e) || r.Server.SkipsUntilSync() {
			return nil
		}
		return e
	}
	if r.IsStopped {
		return nil
	}
	if name := r.LastSQL.Facts.DeallocatedName(); name != "" {
		r.rewriteDeallocate(m, name)
	} else if report := r.LastSQL.Facts.Session; report.MayHaveEffect(sqltext.DeallocatesSome) {
		r.trackDeallocates(report.DeallocatedNames)
	}
	if !r.IsStopped && r.listsPreparedStatements(r.LastSQL.Facts) {
		return r.showOwnStatements(r.LastSQL.Facts)
	}
	return nil
}

// whyBackendCannotRun returns an error if the statement with r.SideEffects could give a wrong result on this server connection. It may
// make a Query or Bind wait instead.
func (r *ChunkForwarder) whyBackendCannotRun(facts sqltext.Facts) *pgerr.Error {
	if e := r.hideStaleSequenceValues(facts); e != nil || r.IsStopped {
		return e
	}
	if e := r.checkResetOfStartupSettings(facts, &r.SideEffects); e != nil {
		return e
	}
	r.discardInheritedPlans(facts)
	return nil
}

// mustRefusePinning reports whether the last analysed SQL text would pin the client although the settings say pin = "refuse".
func (r *ChunkForwarder) mustRefusePinning() bool {
	return r.Route.RefusePins && r.wouldPin(r.LastSQL.Facts.Session)
}

func (l *Lease) wouldPin(shown *sqltext.SessionReport) bool {
	return shown.MayHaveEffect(PinningEffects&^sqltext.LoadsLibrary) || shown.MayHaveEffect(sqltext.LoadsLibrary) && !l.loadsPreloadedLibrary(shown)
}

// CanReplaceQuery reports whether the server would run a Query now, and whether its answer could be distinguished from other answers.
func (r *ChunkForwarder) CanReplaceQuery() bool {
	server := r.Server
	return !server.SkipsUntilSync() && !server.CopyingIn() && !server.CannotMatchAnswers()
}

// Refuse makes a Query or a message of the extended protocol fail with e. If that is not possible, it returns e, which ends the session.
func (r *ChunkForwarder) Refuse(m request.Message, e *pgerr.Error) *pgerr.Error {
	if m.Type != wire.MsgQuery {
		return r.RefuseBind(m, e)
	}
	if !r.RefuseQuery(m, e) {
		return e
	}
	return nil
}

// RefuseQuery replaces a Query by a message that fails at the server, and the client gets e in place of the server's error (see
// refuseMessage). A Sync follows that message, so that the client gets its ReadyForQuery. It reports false if the Query cannot be replaced.
func (r *ChunkForwarder) RefuseQuery(m request.Message, e *pgerr.Error) bool {
	if !m.IsComplete() || !r.CanReplaceQuery() {
		return false
	}
	r.refuseMessage(m, e)
	r.EditedOutput = wire.AppendSync(r.EditedOutput)
	r.Server.NoteSent(wire.MsgSync)
	return true
}

// rewriteDeallocate rewrites "DEALLOCATE name", which some drivers send to drop a statement that they have prepared with a Parse. The
// server knows that statement under another name, and other clients may be using it.
func (r *ChunkForwarder) rewriteDeallocate(m request.Message, name string) {
	names, server := r.Session.PreparedNames, r.Server
	if names == nil || names.Len() == 0 {
		return
	}
	if !r.CanReplaceQuery() || r.nameIsUncertain() {
		return
	}
	if server.HasPending(wire.MsgQuery) { // an earlier Query may make the transaction fail
		r.WaitForAnswers()
		return
	}
	if !names.Has([]byte(name)) || server.TxStatus() == wire.TxFailed {
		return // The server itself returns the right error.
	}
	r.BeginEdit()
	r.EditedOutput = names.Deallocate(r.EditedOutput, r.Backend.Statements(), []byte(name))
	server.NoteSent(wire.MsgSync)
	r.OmitBytes(m.Len())
	r.MessageIsRecorded = true
}

// noteQuery records what a Query that the server will run may do to the session and to its prepared statements.
func (r *ChunkForwarder) noteQuery(m request.Message) {
	if r.UnroutedReadReason != 0 {
		r.activator.OnStandbyNotConsidered(m, r.LastSQL.Facts)
	}
	r.Backend.Statements().NotePossibleRollback()
	if r.LastSQL.Facts.MayAffectSession(sqltext.TooLong) {
		r.noteLongQuery(m)
	} else {
		r.noteSearchPathChanges(r.LastSQL.Facts, func() []byte { return m.Body }, noParameters)
		r.noteStatementEffects(r.LastSQL.Facts)
	}
	if r.LastSQL.Facts.MayAffectSession(sqltext.DeallocatesAll) {
		r.Session.EnsurePreparedNames(r.LoopState).MayClear() // the client's first Parse may follow at once
	}
	r.Session.DropUnnamedStatement()
}

// noteLongQuery records the first part of a Query that is too long to analyse. Its facts describe only the first statement, so the text is
// scanned for session changes instead.
func (r *ChunkForwarder) noteLongQuery(m request.Message) {
	facts := r.LastSQL.Facts
	facts.Session = sqltext.UnanalyzedFacts().Session
	r.noteStatementEffects(facts)
	r.Session.UninspectedChanges.BeginLongQuery()
	r.Session.UninspectedChanges.ScanLongQueryFragment(m.Body)
	r.isInLongQuery = !m.IsComplete()
}

// noteFunctionCall records the possible side effects of a FunctionCall message. A returned error ends the session.
func (r *ChunkForwarder) noteFunctionCall(m request.Message) *pgerr.Error {
	if r.Mode == shared.SessionMode {
		return r.noteFunctionCallInSessionMode(m)
	}
	r.lastUnnamedParse.hasNoSideEffects = false // The function may run DDL.
	known := r.CurrentCatalog()
	function, hasArrived := m.FunctionOID()
	r.SideEffects = known.sideEffectsOfUnreadText()
	if hasArrived {
		r.SideEffects = known.FastPathCallEffects(function)
	}
	r.addAssumedSideEffects(known, sqltext.Facts{})
	if e := r.whyBackendCannotRun(sqltext.Facts{}); e != nil {
		return e
	}
	var facts sqltext.Facts
	if !largeObjectFunctions[function] {
		facts.Session = sqltext.UnanalyzedFacts().Session
	}
	r.noteStatementEffects(facts)
	return nil
}

// largeObjectFunctions are the OIDs of lo_open, lo_close, loread and so on. Drivers call them with FunctionCall, and they leave no state in
// a session.
var largeObjectFunctions = map[uint32]bool{
	715: true, 764: true, 767: true, 952: true, 953: true, 954: true, 955: true, 956: true, 957: true, 958: true, 964: true, 1004: true,
	3170: true, 3171: true, 3172: true,
}
