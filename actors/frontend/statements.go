package frontend

import (
	"bytes"

	"fencepost/actors/backend/prepared"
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
func (r *relayPass) editStatementMessage(m request.Message) *pgerr.Error {
	if tracker := r.backend.Conversation(); tracker.Skipping() || tracker.CopyingIn() {
		return nil // the server does not carry it out either
	}
	if !m.IsWhole() {
		if awaitsMore, e := awaitsMoreBytes(m); awaitsMore || e != nil {
			r.waits = awaitsMore
			return e
		}
	}
	r.session.statements(r.place)
	r.backend.Statements().SetContext(&r.stats.Statements, r.backend.Reading())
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

func (r *relayPass) editParse(m request.Message) *pgerr.Error {
	names := r.session.names
	lostTrack := r.backend.Conversation().HasLostTrack()
	parse, wellFormed := m.Parse()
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
	r.isTracked = true
	switch {
	case m.IsLong():
		r.beginLongParse(m, parse)
	case isUnnamed:
		names.ParseUnnamed(r.backend.Statements(), parse.Text, r.text.Facts)
		r.awaitBindIfNotCopied()
		if r.route.PrepareUnnamed {
			r.logIfReuseIsOff()
		}
	default:
		r.beginEdit()
		r.out = names.Parse(r.out, r.backend.Statements(), parse, r.parseEnvironment(), r.sessions.statementLimit())
		r.leaveOut(m.Len())
	}
	return nil
}

// parseEnvironment has the settings on which the meaning of a text depends. Clients share a statement only if these are equal.
func (r *relayPass) parseEnvironment() string {
	return r.backend.Reading() + r.session.searchPath(r.deps.Names)
}

func (r *relayPass) editBind(m request.Message) *pgerr.Error {
	bind, hasNames := m.Bind()
	if !hasNames {
		return nil // the server refuses it
	}
	names := r.session.names
	known := r.knowledge()
	if reach, isKnown := names.Reach(known.Catalog, bind.Statement); isKnown {
		r.reach = r.possibleReach(known, reach, names.Facts(bind.Statement))
	} else {
		r.reach = r.reachOfLongStatement(known, reach, bind.Statement)
		r.analyse(names.AnalyseAgain(known.Catalog, bind.Statement))
	}
	switch {
	case r.mayReadForeignSequenceValue():
		return r.refuseBind(m, pgerr.NumbersNotKept())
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
	if !r.isTracked { // otherwise it is going to fail
		r.noteBind(m, &bind, names.Runs)
	}
	if !r.waits {
		var replaced int
		r.out, replaced = bind.AppendRenamed(r.out, m, serverName)
		r.leaveOut(replaced)
	}
	return nil
}

func (r *relayPass) bindUnnamed(m request.Message, bind *request.Bind) *pgerr.Error {
	if e := r.provideUnnamed(); e != nil || r.waits || r.isTracked {
		return e
	}
	r.noteBindOfUnnamed()
	r.noteBind(m, bind, r.session.names.Facts(nil))
	return nil
}

// noteBind notes what the statement of a Bind may do to the session, unless it finds that the Bind must wait.
func (r *relayPass) noteBind(m request.Message, bind *request.Bind, facts sqltext.Facts) {
	names, statements := r.session.names, r.backend.Statements()
	report := facts.Session
	switch {
	case report == nil:
	case namesSettingsByParameter(report) && len(m.Body) < min(int(m.Size), sqltext.MaxRead):
		r.waits = true
	case len(report.Parameters) > 0:
		report = report.Bound(bind.Parameter)
	case report.Drops != "" && !r.nameIsUncertain() && names.Has([]byte(report.Drops)):
		r.beginEdit()
		r.out = names.Deallocating(r.out, statements, report.Drops)
	}
	if r.waits {
		return
	}
	if !facts.Is(sqltext.Plain) {
		statements.NotePossibleRollback()
	}
	if report.May(sqltext.Clears) {
		names.MayClearLater()
	}
	if report != nil && report.SetsReading(bind.Parameter) {
		statements.NoteChangeOfMeaning()
		r.conversions.hasSetFormats = true
	}
	facts.Session = report
	r.noteStatement(facts)
}

// namesSettingsByParameter reports whether a statement has a call such as set_config($1, …), so that only its Bind shows what it sets.
func namesSettingsByParameter(report *sqltext.Report) bool {
	return len(report.Parameters) > 0 || len(report.Locals) > 0
}

func (r *relayPass) editDescribe(m request.Message, name []byte) *pgerr.Error {
	switch {
	case len(name) == 0:
		if e := r.provideUnnamed(); e != nil || r.waits || r.isTracked {
			return e
		}
		if !r.backend.Conversation().HasLostTrack() {
			r.isTracked = r.session.names.DescribeUnnamed(r.backend.Statements())
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		return nil
	}
	if serverName, isReady := r.provideStatement(m, name); isReady {
		r.out = prepared.AppendDescribe(r.out, serverName)
		r.leaveOut(m.Len())
	}
	return nil
}

func (r *relayPass) editClose(m request.Message, name []byte) *pgerr.Error {
	names := r.session.names
	switch {
	case len(name) == 0:
		if !r.backend.Conversation().HasLostTrack() {
			names.CloseUnnamed(r.backend.Statements())
			r.isTracked = true
		}
		return nil
	case r.nameIsUncertain():
		return r.errorIfTrackIsLost()
	case r.mayBeSQLStatement(name):
		r.noteEffects(&sqltext.Report{Does: sqltext.Frees}, catalog.Reach{})
		return nil
	}
	r.beginEdit()
	r.out = names.Close(r.out, r.backend.Statements(), name)
	r.leaveOut(m.Len())
	r.isTracked = true
	return nil
}

// mayBeSQLStatement reports whether the client may have made a statement of this name with SQL's PREPARE. The server then knows it
// under that very name.
func (r *relayPass) mayBeSQLStatement(name []byte) bool {
	session := r.session
	mayHavePrepared := session.pins&state.Statements != 0 || session.changes.May(sqltext.Leaves)
	return mayHavePrepared && !session.names.Has(name) && !bytes.HasPrefix(name, []byte(prepared.Prefix))
}

// provideStatement begins an edit, and puts what the server lacks in front of a Bind or Describe of a named statement. If it reports
// true, the caller must rewrite the message with serverName. Otherwise the message waits, has been refused, or goes on as it is
// because the client has no such statement and the server is to say so.
func (r *relayPass) provideStatement(m request.Message, name []byte) (serverName string, isReady bool) {
	names, limit := r.session.names, r.sessions.statementLimit()
	if statementsEndWithTransaction := limit == 0; statementsEndWithTransaction && m.IsWhole() && !names.Has(name) {
		r.stats.UnownedStatements++
		r.refuseMessage(m, pgerr.StatementNotKept(string(name)))
		return "", false
	}
	r.beginEdit()
	var verdict prepared.Verdict
	r.out, serverName, verdict = names.Need(r.out, r.backend.Statements(), name, limit)
	r.follow(verdict)
	return serverName, verdict == prepared.Ready || verdict == prepared.Changed
}

// provideUnnamed gives the server the client's unnamed statement before a Bind or Describe of it, if that was parsed elsewhere.
func (r *relayPass) provideUnnamed() *pgerr.Error {
	names, statements := r.session.names, r.backend.Statements()
	switch {
	case r.backend.Conversation().HasLostTrack():
		if !names.MayHoldUnnamed() {
			return pgerr.StatementsUncertain()
		}
	case names.UnnamedUnsure(statements):
		r.waitForAnswers()
	case !names.UnnamedHere():
		r.beginEdit()
		var verdict prepared.Verdict
		r.out, verdict = names.NeedUnnamed(r.out, statements)
		r.follow(verdict)
	}
	return nil
}

// follow does what a verdict of package prepared says about the present message.
func (r *relayPass) follow(verdict prepared.Verdict) {
	switch verdict {
	case prepared.Unowned:
		r.stats.UnownedStatements++
	case prepared.Wait:
		r.waitForAnswers()
	case prepared.Changed:
		r.isTracked = true
	}
}

// nameIsUncertain reports whether it is unknown what the client's names mean. As a rule an earlier Parse or Close is still unanswered,
// and then it makes the message wait. The other cause is that of errorIfTrackIsLost.
func (r *relayPass) nameIsUncertain() bool {
	if r.backend.Conversation().HasLostTrack() {
		return true
	}
	if r.session.names.Unsure(r.backend.Statements()) {
		r.flushAndWait()
		return true
	}
	return false
}

// errorIfTrackIsLost returns an error if the tracker can no longer match answers with messages, so that waiting would not help.
func (r *relayPass) errorIfTrackIsLost() *pgerr.Error {
	if r.backend.Conversation().HasLostTrack() {
		return pgerr.StatementsUncertain()
	}
	return nil
}

// refuseMessage replaces the present message, which must be whole, by one that fails at the server. The client gets e in place of the
// server's error. So its transaction fails, and the rest of its batch is skipped, just as if the server had raised e.
func (r *relayPass) refuseMessage(m request.Message, e *pgerr.Error) {
	r.beginEdit()
	r.out = r.session.statements(r.place).Refuse(r.out, r.backend.Statements(), e)
	r.leaveOut(m.Len())
	r.isTracked = true
}

// refuseBind is refuseMessage if that is possible. Otherwise it returns e, which then ends the session.
func (r *relayPass) refuseBind(m request.Message, e *pgerr.Error) *pgerr.Error {
	if !m.IsWhole() || r.backend.Conversation().HasLostTrack() {
		return e
	}
	r.refuseMessage(m, e)
	return nil
}
