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

// editStatementMessage deals with a message that can name a statement.
func (r *Pass) editStatementMessage() *pgerr.Error {
	m := r.message
	if server := r.Server; server.Skipping() || server.CopyingIn() {
		return nil // the server does not carry it out either
	}
	if !m.IsWhole() {
		if awaitsMore, e := client.AwaitsMoreBytes(m); awaitsMore || e != nil {
			r.Waits = awaitsMore
			return e
		}
	}
	r.Session.Statements(r.Place)
	if isAboutNewUnnamed := m.IsUnnamedParse() || r.unnamed.body != nil && m.BindsUnnamed(); !isAboutNewUnnamed {
		r.Backend.Statements().SetContext(&r.Stats.Statements, r.Backend.Reading())
	}
	switch m.Type {
	case wire.MsgParse:
		return r.editParse(m)
	case wire.MsgBind:
		return r.editBind(m)
	}
	object, wellFormed := m.Object()
	if !wellFormed || !object.IsStatement() {
		return nil // the server refuses a malformed message, and portals keep their names
	}
	if m.Type == wire.MsgClose {
		return r.editClose(m, object.Name)
	}
	return r.editDescribe(m, object.Name)
}

func (r *Pass) editParse(m request.Message) *pgerr.Error {
	names := r.Session.Names
	lostTrack := r.Server.HasLostTrack()
	parse, wellFormed := r.unnamed.Parse, true
	if isRepeated := r.unnamed.body != nil; !isRepeated {
		parse, wellFormed = m.ParseAfter(&r.Text)
	}
	isUnnamed := m.IsUnnamedParse()
	switch {
	case m.IsWhole() && !wellFormed:
		return nil // the server refuses it before it looks at the name
	case wellFormed && r.refusesAsPinning() && !lostTrack:
		if isUnnamed {
			names.Queried() // a Parse that fails drops the unnamed statement
		}
		r.refuseMessage(m, pgerr.StatementPins())
		return nil
	case isUnnamed && lostTrack:
		return nil
	case !isUnnamed && r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	}
	if r.Text.Facts.Executes() != "" {
		r.Session.PreparesExecute = true
		r.exposeForMessage(r.Text.Facts)
		if r.Waits {
			return nil
		}
	}
	r.IsTracked = true
	switch {
	case m.IsLong():
		r.beginLongParse(m, parse)
	case isUnnamed:
		names.ParseUnnamed(r.Backend.Statements(), parse.Text, r.Text.Facts)
		r.awaitBindIfNotCopied()
		r.unnamed.body, r.unnamed.Parse = m.Body, parse
		r.unnamed.batch = r.Server.Batch()
	default:
		r.BeginEdit()
		r.Out = names.Parse(r.Out, r.Backend.Statements(), parse, r.parseEnvironment(), r.StatementLimit())
		r.LeaveOut(m.Len())
	}
	return nil
}

// parseEnvironment has the settings on which the meaning of a text depends. Clients share a statement only if these are equal.
func (r *Pass) parseEnvironment() string {
	return r.Backend.Reading() + r.Session.SearchPath(r.Deps.Names)
}

func (r *Pass) editBind(m request.Message) *pgerr.Error {
	bind, hasNames := m.Bind()
	if !hasNames {
		return nil // the server refuses it
	}
	names := r.Session.Names
	r.judgeBind(bind.Statement)
	if r.Session.PreparesExecute {
		facts := names.Facts(bind.Statement)
		r.exposeForMessage(facts)
		if r.Waits {
			return nil
		}
		r.judgeExecuted(facts.Executes())
	}
	if names.HasDescriptions() {
		r.recallDescription(m, bind.Statement)
	}
	switch {
	case r.mayReadForeignSequenceValue():
		return r.RefuseBind(m, pgerr.NumbersNotKept())
	case len(bind.Statement) == 0:
		return r.bindUnnamed(m, &bind)
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(bind.Statement):
		r.noteStatement(sqltext.Facts{Session: &hiddenCode})
		return nil
	}
	serverName, isReady := r.provideStatement(m, bind.Statement)
	if !isReady {
		return nil
	}
	if !r.IsTracked { // otherwise it is going to fail
		r.noteBind(m, &bind, names.Runs)
	}
	if !r.Waits {
		var replaced int
		r.Out, replaced = bind.AppendRenamed(r.Out, m, serverName)
		r.LeaveOut(replaced)
	}
	return nil
}

