package relay

import (
	"bytes"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// This file has the steps that a ChunkForwarder takes for each message: check, edit and record.

// processMessage checks, edits and records the message that begins at ChunkOffset.
func (r *ChunkForwarder) processMessage() *pgerr.Error {
	var hasHeader bool
	r.message, hasHeader = request.FirstMessage(r.RestOfChunk())
	if !hasHeader { // Wait for the whole header, because the message may be one that no server must get.
		r.IsStopped = true
		return nil
	}
	r.MessageIsRecorded = false
	m := &r.message
	if r.mustCheckEveryMessage() || m.HasSQL() || m.Type == 0 || !m.HasValidSize() {
		if e := r.checkMessage(); e != nil || r.IsStopped {
			return e
		}
	}
	if !m.IsComplete() && r.Route.IdleTransaction > 0 {
		r.flushBeforePartialMessage()
	}
	if m.DescribesPortal() {
		r.Session.DescribesPortals = true
	} else if needsEdit[m.Type] && !r.MessageIsRecorded {
		if e := r.editMessage(); e != nil || r.IsStopped {
			return e
		}
	}
	return r.recordMessage()
}

// flushBeforePartialMessage sends a Flush in front of a message that has not arrived completely, so that the server answers the statements
// before it. If the client stalls inside that message, no Flush can be added any more, and idle_transaction_timeout could not tell a
// waiting server from a busy one.
func (r *ChunkForwarder) flushBeforePartialMessage() {
	if r.message.NeedsSync() && r.Server.NeedsSync() && r.Server.PendingMayRunCode() {
		r.BeginEdit()
		r.EditedOutput = wire.AppendFlush(r.EditedOutput)
	}
}

// mustCheckEveryMessage reports whether a feature or a setting may object to a message that has no SQL.
func (l *Lease) mustCheckEveryMessage() bool {
	return len(l.Features) > 0 || l.mayHaveResetInFunction || l.Route.MaxPacketSize > 0
}

// checkMessage applies the rules that may refuse a message, replace it or make it wait.
func (r *ChunkForwarder) checkMessage() *pgerr.Error {
	m := &r.message
	if r.Route.MaxPacketSize > 0 || m.Type == 0 || !m.HasValidSize() {
		if e := r.checkHeader(); e != nil {
			return e
		}
	}
	if r.mayHaveResetInFunction && r.awaitsResetInFunction() && m.MayBeginStatement() {
		r.WaitForAnswers()
		return nil
	}
	if m.HasSQL() {
		if e := r.checkText(); e != nil {
			return e
		}
	}
	for i := 0; i < len(r.Features) && !r.IsStopped && !r.MessageIsRecorded; i++ {
		if e := r.Features[i].CheckMessage(r, *m); e != nil {
			return e
		}
	}
	return nil
}

// checkHeader returns the error for a message whose type or size the settings or PostgreSQL do not accept.
func (r *ChunkForwarder) checkHeader() *pgerr.Error {
	if r.Route.MaxPacketSize > 0 && r.message.Len() > r.Route.MaxPacketSize {
		return pgerr.PacketTooLarge()
	}
	if r.message.Type != 0 && r.message.HasValidSize() {
		return nil
	}
	_, _, e := client.ScanDiscardedMessage(new(wire.Scanner), r.RestOfChunk())
	return e
}

// checkText analyses the SQL of a Query or Parse, unless that has been done. It refuses a Query if simple queries are disabled, and handles
// a text that sets or shows one of Fencepost's own options. It also activates the features for a text that may signal a server process or
// reset a startup setting.
func (r *ChunkForwarder) checkText() *pgerr.Error {
	m := &r.message
	isRepeated := r.lastUnnamedParse.body != nil && m.Type == wire.MsgParse && m.IsComplete() && bytes.Equal(m.Body, r.lastUnnamedParse.body)
	if r.lastSQLOffset != r.ChunkOffset && !isRepeated {
		r.LastSQL = r.Reader.AnalyseSQL(*m)
		r.lastUnnamedParse = unnamedParse{}
	}
	r.lastSQLOffset = r.ChunkOffset
	switch facts := &r.LastSQL.Facts; {
	case m.Type == wire.MsgQuery && r.Route.DisableSimpleQuery:
		return pgerr.SimpleQueryDisabled()
	case facts.Has(sqltext.SetsTargetOption):
		return targetChangeError()
	case facts.Has(sqltext.UsesReadsOption):
		r.rewriteReadsSetting(*m)
	}
	if facts := &r.LastSQL.Facts; facts.Session != nil && (MaySignalServerProcess(*facts) || r.CallsSignallingFunction(*facts, m.SQLText())) {
		r.activator.OnLocalResponderNeeded()
	}
	mayReset := r.LastSQL.Facts.Has(sqltext.RestoresLoginSettings) || !m.IsComplete()
	if mayReset && r.Session.StartupSettings != client.NoSettings {
		r.activator.OnPossibleSettingReset()
	}
	return nil
}

func targetChangeError() *pgerr.Error {
	return pgerr.FeatureNotSupported("the target of a session cannot be changed").
		WithHint("Connect with options='-c " + sqltext.TargetOption + "=standby', or use SET " + sqltext.ReadsOption + ".")
}

// needsEdit is true for the message types that editMessage handles.
var needsEdit = [256]bool{
	wire.MsgQuery: true, wire.MsgParse: true, wire.MsgBind: true, wire.MsgDescribe: true, wire.MsgClose: true, wire.MsgTerminate: true,
}

func (r *ChunkForwarder) editMessage() *pgerr.Error {
	switch m := &r.message; {
	case m.Type == wire.MsgTerminate: // This ends the client's connection to Fencepost, not the server connection.
		r.SawTerminate = true
		r.IsStopped = true
	case r.Mode == shared.SessionMode:
		if e := r.refuseResetInSessionMode(*m); e != nil || r.IsStopped || r.MessageIsRecorded {
			return e
		}
		// Nothing else is edited in session mode. In the other modes, editQuery and editStatementMessage record the same changes.
		r.noteInSessionMode(m)
	case m.Type == wire.MsgQuery:
		return r.editQuery(*m)
	default:
		return r.editStatementMessage()
	}
	return nil
}

func (r *ChunkForwarder) noteInSessionMode(m *request.Message) {
	facts := &r.LastSQL.Facts
	if m.HasSQL() {
		r.noteRoleOrDatabaseDDL(*facts)
		r.noteTextInSessionMode(*facts)
		r.noteTimeoutInSessionMode(facts.Session)
		if facts.Has(sqltext.SystemMentions) {
			r.noteProcessIDs(catalog.FlagsOfMentions(facts.Traits), m.Type == wire.MsgParse && !m.IsUnnamedParse())
		}
		r.noteCodeInSessionMode(m)
	}
	r.noteBoundSettingsInSessionMode(m)
	if m.Type == wire.MsgQuery {
		r.noteMultiCommitStatement(*facts, catalog.CatalogUntrusted)
	}
	switch s := r.sessionStatements; {
	case s == nil && !needsSessionStatements(m, facts):
	case m.Type != wire.MsgBind:
		r.SessionModeStatements().NoteSent(*m, *facts)
	case s.hasMultiCommit:
		r.noteMultiCommitBind(m)
	default:
		s.confirmAnsweredChanges()
	}
}

// recordMessage records a message that goes to the server. It advances to the end of the message, or to the end of the chunk if the message
// is incomplete.
func (r *ChunkForwarder) recordMessage() *pgerr.Error {
	m := &r.message
	if r.Backend.IsHostUnelected() {
		r.notePossibleWrite(*m)
	}
	switch m.Type {
	case wire.MsgQuery:
		if r.Mode != shared.SessionMode && !r.MessageIsRecorded && !r.Server.SkipsUntilSync() {
			r.noteQuery(*m)
		}
	case wire.MsgFunctionCall:
		if e := r.noteFunctionCall(*m); e != nil {
			return e
		}
	case wire.MsgParse:
		r.Stats.Parses++
	case wire.MsgBind:
		r.Stats.Binds++
	}
	for _, feature := range r.Features {
		feature.BeforeSend(r, *m)
	}
	r.ending.noteMessage(m, r.Server.NeedsSync())
	if r.CommitTracker.ResultMayStillChange() && r.longParse == nil { // A long Parse is recorded at its end, when its text is known.
		r.CommitTracker.NoteSent(*m, r.LastSQL.Facts.TxnEffect)
	}
	if !r.MessageIsRecorded && !r.Server.NoteSent(m.Type) {
		return client.UnexpectedMessageError(m.Type)
	}
	if !m.IsComplete() || r.longParse != nil {
		return r.processFragment()
	}
	r.ChunkOffset += m.Len()
	if conversation.MessageRunsCode[m.Type] {
		r.RequestMayHaveRun = true
	}
	if m.Type != wire.MsgDescribe && !r.Replay.IsRepeatingTransaction { // The answers to a repeated request are not counted again.
		r.StatsTracker.RecordSentMessage(m, r.knownStatements(), r.LastSQL.QueryStatsShapeSlot())
	}
	return nil
}
