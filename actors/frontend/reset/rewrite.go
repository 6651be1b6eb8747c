package reset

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
	// addedName is the name of the statement and the portal that are added after an Execute.
	addedName = "fencepost home"
	// maxResets bounds the statements, and the portals, that are known to reset something. Drivers have one for each text.
	maxResets = 128
)

// redirect may make the present message wait, or replace it.
func (s *Redirection) redirect(r *relay.Pass, m request.Message) {
	isRewritten := s.nextIsRewritten
	s.nextIsRewritten = false
	s.awaitsQuiet = false
	// A Parse or Close of an earlier batch may have failed, so its answer says what the names mean.
	namesInDoubt := s.undo != nil && s.undoBatch != r.Server.Batch()
	if isRewritten || namesInDoubt && s.waitsUntilQuiet(r) {
		return
	}
	isStatementMessage := m.Type == wire.MsgQuery || m.NeedsSync()
	if !isStatementMessage || !r.CanReplaceQuery() {
		return
	}
	if m.Type == wire.MsgBind {
		r.Waits, _ = client.AwaitsMoreBytes(m)
		if !r.Waits {
			s.noteBind(m)
		}
		return
	}
	if m.IsLong() {
		s.noteLong(r, m)
		return
	}
	if !m.IsWhole() {
		r.Waits = true
		return
	}
	if rewritten := s.rewrite(r, m); rewritten != nil {
		r.Replace(m, rewritten)
	}
}

// noteLong takes a message that is too long to be read. It is not rewritten, but may take the place of the unnamed statement.
func (s *Redirection) noteLong(r *relay.Pass, m request.Message) {
	switch {
	case m.Type == wire.MsgQuery:
		delete(s.statements, "")
	case m.IsUnnamedParse():
		s.redefine(r, "", nil)
	}
}

// rewrite returns the messages that take the place of a whole message, or nil if it stays as it is or waits.
func (s *Redirection) rewrite(r *relay.Pass, m request.Message) []byte {
	switch m.Type {
	case wire.MsgQuery:
		return s.rewriteQuery(r, m.Body)
	case wire.MsgParse:
		return s.rewriteParse(r, m)
	case wire.MsgExecute:
		return s.rewriteExecute(r, m)
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			s.redefine(r, string(request.Significant(object.Name)), nil)
		}
	}
	return nil
}

func (s *Redirection) rewriteQuery(r *relay.Pass, sql []byte) []byte {
	facts := r.Text.Facts
	back := state.Home(sql, facts, settingsToRestore(r), true)
	delete(s.statements, "") // a Query drops the unnamed statement
	if name := facts.Deallocates(); name != "" {
		s.redefine(r, name, nil)
	}
	if resetsNothing := back.Text == nil && back.Behind == nil; resetsNothing {
		s.waitIfRespellingIsDue(r)
		return nil
	}
	if s.waitsUntilQuiet(r) {
		return nil
	}
	if back.Text == nil {
		// A statement such as DISCARD ALL cannot share a Query with others, so it becomes an Execute, which then gets the SETs after it. The
		// client does not get the answers to the Parse, the Bind and the Close. Like the Query, this leaves no unnamed statement.
		s.hiding = hiding{now: 3}
		return wire.AppendMessages(nil,
			&pgproto3.Parse{Query: string(bytes.TrimSuffix(sql, []byte{0}))},
			&pgproto3.Bind{},
			&pgproto3.Close{ObjectType: wire.ObjectStatement},
			&pgproto3.Execute{},
			&pgproto3.Sync{})
	}
	s.hiding = hiding{behind: back.Added}
	s.noteRewritten(&back)
	return wire.AppendQuery(nil, string(back.Text))
}