// judgeBind sets r.Reach for the client's statement of this name.
func (r *Pass) judgeBind(name []byte) {
	names := r.Session.Names
	if len(name) == 0 && r.unnamed.body != nil {
		r.JudgeText(r.unnamed.Text, r.unnamed.HasTypes)
		r.unnamed.isHarmless = r.Reach.Does == 0 && r.Text.Facts.Session == nil && r.Text.Facts.Is(sqltext.Plain)
		return
	}
	r.unnamed.isHarmless = false // This statement may be DDL.
	known := r.Knowledge()
	if reach, isKnown := names.Reach(known.Catalog, name); isKnown {
		r.Reach = reach
		r.widenReach(known, names.Facts(name))
	} else {
		r.Reach = r.reachOfLongStatement(known, reach, name)
		r.analyse(names.AnalyseAgain(known.Catalog, name))
	}
}

func (r *Pass) bindUnnamed(m request.Message, bind *request.Bind) *pgerr.Error {
	if e := r.provideUnnamed(); e != nil || r.Waits || r.IsTracked {
		return e
	}
	r.noteBindOfUnnamed()
	r.noteBind(m, bind, r.Session.Names.Facts(nil))
	return nil
}

// noteBind notes what the statement of a Bind may do to the session, unless it finds that the Bind must wait.
func (r *Pass) noteBind(m request.Message, bind *request.Bind, facts sqltext.Facts) {
	names, statements := r.Session.Names, r.Backend.Statements()
	report := facts.Session
	switch {
	case report == nil:
	case namesSettingsByParameter(report) && len(m.Body) < min(int(m.Size), sqltext.MaxRead):
		r.Waits = true
	case len(report.Parameters) > 0:
		report = report.Bound(bind.Parameter)
	case facts.Deallocates() != "" && !r.nameIsUncertain() && names.Has([]byte(facts.Deallocates())):
		r.BeginEdit()
		r.Out = names.Deallocating(r.Out, statements, facts.Deallocates())
	}
	if r.Waits {
		return
	}
	if r.WhyUnplanned != 0 {
		r.recruiter.SendsUnplanned(m, facts)
	}
	if !facts.Is(sqltext.Plain) {
		statements.NotePossibleRollback()
	}
	if report.May(sqltext.Clears) {
		names.MayClearLater()
	}
	if report != nil && report.SetsReading(bind.Parameter) {
		statements.NoteChangeOfMeaning()
		r.Conversions.hasSetFormats = true
	}
	if report != nil && facts.Session.SetsTempBuffers(bind.Parameter) {
		r.tempBuffers.isResized = true
	}
	facts.Session = report
	r.noteStatement(facts)
}

// namesSettingsByParameter reports whether a statement has a call such as set_config($1, …), so that only its Bind shows what it sets.
func namesSettingsByParameter(report *sqltext.Report) bool {
	return len(report.Parameters) > 0 || len(report.Locals) > 0
}

