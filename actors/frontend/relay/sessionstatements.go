package relay

import (
	"bytes"
	"maps"
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// In session mode only the server keeps a client's prepared statements. This file remembers what Fencepost must know about them.
//
// A server can refuse a Parse, and after an error it skips any Parse or Close. So a name keeps its earlier statement beside the new one
// until the server has answered everything without an error. After an error it may stand for either, and only what they share is known.

// These bound the memory of one client. Nothing is known of further names.
const (
	maxSessionNames = 2048
	maxSessionText  = 256
	// A text that NeedsResponder may be longer, while the client has few statements.
	maxResponderText, maxResponderTexts = 16 << 10, 256
)

// makesSQLNames is what a text shows that may run PREPARE.
const makesSQLNames = sqltext.Prepares | sqltext.Hidden | sqltext.TooLong

// SessionStatement is what is known of a prepared statement in session mode. The zero value stands for none.
type SessionStatement struct {
	// Text is what its Parse had after the name, or nil if that is not kept.
	Text []byte
	// Outcome is known only with resolve_commits.
	Outcome outcome.Statement

	mayExist, mayCommitInSteps bool
	// batch is the one in which its Parse was sent.
	batch uint32
}

// or returns what is known of a statement that may be either.
func (s SessionStatement) or(other SessionStatement) SessionStatement {
	switch {
	case !s.mayExist:
		return other
	case !other.mayExist:
		return s
	}
	if !bytes.Equal(s.Text, other.Text) {
		s.Text = nil
	}
	if s.Outcome != other.Outcome {
		s.Outcome = outcome.Statement{}
	}
	s.mayCommitInSteps = s.mayCommitInSteps || other.mayCommitInSteps
	return s
}

// SessionStatements follows the statements of one lease.
type SessionStatements struct {
	server *conversation.Conversation
	// latest holds if every message so far succeeds. earlier has the names of unanswered messages, with what holds if those fail.
	latest, earlier map[string]SessionStatement
	// unlisted stands for all statements that had to be left out.
	unlisted SessionStatement
	// hasStepwise is set once any statement has had the trait sqltext.CommitsInSteps.
	hasStepwise bool
	// MayHaveSQLNames is set once SQL may have prepared a statement. That can take any name unseen.
	MayHaveSQLNames bool
}

// SessionStatements returns the table. It is made at the first call, so that a client with ordinary unnamed statements needs none.
func (l *Lease) SessionStatements() *SessionStatements {
	if l.sessionStatements == nil {
		unnamed := map[string]SessionStatement{"": {mayExist: true}}
		l.sessionStatements = &SessionStatements{server: l.Server, latest: unnamed, earlier: map[string]SessionStatement{}}
	}
	return l.sessionStatements
}

// needsSessionStatements reports whether a message is a reason to make the table.
func needsSessionStatements(m *request.Message, facts *sqltext.Facts) bool {
	if m.Type != wire.MsgParse {
		return m.Type == wire.MsgQuery && facts.May(makesSQLNames)
	}
	isNotable := NeedsResponder(*facts) || facts.Is(sqltext.CommitsInSteps) || facts.May(makesSQLNames)
	return isNotable || !m.IsUnnamedParse()
}

// Find returns the statement that a Bind of this name would get now.
func (s *SessionStatements) Find(name []byte) SessionStatement {
	s.settle()
	name = request.Significant(name)
	latest, isListed := s.latest[string(name)]
	switch {
	case !isListed:
		latest = s.unlisted
	case latest.batch == s.server.Batch(): // If its Parse fails, the server skips the Bind.
		return latest
	}
	return latest.or(s.earlier[string(name)])
}

// Note takes a message that is being sent. facts are those of its text, if it has one.
func (s *SessionStatements) Note(m request.Message, facts sqltext.Facts) {
	s.settle()
	switch {
	case s.server.Skipping():
	case m.Type == wire.MsgClose:
		if object, isWellFormed := m.Object(); isWellFormed && object.IsStatement() {
			s.change(request.Significant(object.Name), SessionStatement{})
		}
	case m.HasText():
		s.MayHaveSQLNames = s.MayHaveSQLNames || facts.May(makesSQLNames)
		if m.Type == wire.MsgParse {
			s.noteParse(m, facts)
		}
		// A DEALLOCATE in a Parse may never run, and a statement that commits in steps must not be forgotten.
		if name := []byte(facts.Deallocates()); len(name) > 0 && (m.Type == wire.MsgQuery || !s.Find(name).mayCommitInSteps) {
			s.change(name, SessionStatement{})
		}
	}
}

func (s *SessionStatements) noteParse(m request.Message, facts sqltext.Facts) {
	statement := SessionStatement{mayExist: true, mayCommitInSteps: facts.Is(sqltext.CommitsInSteps), batch: s.server.Batch()}
	s.hasStepwise = s.hasStepwise || statement.mayCommitInSteps
	parse, isWellFormed := m.Parse()
	if parse.Text == nil { // The name has not arrived yet, so it may be any.
		s.unlisted = SessionStatement{mayExist: true, mayCommitInSteps: s.hasStepwise}
		clear(s.latest)
		return
	}
	isShort := len(parse.Name) > 0 && len(parse.Text) <= maxSessionText
	isForResponder := NeedsResponder(facts) && len(parse.Text) <= maxResponderText && len(s.latest) < maxResponderTexts
	if isWellFormed && (isShort || isForResponder) {
		statement.Text = bytes.Clone(parse.Text)
	}
	s.change(parse.Name, statement)
}

// change notes a Parse, or a Close if the statement is the zero value.
func (s *SessionStatements) change(name []byte, statement SessionStatement) {
	key := string(name)
	before, isListed := s.latest[key]
	if !isListed && max(len(s.latest), len(s.earlier)) >= maxSessionNames {
		s.leaveOut(statement)
		return
	}
	if !isListed {
		before = s.unlisted
	}
	s.earlier[key] = before.or(s.earlier[key])
	s.latest[key] = statement
	if !statement.mayExist {
		delete(s.latest, key)
	}
}

func (s *SessionStatements) leaveOut(statement SessionStatement) {
	s.unlisted = s.unlisted.or(SessionStatement{mayExist: statement.mayExist, mayCommitInSteps: statement.mayCommitInSteps})
}

// NoteOutcome adds to the Parse that Note has just taken.
func (s *SessionStatements) NoteOutcome(name []byte, described outcome.Statement) {
	_, isUnanswered := s.earlier[string(name)]
	if statement, isListed := s.latest[string(name)]; isListed && isUnanswered {
		statement.Outcome = described
		s.latest[string(name)] = statement
	}
}

// settle lets the changes count once the server has answered them all. After an error, failed has been called first.
func (s *SessionStatements) settle() {
	if len(s.earlier) > 0 && s.server.Answered() && !s.server.Skipping() {
		clear(s.earlier)
	}
}

// failed takes answers that have an error. Any unanswered change may be the message that has failed, or may have been skipped.
func (s *SessionStatements) failed(answers conversation.Answers) {
	unseen := SessionStatement{mayExist: slices.ContainsFunc(answers, saysNameIsTaken)}
	for name, earlier := range s.earlier {
		latest, isListed := s.latest[name]
		either := latest.or(earlier).or(unseen)
		if !isListed && len(s.latest) >= maxSessionNames/2 { // Names that are probably closed must not fill the table.
			s.leaveOut(either)
		} else {
			s.latest[name] = either
		}
	}
	clear(s.earlier)
}

func saysNameIsTaken(a conversation.Answer) bool {
	return a.Is(wire.MsgErrorResponse) && string(a.ErrorFields().Code) == pgerr.DuplicatePreparedStatement
}

// cleared takes the success of DEALLOCATE ALL or DISCARD ALL. An unanswered Parse may have come after that.
func (s *SessionStatements) cleared() {
	maps.DeleteFunc(s.latest, func(name string, _ SessionStatement) bool {
		_, isUnanswered := s.earlier[name]
		return name != "" && !isUnanswered
	})
}
