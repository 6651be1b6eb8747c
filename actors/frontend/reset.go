package frontend

import (
	"bytes"
	"maps"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/ownsql"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// In PostgreSQL, RESET and DISCARD ALL lead back to the settings of the client's startup packet. A shared connection has logged in with
// other settings, so there they would lead to the wrong values. This file therefore adds SET statements after such a statement: to the
// text of a Query, or as further messages after an Execute. They are relayed as if the client had sent them, and hiding.go keeps their
// answers from the client. Package state finds the statements and writes the SQL.
//
// SET cannot spell every list, such as a search_path, exactly as a startup packet does. Then a query of Fencepost's own respells the
// value as soon as that can do no harm.

// startupReset is what a client needs for that.
type startupReset struct {
	// statements and portals are those of the client that reset something, by their names.
	statements, portals map[string]*state.Return
	// undo is what statements was before a Parse or Close that is not answered yet, and undoBatch is the batch of that message.
	undo      map[string]*state.Return
	undoBatch uint32

	// nextIsRewritten says that the next message comes from this file, and must not be rewritten again.
	nextIsRewritten bool
	// awaitsQuiet says that the next message waits until the server has answered everything.
	awaitsQuiet bool
	hiding

	// misspeltInSession and misspeltInTransaction say where a list still has SET's spelling. respellingIsDue says that the query for it
	// is sent next.
	misspeltInSession, misspeltInTransaction, respellingIsDue bool
}

const (
	// addedName is the name of the statement and the portal that are added after an Execute.
	addedName = "fencepost home"
	// maxResets bounds the statements, and the portals, that are known to reset something. Drivers have one for each text.
	maxResets = 128
)

// mayConcernReset is the cheap check that comes before redirectReset.
func (r *relayPass) mayConcernReset(m request.Message) bool {
	return r.session.startupSettings != none && (m.HasText() || r.session.reset != nil)
}

// redirectReset looks at the present message. It may make the message wait, or set r.replacement.
func (r *relayPass) redirectReset(m request.Message) {
	tracker := r.backend.Conversation()
	if reset := r.session.reset; reset != nil {
		isRewritten := reset.nextIsRewritten
		reset.nextIsRewritten = false
		reset.awaitsQuiet = false
		// A Parse or Close of an earlier batch may have failed, so its answer says what the names mean.
		namesInDoubt := reset.undo != nil && reset.undoBatch != tracker.Batch()
		if isRewritten || namesInDoubt && r.waitsUntilQuiet() {
			return
		}
	}
	isStatementMessage := m.Type == wire.MsgQuery || m.NeedsSync()
	if !isStatementMessage || !r.canReplaceQuery() {
		return
	}
	if m.Type == wire.MsgBind {
		r.waits, _ = awaitsMoreBytes(m)
		if !r.waits {
			r.session.reset.noteBind(m)
		}
		return
	}
	if m.IsLong() {
		return
	}
	if !m.IsWhole() {
		r.waits = true
		return
	}
	if rewritten := r.rewriteForReset(m); rewritten != nil {
		r.replacement = append(rewritten, r.chunk[r.position+m.Len():]...)
	}
}

// rewriteForReset returns the messages that take the place of a whole message, or nil if it stays as it is or waits.
func (r *relayPass) rewriteForReset(m request.Message) []byte {
	switch m.Type {
	case wire.MsgQuery:
		return r.rewriteResetQuery(m.Body)
	case wire.MsgParse:
		return r.rewriteResetParse(m)
	case wire.MsgExecute:
		return r.rewriteResetExecute(m)
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			r.redefine(string(request.Significant(object.Name)), nil)
		}
	}
	return nil
}