func (r *Pass) editDescribe(m request.Message, name []byte) *pgerr.Error {
	if r.Session.PreparesExecute {
		r.exposeForMessage(r.Session.Names.Facts(name))
	}
	switch {
	case r.Waits:
		return nil
	case len(name) == 0:
		if e := r.provideUnnamed(); e != nil || r.Waits || r.IsTracked {
			return e
		}
		if !r.Server.HasLostTrack() {
			r.rememberDescription(name)
			r.IsTracked = r.Session.Names.DescribeUnnamed(r.Backend.Statements())
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		return nil
	}
	if serverName, isReady := r.provideStatement(m, name); isReady {
		r.rememberDescription(name)
		r.Out = prepared.AppendDescribe(r.Out, serverName)
		r.LeaveOut(m.Len())
	}
	return nil
}

func (r *Pass) editClose(m request.Message, name []byte) *pgerr.Error {
	names := r.Session.Names
	switch {
	case len(name) == 0:
		r.unnamed = unnamedParse{}
		if !r.Server.HasLostTrack() {
			names.CloseUnnamed(r.Backend.Statements())
			r.IsTracked = true
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		r.NoteEffects(&sqltext.Report{Does: sqltext.Frees}, &catalog.Reach{})
		return nil
	}
	r.BeginEdit()
	r.Out = names.Close(r.Out, r.Backend.Statements(), name)
	r.LeaveOut(m.Len())
	r.IsTracked = true
	return nil
}

// mayBeSQLStatement reports whether the client may have made a statement of this name with SQL's PREPARE. The server then knows it
// under that very name.
func (r *Pass) mayBeSQLStatement(name []byte) bool {
	session := r.Session
	mayHavePrepared := session.Pins&state.Statements != 0 || session.Changes.May(sqltext.Leaves)
	return mayHavePrepared && !session.Names.Has(name) && !bytes.HasPrefix(name, []byte(prepared.Prefix))
}

// provideStatement begins an edit, and puts what the server lacks in front of a Bind or Describe of a named statement. If it reports
// true, the caller must rewrite the message with serverName. Otherwise the message waits, has been refused, or goes on as it is
// because the client has no such statement and the server is to say so.
func (r *Pass) provideStatement(m request.Message, name []byte) (serverName string, isReady bool) {
	names, limit := r.Session.Names, r.StatementLimit()
	if statementsEndWithTransaction := limit == 0; statementsEndWithTransaction && m.IsWhole() && !names.Has(name) {
		r.Stats.UnownedStatements++
		r.refuseMessage(m, pgerr.StatementNotKept(string(name)))
		return "", false
	}
	r.BeginEdit()
	var verdict prepared.Verdict
	r.Out, serverName, verdict = names.Need(r.Out, r.Backend.Statements(), name, limit)
	r.follow(verdict)
	return serverName, verdict == prepared.Ready || verdict == prepared.Changed
}

// provideUnnamed gives the server the client's unnamed statement before a Bind or Describe of it, if that was parsed elsewhere.
func (r *Pass) provideUnnamed() *pgerr.Error {
	names, statements := r.Session.Names, r.Backend.Statements()
	switch {
	case r.Server.HasLostTrack():
		if !names.MayHoldUnnamed() {
			return pgerr.StatementsUncertain()
		}
	case names.UnnamedUnsure(statements):
		r.WaitForAnswers()
	case !names.UnnamedHere():
		r.BeginEdit()
		var verdict prepared.Verdict
		r.Out, verdict = names.NeedUnnamed(r.Out, statements)
		r.follow(verdict)
	}
	return nil
}

// follow does what a verdict of package prepared says about the present message.
func (r *Pass) follow(verdict prepared.Verdict) {
	switch verdict {
	case prepared.Unowned:
		r.Stats.UnownedStatements++
	case prepared.Wait:
		r.WaitForAnswers()
	case prepared.Changed:
		r.IsTracked = true
	}
}

// nameIsUncertain reports whether it is unknown what the client's names mean. As a rule an earlier Parse or Close is still unanswered,
// and then it makes the message wait. The other cause is that of errorIfTrackIsLost.
func (r *Pass) nameIsUncertain() bool {
	if r.Server.HasLostTrack() {
		return true
	}
	if r.Session.Names.Unsure(r.Backend.Statements()) {
		r.FlushAndWait()
		return true
	}
	return false
}

// errorIfTrackIsLost returns an error if the server can no longer match answers with messages, so that waiting would not help.
func (r *Pass) errorIfTrackIsLost() *pgerr.Error {
	if r.Server.HasLostTrack() {
		return pgerr.StatementsUncertain()
	}
	return nil
}

// refuseMessage replaces the present message, which must be whole, by one that fails at the server. The client gets e in place of the
// server's error. So its transaction fails, and the rest of its batch is skipped, just as if the server had raised e.
func (r *Pass) refuseMessage(m request.Message, e *pgerr.Error) {
	r.BeginEdit()
	r.Out = r.Session.Statements(r.Place).Refuse(r.Out, r.Backend.Statements(), e)
	r.LeaveOut(m.Len())
	r.IsTracked = true
}

// RefuseBind is refuseMessage if that is possible. Otherwise it returns e, which then ends the session.
func (r *Pass) RefuseBind(m request.Message, e *pgerr.Error) *pgerr.Error {
	if !m.IsWhole() || r.Server.HasLostTrack() {
		return e
	}
	r.refuseMessage(m, e)
	return nil
}
