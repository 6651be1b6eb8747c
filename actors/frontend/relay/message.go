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

// This file has the way of one message through a pass.

// takeMessage deals with the message that begins at the present position.
func (r *Pass) takeMessage() *pgerr.Error {
	var hasHeader bool
	r.message, hasHeader = request.First(r.Rest())
	if !hasHeader { // it may turn out to be something that no server must get
		r.Waits = true
		return nil
	}
	r.IsTracked = false
	m := &r.message
	if r.mustSeeEachMessage() || m.HasText() || m.Type == 0 || !m.HasValidSize() {
		if e := r.check(); e != nil || r.Waits {
			return e
		}
	}
	if !m.IsWhole() && r.Route.IdleTransaction > 0 {
		r.flushBeforePieces()
	}
	if m.DescribesPortal() {
		r.Session.DescribesPortals = true
	} else if needsEdit[m.Type] && !r.IsTracked {
		if e := r.edit(); e != nil || r.Waits {
			return e
		}
	}
	return r.note()
}

// flushBeforePieces has the server answer the statements in front of a message that has not arrived whole. If the client stops inside
// that message, no Flush can be added any more, and idle_transaction_timeout could not tell a waiting server from a busy one.
func (r *Pass) flushBeforePieces() {
	if r.message.NeedsSync() && r.Server.NeedsSync() && r.Server.MayRunCode() {
		r.BeginEdit()
		r.Out = wire.AppendFlush(r.Out)
	}
}

// mustSeeEachMessage reports whether a feature or a setting may object to a message that has no SQL.
func (l *Lease) mustSeeEachMessage() bool {
	return len(l.Features) > 0 || l.mayHaveHiddenReset || l.Route.MaxPacket > 0
}

// check applies the rules that may refuse a message, replace it or make it wait.
func (r *Pass) check() *pgerr.Error {
	m := &r.message
	if r.Route.MaxPacket > 0 || m.Type == 0 || !m.HasValidSize() {
		if e := r.checkHeader(); e != nil {
			return e
		}
	}
	if r.mayHaveHiddenReset && r.awaitsHiddenReset() && m.MayBeginStatement() {
		r.WaitForAnswers()
		return nil
	}
	if m.HasText() {
		if e := r.checkText(); e != nil {
			return e
		}
	}
	for i := 0; i < len(r.Features) && !r.Waits && !r.IsTracked; i++ {
		if e := r.Features[i].Check(r, *m); e != nil {
			return e
		}
	}
	return nil
}

// checkHeader returns the error for a message whose type or size the settings or PostgreSQL do not accept.
func (r *Pass) checkHeader() *pgerr.Error {
	if r.Route.MaxPacket > 0 && r.message.Len() > r.Route.MaxPacket {
		return pgerr.PacketTooLarge()
	}
	if r.message.Type != 0 && r.message.HasValidSize() {
		return nil
	}
	_, _, e := client.ScanDropped(new(wire.Scanner), r.Rest())
	return e
}

// checkText reads a Query or Parse, unless that has been done. It deals with the settings that a server does not know as the client does.
func (r *Pass) checkText() *pgerr.Error {
	m := &r.message
	isRepeated := r.unnamed.body != nil && m.Type == wire.MsgParse && m.IsWhole() && bytes.Equal(m.Body, r.unnamed.body)
	if r.textPosition != r.Position && !isRepeated {
		r.Text = r.Reader.ReadText(*m)
		r.unnamed = unnamedParse{}
	}
	r.textPosition = r.Position
	switch facts := &r.Text.Facts; {
	case m.Type == wire.MsgQuery && r.Route.NoSimple:
		return pgerr.SimpleQueryDisabled()
	case facts.Is(sqltext.SetsTarget):
		return targetIsFixed()
	case facts.Is(sqltext.NamesReads):
		r.replaceReadsOption(*m)
	}
	if NeedsResponder(r.Text.Facts) {
		r.recruiter.MayRespond()
	}
	mayReset := r.Text.Facts.Is(sqltext.Restores) || !m.IsWhole()
	if mayReset && r.Session.StartupSettings != client.NoSettings {
		r.recruiter.MayReset()
	}
	return nil
}

func targetIsFixed() *pgerr.Error {
	return pgerr.FeatureNotSupported("the target of a session cannot be changed").
		WithHint("Connect with options='-c " + sqltext.TargetOption + "=standby', or use SET " + sqltext.ReadsOption + ".")
}

// needsEdit is set for the types of messages that edit deals with.
var needsEdit = [256]bool{
	wire.MsgQuery: true, wire.MsgParse: true, wire.MsgBind: true, wire.MsgDescribe: true, wire.MsgClose: true, wire.MsgTerminate: true,
}

func (r *Pass) edit() *pgerr.Error {
	switch m := &r.message; {
	case m.Type == wire.MsgTerminate: // that is the client's goodbye to Fencepost, not to the server
		r.SaidTerminate = true
		r.Waits = true
	case r.Mode == shared.Session: // nothing is edited; in the other modes the two edit functions announce these changes
		r.noteInSessionMode(m)
	case m.Type == wire.MsgQuery:
		return r.editQuery(*m)
	default:
		return r.editStatementMessage()
	}
	return nil
}

func (r *Pass) noteInSessionMode(m *request.Message) {
	facts := &r.Text.Facts
	if m.HasText() {
		r.announceLoginChanges(*facts)
		r.noteTextInSessionMode(*facts)
	}
	if m.Type == wire.MsgQuery {
		r.noteStepwiseRun(*facts, catalog.Unjudged)
	}
	switch s := r.sessionStatements; {
	case s == nil && !needsSessionStatements(m, facts):
	case m.Type != wire.MsgBind:
		r.SessionStatements().Note(*m, *facts)
	case s.hasStepwise:
		r.noteStepwiseBind(m)
	default:
		s.settle()
	}
}

// note notes a message that goes to the server, and moves on to its end, or to the end of the chunk.
func (r *Pass) note() *pgerr.Error {
	m := &r.message
	if r.Backend.Unelected() {
		r.noteWrite(*m)
	}
	switch m.Type {
	case wire.MsgQuery:
		if r.Mode != shared.Session && !r.IsTracked && !r.Server.Skipping() {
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
		feature.Sends(r, *m)
	}
	if r.Commits.IsFollowing() && r.longParse == nil { // a long Parse is noted at its end, when its text is known
		r.Commits.Sent(*m, r.Text.Facts.Block)
	}
	if !r.IsTracked && !r.Server.Sent(m.Type) {
		return client.Unexpected(m.Type)
	}
	if !m.IsWhole() || r.longParse != nil {
		return r.takePiece()
	}
	r.Position += m.Len()
	if conversation.RunsCode[m.Type] {
		r.MayHaveRun = true
	}
	if m.Type != wire.MsgDescribe && !r.Replay.IsRepeating { // The answers to a repeated request are not counted again.
		r.Usage.SentWhole(m, r.knownStatements(), r.Text.Hint())
	}
	return nil
}