func (s *Redirection) rewriteParse(r *relay.Pass, m request.Message) []byte {
	parse, wellFormed := m.Parse()
	if !wellFormed {
		return nil
	}
	back := state.Home(parse.Text, r.Text.Facts, settingsToRestore(r), false)
	var atExecute *state.Return
	if back.Text != nil || back.Behind != nil {
		atExecute = &state.Return{Behind: back.Behind, Misspells: back.Misspells}
	} else if len(parse.Name) == 0 {
		s.waitIfRespellingIsDue(r)
	}
	if !r.Waits {
		s.redefine(r, string(parse.Name), atExecute)
	}
	if r.Waits || back.Text == nil {
		return nil
	}
	s.nextIsRewritten = true
	return parse.AppendWithSQL(nil, back.Text)
}

func (s *Redirection) rewriteExecute(r *relay.Pass, m request.Message) []byte {
	portal := string(m.Portal())
	back := s.portals[portal]
	if back == nil || s.waitsUntilQuiet(r) {
		return nil
	}
	delete(s.portals, portal)
	s.noteRewritten(back)
	rewritten := bytes.Clone(r.Rest()[:m.Len()])
	if back.Behind == nil {
		return rewritten
	}
	rewritten = wire.AppendClose(rewritten, wire.ObjectStatement, addedName)
	for _, sql := range back.Behind {
		rewritten = wire.AppendRunOnce(rewritten, addedName, sql)
	}
	added := 1 + len(back.Behind)*wire.RunOnceMessages
	s.hiding = hiding{behind: []int{added}}
	return rewritten
}

// redefine notes what a statement's name stands for if the present message succeeds. back is nil if it resets nothing. The message may
// have to wait.
func (s *Redirection) redefine(r *relay.Pass, name string, back *state.Return) {
	wasReset := s.statements[name] != nil
	if back == nil && !wasReset {
		return
	}
	if s.waitsUntilQuiet(r) {
		return
	}
	s.undo = s.statements
	s.undoBatch = r.Server.Batch()
	s.statements = maps.Clone(s.undo)
	putReset(s.statements, name, back)
}

// putReset sets or, for nil, removes an entry. In a full map it displaces any other.
func putReset(resets map[string]*state.Return, name string, back *state.Return) {
	delete(resets, name)
	if back == nil {
		return
	}
	for other := range resets {
		if len(resets) < maxResets {
			break
		}
		delete(resets, other)
	}
	resets[name] = back
}

// noteBind notes what a portal will reset. It needs no undo, because a Bind that fails ends its transaction and all portals with it.
func (s *Redirection) noteBind(m request.Message) {
	bind, _ := m.Bind()
	back := s.statements[string(request.Significant(bind.Statement))]
	putReset(s.portals, string(request.Significant(bind.Portal)), back)
}

// noteRewritten notes that the next message has the additions for back.
func (s *Redirection) noteRewritten(back *state.Return) {
	s.nextIsRewritten = true
	if back.Misspells {
		s.misspeltInSession = true
		s.misspeltInTransaction = true
	}
}

// waitsUntilQuiet makes the present message wait while the server owes any answer, so that the next answer is known to be this
// message's. It reports whether the message waits.
func (s *Redirection) waitsUntilQuiet(r *relay.Pass) bool {
	s.awaitsQuiet = owesAnswers(r.Backend)
	if s.awaitsQuiet {
		r.FlushAndWait()
	}
	return r.Waits
}

// settingsToRestore are the startup settings that SET restores after the present text. After a temporary table, the server would refuse
// another temp_buffers. DISCARD ALL lets the client leave its connection, so that value can wait for the next one.
func settingsToRestore(r *relay.Pass) state.Settings {
	session := r.Session
	leavesConnection := r.Text.Facts.May(sqltext.Clears) && !session.InSessionMode
	if !leavesConnection || session.Settings.TempBuffers() == session.StartupSettings.TempBuffers() {
		return session.StartupSettings
	}
	return state.Settings{}.Beside(session.StartupSettings, func(name string) bool { return name == sqltext.TempBuffers })
}