func (r *relayPass) rewriteResetQuery(sql []byte) []byte {
	facts := r.text.Facts
	back := state.Home(sql, facts, r.session.startupSettings, true)
	if reset := r.session.reset; reset != nil {
		delete(reset.statements, "") // a Query drops the unnamed statement
		if name := facts.Deallocates(); name != "" {
			r.redefine(name, nil)
		}
	}
	if resetsNothing := back.Text == nil && back.Behind == nil; resetsNothing {
		r.waitIfRespellingIsDue()
		return nil
	}
	if r.waitsUntilQuiet() {
		return nil
	}
	reset := r.session.reset
	if back.Text == nil {
		// A statement such as DISCARD ALL cannot share a Query with others, so it becomes an Execute, which then gets the SETs after it. The
		// client does not get the answers to the Parse, the Bind and the Close. Like the Query, this leaves no unnamed statement.
		reset.hiding = hiding{now: 3}
		return appendMessages(nil,
			&pgproto3.Parse{Query: string(bytes.TrimSuffix(sql, []byte{0}))},
			&pgproto3.Bind{},
			&pgproto3.Close{ObjectType: wire.ObjectStatement},
			&pgproto3.Execute{},
			&pgproto3.Sync{})
	}
	reset.hiding = hiding{behind: back.Added}
	reset.noteRewritten(&back)
	return wire.AppendQuery(nil, string(back.Text))
}

func (r *relayPass) rewriteResetParse(m request.Message) []byte {
	parse, wellFormed := m.Parse()
	if !wellFormed {
		return nil
	}
	back := state.Home(parse.Text, r.text.Facts, r.session.startupSettings, false)
	var atExecute *state.Return
	if back.Text != nil || back.Behind != nil {
		atExecute = &state.Return{Behind: back.Behind, Misspells: back.Misspells}
	} else if len(parse.Name) == 0 {
		r.waitIfRespellingIsDue()
	}
	if !r.waits {
		r.redefine(string(parse.Name), atExecute)
	}
	if r.waits || back.Text == nil {
		return nil
	}
	r.session.reset.nextIsRewritten = true
	return parse.AppendWithSQL(nil, back.Text)
}

func (r *relayPass) rewriteResetExecute(m request.Message) []byte {
	reset := r.session.reset
	portal := string(m.Portal())
	back := reset.portals[portal]
	if back == nil || r.waitsUntilQuiet() {
		return nil
	}
	delete(reset.portals, portal)
	reset.noteRewritten(back)
	rewritten := bytes.Clone(r.chunk[r.position : r.position+m.Len()])
	if back.Behind == nil {
		return rewritten
	}
	closeStatement := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: addedName}
	rewritten = appendMessages(rewritten, closeStatement)
	added := 1
	for _, sql := range back.Behind {
		messages := []pgproto3.FrontendMessage{
			&pgproto3.Parse{Name: addedName, Query: sql},
			&pgproto3.Bind{DestinationPortal: addedName, PreparedStatement: addedName},
			&pgproto3.Execute{Portal: addedName},
			&pgproto3.Close{ObjectType: wire.ObjectPortal, Name: addedName},
			closeStatement,
		}
		rewritten = appendMessages(rewritten, messages...)
		added += len(messages)
	}
	reset.hiding = hiding{behind: []int{added}}
	return rewritten
}

