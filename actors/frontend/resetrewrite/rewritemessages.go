package resetrewrite

import (
	"bytes"
	"maps"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

const (
	// addedStatementName is the name of the statement and the portal that are added after an Execute.
	addedStatementName = "fencepost home"
	// maxTrackedResets bounds how many statements, and how many portals, are remembered as resetting a setting. Drivers prepare one
	// statement for each text.
	maxTrackedResets = 128
)

// rewriteOrDelay replaces the client's message m if it has a reset, such as RESET ALL, that must restore the client's startup settings. It
// may instead make m wait for more bytes or for earlier answers.
func (s *Rewriter) rewriteOrDelay(r *relay.ChunkForwarder, m request.Message) {
	isRewritten := s.nextIsRewritten
	s.nextIsRewritten = false
	s.awaitsAllAnswers = false
	// A Parse or Close of an earlier batch may have failed, so the statement names are uncertain until it is answered.
	namesInDoubt := s.statementsBefore != nil && s.changedInBatch != r.Server.BatchNumber()
	if isRewritten || namesInDoubt && s.delayUntilAllAnswered(r) {
		return
	}
	isStatementMessage := m.Type == wire.MsgQuery || m.NeedsSync()
	if !isStatementMessage || !r.CanReplaceQuery() {
		return
	}
	if m.Type == wire.MsgBind {
		r.IsStopped, _ = client.NeedsMoreBytes(m)
		if !r.IsStopped {
			s.noteBind(m)
		}
		return
	}
	if m.IsTooLongToAnalyse() {
		s.noteLongMessage(r, m)
		return
	}
	if !m.IsComplete() {
		r.IsStopped = true
		return
	}
	if rewritten := s.rewrite(r, m); rewritten != nil {
		r.ReplaceMessage(m, rewritten)
	}
}

// noteLongMessage handles a message that is too long to analyse. The message is not rewritten, but it may replace the unnamed statement.
func (s *Rewriter) noteLongMessage(r *relay.ChunkForwarder, m request.Message) {
	switch {
	case m.Type == wire.MsgQuery:
		delete(s.statements, "")
	case m.IsUnnamedParse():
		s.redefineStatement(r, "", nil)
	}
}

// rewrite returns the messages that replace the complete message m. It returns nil if m stays unchanged or must wait.
func (s *Rewriter) rewrite(r *relay.ChunkForwarder, m request.Message) []byte {
	switch m.Type {
	case wire.MsgQuery:
		return s.rewriteQuery(r, m.Body)
	case wire.MsgParse:
		return s.rewriteParse(r, m)
	case wire.MsgExecute:
		return s.rewriteExecute(r, m)
	case wire.MsgClose:
		if object, _ := m.AsDescribeOrClose(); object.IsStatement() {
			s.redefineStatement(r, string(request.TruncateName(object.Name)), nil)
		}
	}
	return nil
}

func (s *Rewriter) rewriteQuery(r *relay.ChunkForwarder, sql []byte) []byte {
	facts := r.LastSQL.Facts
	back := state.RewriteResets(sql, facts, settingsToRestore(r), true)
	delete(s.statements, "") // a Query drops the unnamed statement
	if name := facts.DeallocatedName(); name != "" {
		s.redefineStatement(r, name, nil)
	}
	if resetsNothing := back.RewrittenSQL == nil && back.FollowUpStatements == nil; resetsNothing {
		s.waitIfFormatFixIsDue(r)
		return nil
	}
	if s.delayUntilAllAnswered(r) {
		return nil
	}
	if back.RewrittenSQL == nil {
		// A statement such as DISCARD ALL cannot share a Query with other statements. So it is sent as an Execute, and rewriteExecute then
		// adds the SETs after it. The answers to the Parse, the Bind and the Close are hidden from the client. Like the Query, this
		// sequence leaves no unnamed statement.
		s.answerFilter = answerFilter{hideNext: 3}
		return wire.AppendMessages(nil,
			&pgproto3.Parse{Query: string(bytes.TrimSuffix(sql, []byte{0}))},
			&pgproto3.Bind{},
			&pgproto3.Close{ObjectType: wire.ObjectStatement},
			&pgproto3.Execute{},
			&pgproto3.Sync{})
	}
	s.answerFilter = answerFilter{hideAfterResets: back.AddedStatementCounts}
	s.noteRewritten(&back)
	return wire.AppendQuery(nil, string(back.RewrittenSQL))
}

func (s *Rewriter) rewriteParse(r *relay.ChunkForwarder, m request.Message) []byte {
	parse, wellFormed := m.AsParse()
	if !wellFormed {
		return nil
	}
	back := state.RewriteResets(parse.Text, r.LastSQL.Facts, settingsToRestore(r), false)
	var atExecute *state.ResetRewrite
	if back.RewrittenSQL != nil || back.FollowUpStatements != nil {
		atExecute = &state.ResetRewrite{FollowUpStatements: back.FollowUpStatements, ChangesListSpelling: back.ChangesListSpelling}
	} else if len(parse.Name) == 0 {
		s.waitIfFormatFixIsDue(r)
	}
	if !r.IsStopped {
		s.redefineStatement(r, string(parse.Name), atExecute)
	}
	if r.IsStopped || back.RewrittenSQL == nil {
		return nil
	}
	s.nextIsRewritten = true
	return parse.AppendWithSQL(nil, back.RewrittenSQL)
}

func (s *Rewriter) rewriteExecute(r *relay.ChunkForwarder, m request.Message) []byte {
	portal := string(m.ExecutePortalName())
	back := s.portals[portal]
	if back == nil || s.delayUntilAllAnswered(r) {
		return nil
	}
	delete(s.portals, portal)
	s.noteRewritten(back)
	rewritten := bytes.Clone(r.RestOfChunk()[:m.Len()])
	if back.FollowUpStatements == nil {
		return rewritten
	}
	rewritten = wire.AppendClose(rewritten, wire.ObjectStatement, addedStatementName)
	for _, sql := range back.FollowUpStatements {
		rewritten = wire.AppendExecuteAndClose(rewritten, addedStatementName, sql)
	}
	added := 1 + len(back.FollowUpStatements)*wire.ExecuteAndCloseMessageCount
	s.answerFilter = answerFilter{hideAfterResets: []int{added}}
	return rewritten
}

// redefineStatement records which reset the named statement performs if the current message succeeds. The parameter reset is nil if the
// statement resets nothing. The message may have to wait for earlier answers, and nothing is recorded then.
func (s *Rewriter) redefineStatement(r *relay.ChunkForwarder, name string, reset *state.ResetRewrite) {
	wasReset := s.statements[name] != nil
	if reset == nil && !wasReset {
		return
	}
	if s.delayUntilAllAnswered(r) {
		return
	}
	s.statementsBefore = s.statements
	s.changedInBatch = r.Server.BatchNumber()
	s.statements = maps.Clone(s.statementsBefore)
	putReset(s.statements, name, reset)
}

// putReset sets the entry for name, or removes it if reset is nil. If the map is full, an arbitrary other entry is evicted.
func putReset(resets map[string]*state.ResetRewrite, name string, reset *state.ResetRewrite) {
	delete(resets, name)
	if reset == nil {
		return
	}
	for other := range resets {
		if len(resets) < maxTrackedResets {
			break
		}
		delete(resets, other)
	}
	resets[name] = reset
}

// noteBind records which reset of settings, if any, the portal of the Bind m will perform. The record never has to be undone, because a
// Bind that fails ends its transaction, and all portals with it.
func (s *Rewriter) noteBind(m request.Message) {
	bind, _ := m.AsBind()
	back := s.statements[string(request.TruncateName(bind.Statement))]
	putReset(s.portals, string(request.TruncateName(bind.Portal)), back)
}

// noteRewritten records that the next message already contains the statements that the given rewrite adds, so that it is not rewritten
// again.
func (s *Rewriter) noteRewritten(reset *state.ResetRewrite) {
	s.nextIsRewritten = true
	if reset.ChangesListSpelling {
		s.listFormatDiffersInSession = true
		s.listFormatDiffersInTx = true
	}
}

// delayUntilAllAnswered makes the present message wait while the server owes any answer, so that the next answer is known to be this
// message's. It reports whether the message waits.
func (s *Rewriter) delayUntilAllAnswered(r *relay.ChunkForwarder) bool {
	s.awaitsAllAnswers = serverOwesAnswers(r.Backend)
	if s.awaitsAllAnswers {
		r.FlushAndWait()
	}
	return r.IsStopped
}

// settingsToRestore returns the startup settings that the SET statements added after the client's current SQL restore. For a DISCARD ALL
// outside session mode it may leave out temp_buffers, because the server would refuse another value after a temporary table was used.
// DISCARD ALL lets the client leave its server connection, so temp_buffers can be set on the client's next one.
func settingsToRestore(r *relay.ChunkForwarder) state.Settings {
	session := r.Session
	leavesConnection := r.LastSQL.Facts.MayAffectSession(sqltext.DeallocatesAll) && !session.InSessionMode
	if !leavesConnection || session.Settings.TempBuffersKB() == session.StartupSettings.TempBuffersKB() {
		return session.StartupSettings
	}
	return state.Settings{}.Beside(session.StartupSettings, func(name string) bool { return name == sqltext.TempBuffersSetting })
}
