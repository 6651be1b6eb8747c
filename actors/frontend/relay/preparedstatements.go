package relay

import (
	"bytes"

	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/client"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// In transaction and statement mode a server connection has the prepared statements of many clients, under names of Fencepost's own.
// This file makes every Parse, Bind, Describe and Close mean the client's own statement. It replaces the names, and puts a Parse in
// front of a message whose statement the connection lacks. Package prepared knows which statement is where.
//
// A function here that returns an error ends the session. To fail only the present request, it calls refuseMessage.

// editStatementMessage edits a Parse, Bind, Describe or Close, so that it uses the server's name for the client's prepared statement.
func (r *ChunkForwarder) editStatementMessage() *pgerr.Error {
	m := r.message
	if server := r.Server; server.SkipsUntilSync() || server.CopyingIn() {
		return nil // The server does not run the message either.
	}
	if !m.IsComplete() {
		if awaitsMore, e := client.NeedsMoreBytes(m); awaitsMore || e != nil {
			r.IsStopped = awaitsMore
			return e
		}
	}
	r.Session.EnsurePreparedNames(r.LoopState)
	if isAboutNewUnnamed := m.IsUnnamedParse() || r.lastUnnamedParse.body != nil && m.BindsUnnamedToUnnamedPortal(); !isAboutNewUnnamed {
		r.Backend.Statements().SetContext(&r.Stats.Statements, r.Backend.ParseSettingsKey())
		r.Backend.Statements().SetSearchPath(r.Session.SearchPathAndRole(r.Deps.TrackedParams))
	}
	switch m.Type {
	case wire.MsgParse:
		return r.editParse(m)
	case wire.MsgBind:
		return r.editBind(m)
	}
	object, wellFormed := m.AsDescribeOrClose()
	if !wellFormed || !object.IsStatement() {
		return nil // the server refuses a malformed message, and portals keep their names
	}
	if m.Type == wire.MsgClose {
		return r.editClose(m, object.Name)
	}
	return r.editDescribe(m, object.Name)
}

func (r *ChunkForwarder) editParse(m request.Message) *pgerr.Error {
	names := r.Session.PreparedNames
	lostTrack := r.Server.CannotMatchAnswers()
	parse, wellFormed := r.lastUnnamedParse.Parse, true
	if isRepeated := r.lastUnnamedParse.body != nil; !isRepeated {
		parse, wellFormed = m.AsAnalysedParse(&r.LastSQL)
	}
	isUnnamed := m.IsUnnamedParse()
	switch {
	case m.IsComplete() && !wellFormed:
		return nil // the server refuses it before it looks at the name
	case wellFormed && r.mustRefusePinning() && !lostTrack:
		if isUnnamed {
			names.NoteSimpleQuery() // a Parse that fails drops the unnamed statement
		}
		r.refuseMessage(m, pgerr.StatementPins())
		return nil
	case isUnnamed && lostTrack:
		return nil
	case !isUnnamed && r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	}
	if r.LastSQL.Facts.ExecutedName() != "" {
		r.Session.HasPreparedSQLExecute = true
		r.provideExecuteTarget(r.LastSQL.Facts)
		if r.IsStopped {
			return nil
		}
	}
	r.MessageIsRecorded = true
	switch {
	case m.IsTooLongToAnalyse():
		r.beginLongParse(m, parse)
	case isUnnamed:
		names.NoteUnnamedParse(r.Backend.Statements(), parse.Text, r.LastSQL.Facts)
		r.awaitBindIfNotCopied()
		r.lastUnnamedParse.body = m.Body
		r.lastUnnamedParse.Parse = parse
		r.lastUnnamedParse.batch = r.Server.BatchNumber()
	default:
		r.BeginEdit()
		r.EditedOutput = names.Parse(r.EditedOutput, r.Backend.Statements(), parse, r.parseEnvironment(), r.MaxPreparedStatements())
		r.OmitBytes(m.Len())
	}
	return nil
}

// parseEnvironment returns a key for the settings on which the meaning of a SQL text depends, such as search_path. Clients share a prepared
// statement only if their keys are equal.
func (r *ChunkForwarder) parseEnvironment() string {
	return r.Backend.ParseSettingsKey() + r.Session.SearchPathKey(r.Deps.TrackedParams)
}

func (r *ChunkForwarder) editBind(m request.Message) *pgerr.Error {
	bind, hasNames := m.AsBind()
	if !hasNames {
		return nil // the server refuses it
	}
	names := r.Session.PreparedNames
	r.lookUpBindSideEffects(bind.Statement)
	if r.Session.HasPreparedSQLExecute {
		facts := names.Facts(bind.Statement)
		r.provideExecuteTarget(facts)
		if r.IsStopped {
			return nil
		}
		r.addExecuteTargetEffects(facts.ExecutedName())
	}
	if r.listsPreparedStatements(names.Facts(bind.Statement)) {
		if e := r.showOwnStatements(names.Facts(bind.Statement)); e != nil || r.IsStopped {
			return e
		}
	}
	if names.HasDescriptions() {
		r.recallRowDescription(m, bind.Statement)
	}
	if r.SideEffects.Flags != 0 {
		if e := r.whyBackendCannotRun(names.Facts(bind.Statement)); e != nil {
			return r.RefuseBind(m, e)
		}
	}
	switch {
	case r.IsStopped:
		return nil
	case len(bind.Statement) == 0:
		return r.bindUnnamed(m, &bind)
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(bind.Statement):
		r.noteStatementEffects(sqltext.Facts{Session: &unknownCodeReport})
		return nil
	}
	serverName, isReady := r.ensureStatementPrepared(m, bind.Statement)
	if !isReady {
		return nil
	}
	if !r.MessageIsRecorded { // Otherwise the Bind is going to fail.
		if !r.Backend.Login().IsBehindPgpool { // It would forget the statement.
			r.EditedOutput = names.FollowSearchPath(r.EditedOutput, r.Backend.Statements(), bind.Statement)
		}
		r.noteBind(m, &bind, names.Runs)
	}
	if !r.IsStopped {
		var replaced int
		r.EditedOutput, replaced = bind.AppendWithStatementName(r.EditedOutput, m, serverName)
		r.OmitBytes(replaced)
	}
	return nil
}

// lookUpBindSideEffects sets r.SideEffects for the client's prepared statement of this name.
func (r *ChunkForwarder) lookUpBindSideEffects(name []byte) {
	names := r.Session.PreparedNames
	if len(name) == 0 && r.lastUnnamedParse.body != nil {
		r.LookUpSideEffects(r.lastUnnamedParse.Text, r.lastUnnamedParse.HasParameterTypes)
		r.lastUnnamedParse.hasNoSideEffects = r.SideEffects.Flags == 0 && r.LastSQL.Facts.IsSessionNeutral() && r.LastSQL.Facts.Has(sqltext.SingleDML)
		return
	}
	r.lastUnnamedParse.hasNoSideEffects = false // This statement may be DDL.
	known := r.CurrentCatalog()
	if effects, isKnown := names.SideEffects(known.Catalog, name); isKnown {
		r.SideEffects = effects
		r.addAssumedSideEffects(known, names.Facts(name))
	} else {
		r.SideEffects = sideEffectsOfLongStatement(known, effects)
		r.analyseInBackground(names.ReanalysisJob(known.Catalog, name))
	}
}

func (r *ChunkForwarder) bindUnnamed(m request.Message, bind *request.Bind) *pgerr.Error {
	if e := r.ensureUnnamedPrepared(); e != nil || r.IsStopped || r.MessageIsRecorded {
		return e
	}
	r.noteBindOfUnnamed()
	r.noteBind(m, bind, r.Session.PreparedNames.Facts(nil))
	return nil
}

// noteBind records what the statement of a Bind may do to the session. For a DEALLOCATE of one of the client's statements, it also edits
// the output. If the Bind must wait, it sets r.IsStopped instead.
func (r *ChunkForwarder) noteBind(m request.Message, bind *request.Bind, facts sqltext.Facts) {
	names, statements := r.Session.PreparedNames, r.Backend.Statements()
	report := facts.Session
	switch {
	case report == nil:
	case namesSettingsByParameter(report) && len(m.Body) < min(int(m.BodySize), sqltext.MaxAnalyzedBytes):
		r.IsStopped = true
	case len(report.SettingNameParams) > 0, len(report.SettingValueParams) > 0:
		report = report.WithBoundParams(bind.Parameter)
	case facts.DeallocatedName() != "" && !r.nameIsUncertain() && names.Has([]byte(facts.DeallocatedName())):
		r.BeginEdit()
		r.EditedOutput = names.Deallocating(r.EditedOutput, statements, facts.DeallocatedName())
	}
	if r.IsStopped {
		return
	}
	if r.UnroutedReadReason != 0 {
		r.activator.OnStandbyNotConsidered(m, facts)
	}
	if !facts.Has(sqltext.SingleDML) {
		statements.NotePossibleRollback()
	}
	if report.MayHaveEffect(sqltext.DeallocatesAll) {
		names.MayClearLater()
	}
	if report != nil && report.LocalSetAffectsParsing(bind.Parameter) {
		statements.NoteParseContextChange()
		r.FormatPlans.hasSetFormatSetting = true
		r.MayPlanDifferently = true
	}
	if report != nil && facts.Session.SetsTempBuffers(bind.Parameter) {
		r.tempBuffers.isResized = true
	}
	if report != nil {
		r.followBoundSettingsRead(report.SettingsRead, bind)
		r.noteBoundSettingsCreated(report.SettingsCreated, bind)
	}
	facts.Session = report
	r.noteSearchPathChanges(facts, func() []byte { return names.Text(bind.Statement) }, bind.Parameter)
	r.noteStatementEffects(facts)
}

// namesSettingsByParameter reports whether a statement has a call such as set_config($1, …), so that only its Bind shows what it sets.
func namesSettingsByParameter(report *sqltext.SessionReport) bool {
	return len(report.SettingNameParams) > 0 || len(report.LocalSettingParams) > 0
}

func (r *ChunkForwarder) editDescribe(m request.Message, name []byte) *pgerr.Error {
	if r.Session.HasPreparedSQLExecute {
		r.provideExecuteTarget(r.Session.PreparedNames.Facts(name))
	}
	switch {
	case r.IsStopped:
		return nil
	case len(name) == 0:
		if e := r.ensureUnnamedPrepared(); e != nil || r.IsStopped || r.MessageIsRecorded {
			return e
		}
		if !r.Server.CannotMatchAnswers() {
			r.rememberRowDescription(name)
			r.MessageIsRecorded = r.Session.PreparedNames.NoteUnnamedDescribe(r.Backend.Statements())
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		return nil
	}
	if serverName, isReady := r.ensureStatementPrepared(m, name); isReady {
		r.rememberRowDescription(name)
		r.EditedOutput = prepared.AppendDescribe(r.EditedOutput, serverName)
		r.OmitBytes(m.Len())
	}
	return nil
}

func (r *ChunkForwarder) editClose(m request.Message, name []byte) *pgerr.Error {
	names := r.Session.PreparedNames
	switch {
	case len(name) == 0:
		r.lastUnnamedParse = unnamedParse{}
		if !r.Server.CannotMatchAnswers() {
			names.NoteUnnamedClose(r.Backend.Statements())
			r.MessageIsRecorded = true
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		r.NoteSessionEffects(&sqltext.SessionReport{Effects: sqltext.MayUnpinSession}, &catalog.SideEffects{})
		return nil
	}
	r.BeginEdit()
	r.EditedOutput = names.Close(r.EditedOutput, r.Backend.Statements(), name)
	r.OmitBytes(m.Len())
	r.MessageIsRecorded = true
	return nil
}

// mayBeSQLStatement reports whether the client may have created a statement of this name with SQL's PREPARE. The server then knows the
// statement under the client's own name.
func (r *ChunkForwarder) mayBeSQLStatement(name []byte) bool {
	session := r.Session
	mayHavePrepared := session.Pins&state.PinSQLPrepared != 0 || session.UninspectedChanges.MayHaveEffect(sqltext.PinsSession)
	return mayHavePrepared && !session.PreparedNames.Has(name) && !bytes.HasPrefix(name, []byte(prepared.Prefix))
}

// ensureStatementPrepared is called for a Bind or Describe of a named statement. It begins an edit, and puts a Parse in front of the
// message if the server lacks the statement. If isReady is true, the caller must rewrite the message with serverName. Otherwise the message
// waits, or has been refused, or goes on unchanged because the client has no such statement and the server is to report that.
func (r *ChunkForwarder) ensureStatementPrepared(m request.Message, name []byte) (serverName string, isReady bool) {
	names, limit := r.Session.PreparedNames, r.MaxPreparedStatements()
	if statementsEndWithTransaction := limit == 0; statementsEndWithTransaction && m.IsComplete() && !names.Has(name) {
		r.Stats.UnownedStatements++
		r.refuseMessage(m, pgerr.StatementNotKept(string(name)))
		return "", false
	}
	r.BeginEdit()
	var verdict prepared.Verdict
	r.EditedOutput, serverName, verdict = names.Need(r.EditedOutput, r.Backend.Statements(), name, limit)
	r.applyPreparedVerdict(verdict)
	return serverName, verdict == prepared.Ready || verdict == prepared.Changed
}

// ensureUnnamedPrepared is called before a Bind or Describe of the unnamed statement. It puts a Parse of the client's unnamed statement in
// front of the message if the server lacks that statement. While that is uncertain, it makes the message wait.
func (r *ChunkForwarder) ensureUnnamedPrepared() *pgerr.Error {
	names, statements := r.Session.PreparedNames, r.Backend.Statements()
	switch {
	case r.Server.CannotMatchAnswers():
		if !names.BackendUnnamedIsClients() {
			return pgerr.StatementsUncertain()
		}
	case names.HasEarlierBatchUnnamedChange(statements):
		r.WaitForAnswers()
	case !names.BackendHasUnnamed():
		r.BeginEdit()
		var verdict prepared.Verdict
		r.EditedOutput, verdict = names.EnsureUnnamedOnBackend(r.EditedOutput, statements)
		r.applyPreparedVerdict(verdict)
	}
	return nil
}

// applyPreparedVerdict acts on the result of looking up the prepared statement that the present message names. It counts a statement that
// the client does not have, makes the message wait, or notes that the message is already recorded as sent.
func (r *ChunkForwarder) applyPreparedVerdict(verdict prepared.Verdict) {
	switch verdict {
	case prepared.Unowned:
		r.Stats.UnownedStatements++
	case prepared.Wait:
		r.WaitForAnswers()
	case prepared.Changed:
		r.MessageIsRecorded = true
	}
}

// nameIsUncertain reports whether it is unknown which statements the client's names refer to. Usually an earlier Parse or Close is still
// unanswered, and nameIsUncertain then makes the present message wait. Otherwise answers can no longer be matched with messages (see
// errorIfTrackIsLost).
func (r *ChunkForwarder) nameIsUncertain() bool {
	if r.Server.CannotMatchAnswers() {
		return true
	}
	if r.Session.PreparedNames.Unsure(r.Backend.Statements()) {
		r.FlushAndWait()
		return true
	}
	return false
}

// errorIfTrackIsLost returns an error if the server's answers can no longer be matched with the messages sent, so that waiting would not
// help.
func (r *ChunkForwarder) errorIfTrackIsLost() *pgerr.Error {
	if r.Server.CannotMatchAnswers() {
		return pgerr.StatementsUncertain()
	}
	return nil
}

// refuseMessage replaces the present message, which must be complete, by a message that fails at the server. The client gets e in place of
// the server's error. The client's transaction therefore fails, and the rest of its batch is skipped, just as if the server had raised e.
func (r *ChunkForwarder) refuseMessage(m request.Message, e *pgerr.Error) {
	r.BeginEdit()
	r.EditedOutput = r.Session.EnsurePreparedNames(r.LoopState).Refuse(r.EditedOutput, r.Backend.Statements(), e)
	r.OmitBytes(m.Len())
	r.MessageIsRecorded = true
}

// RefuseBind fails a Bind with e through refuseMessage, and returns nil. If that is not possible, it returns e, which then ends the
// session.
func (r *ChunkForwarder) RefuseBind(m request.Message, e *pgerr.Error) *pgerr.Error {
	if !m.IsComplete() || r.Server.CannotMatchAnswers() {
		return e
	}
	r.refuseMessage(m, e)
	return nil
}