// redefine notes what a statement's name stands for if the present message succeeds. back is nil if it resets nothing. The message may
// have to wait.
func (r *relayPass) redefine(name string, back *state.Return) {
	wasReset := r.session.reset != nil && r.session.reset.statements[name] != nil
	if back == nil && !wasReset {
		return
	}
	if r.waitsUntilQuiet() {
		return
	}
	reset := r.session.reset
	reset.undo = reset.statements
	reset.undoBatch = r.backend.Conversation().Batch()
	reset.statements = maps.Clone(reset.undo)
	putReset(reset.statements, name, back)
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
func (s *startupReset) noteBind(m request.Message) {
	bind, _ := m.Bind()
	back := s.statements[string(request.Significant(bind.Statement))]
	putReset(s.portals, string(request.Significant(bind.Portal)), back)
}

// noteRewritten notes that the next message has the additions for back.
func (s *startupReset) noteRewritten(back *state.Return) {
	s.nextIsRewritten = true
	if back.Misspells {
		s.misspeltInSession = true
		s.misspeltInTransaction = true
	}
}

// waitsUntilQuiet makes the present message wait while the server owes any answer, so that the next answer is known to be this
// message's. It reports whether the message waits. The session has a startupReset afterwards.
func (r *relayPass) waitsUntilQuiet() bool {
	if r.session.reset == nil {
		r.session.reset = &startupReset{statements: map[string]*state.Return{}, portals: map[string]*state.Return{}}
	}
	r.session.reset.awaitsQuiet = owesAnswers(r.backend)
	if r.session.reset.awaitsQuiet {
		r.flushAndWait()
	}
	return r.waits
}

// owesAnswers reports whether the server will send more without being sent anything.
func owesAnswers(b *backend.Backend) bool {
	tracker := b.Conversation()
	if tracker.HasLostTrack() || tracker.CopyingIn() {
		return false
	}
	return tracker.Outstanding() > 0 || !b.AtBoundary()
}

// holdsBack reports whether the client's next message still waits for this file's sake. s may be nil.
func (s *startupReset) holdsBack(b *backend.Backend) bool {
	if s == nil {
		return false
	}
	awaitsAnswers := s.awaitsQuiet && owesAnswers(b)
	return s.respellingIsDue || awaitsAnswers
}

// isBusy reports whether something of Fencepost's is among the unanswered messages, or is due. s may be nil.
func (s *startupReset) isBusy() bool {
	return s != nil && (s.respellingIsDue || s.followsAnswers())
}

func (s *startupReset) followsAnswers() bool { return s.undo != nil || s.hides() }

// hideAddedAnswers returns what the client gets of the server's answers.
func (s *startupReset) hideAddedAnswers(answers conversation.Answers) conversation.Answers {
	if !s.followsAnswers() {
		return answers
	}
	return s.filter(answers, func(failed bool) {
		if failed && s.undo != nil {
			s.statements = s.undo
		}
		s.undo = nil
	})
}

// waitIfRespellingIsDue makes the present statement wait for the respelling inside a transaction. The respelling takes the
// transaction's snapshot, so it must come no earlier than the first statement that takes one anyway.
func (r *relayPass) waitIfRespellingIsDue() {
	reset, tracker := r.session.reset, r.backend.Conversation()
	if reset == nil || !reset.misspeltInTransaction {
		return
	}
	if tracker.AtRest() && tracker.Status() == wire.TxOpen && r.text.Facts.Is(sqltext.Plain) {
		reset.respellingIsDue = true
		r.waitForAnswers()
	}
}

// needsRespelling is called when the server has answered everything, if the session has a startupReset. It reports whether the query
// that respells is due. At the end of a transaction it also drops what is no longer needed.
func (l *lease) needsRespelling() bool {
	reset := l.session.reset
	if !l.inTransaction() {
		clear(reset.portals)
		reset.respellingIsDue = reset.respellingIsDue || reset.misspeltInSession
		reset.misspeltInSession = false
		if !reset.respellingIsDue && len(reset.statements) == 0 {
			l.session.reset = nil
		}
	}
	return reset.respellingIsDue
}

// respellingSQL returns that query, and counts it as sent.
func (l *lease) respellingSQL() string {
	reset := l.session.reset
	reset.misspeltInTransaction = false
	reset.respellingIsDue = false
	sql, names := state.Respell(l.session.startupSettings, l.inTransaction())
	if l.inTransaction() {
		return sql
	}
	if l.mode != Session {
		l.noteEffects(&sqltext.Report{Does: sqltext.Sets, Names: names}, catalog.Reach{})
	}
	return ownsql.ReadCommitted + ";" + sql
}
