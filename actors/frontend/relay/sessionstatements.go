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
	// A text that NeedsResponder may be longer, while the client has few long ones. As many such statements still fit into a full table.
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
	// mayBeGone says that the name may be free, so that SQL's PREPARE could take it.
	mayBeGone bool
	// batch and position say where in the conversation its Parse was sent.
	batch, position uint32
}

func (s SessionStatement) isCertain() bool { return s.mayExist && !s.mayBeGone }

// precedes reports whether its Parse was sent before a position. Positions wrap around.
func (s SessionStatement) precedes(position uint32) bool { return int32(s.position-position) < 0 }

// or returns what is known of a statement that may be either.
func (s SessionStatement) or(other SessionStatement) SessionStatement {
	s.mayBeGone = !s.isCertain() || !other.isCertain()
	other.mayBeGone = s.mayBeGone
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
	// MayHaveSQLNames is set once SQL may have prepared a statement. That can take any free name unseen.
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
	found, isListed := s.latest[string(name)]
	if !isListed {
		found = s.unlisted
	}
	isInThisBatch := isListed && found.batch == s.server.Batch() // If its Parse fails, the server skips the Bind.
	if earlier, isUnanswered := s.earlier[string(name)]; isUnanswered && !isInThisBatch {
		found = found.or(earlier)
	}
	if len(name) > 0 && found.mayBeGone && s.MayHaveSQLNames {
		found.Text = nil
	}
	return found
}

// Note takes a message that is being sent. facts are those of its text, if it has one.
func (s *SessionStatements) Note(m request.Message, facts sqltext.Facts) {
	s.settle()
	switch {
	case s.server.Skipping():
	case m.Type == wire.MsgClose:
		if object, isWellFormed := m.Object(); isWellFormed && object.IsStatement() {
			s.change(request.Significant(object.Name), SessionStatement{}, maxSessionNames)
		}
	case m.HasText():
		s.MayHaveSQLNames = s.MayHaveSQLNames || facts.May(makesSQLNames)
		dropsAll := facts.May(sqltext.Clears) && facts.May(sqltext.Frees) // A text that cannot be read only Clears.
		if dropsAll || facts.May(sqltext.DropsSome) {
			s.doubtAll()
		}
		if m.Type == wire.MsgParse {
			s.noteParse(m, facts)
		}
		// A DEALLOCATE in a Parse may never run, and a statement that commits in steps must not be forgotten.
		if name := []byte(facts.Deallocates()); len(name) > 0 && (m.Type == wire.MsgQuery || !s.Find(name).mayCommitInSteps) {
			s.change(name, SessionStatement{}, maxSessionNames)
		}
	}
}

// doubtAll is for a text that plainly deallocates statements, but not one by its name. A PREPARE may follow before its answer comes.
func (s *SessionStatements) doubtAll() {
	for name, statement := range s.latest {
		statement.mayBeGone = true
		s.latest[name] = statement
	}
}

func (s *SessionStatements) noteParse(m request.Message, facts sqltext.Facts) {
	statement := SessionStatement{mayExist: true, mayCommitInSteps: facts.Is(sqltext.CommitsInSteps), batch: s.server.Batch()}
	_, statement.position = s.server.Positions()
	s.hasStepwise = s.hasStepwise || statement.mayCommitInSteps
	parse, isWellFormed := m.Parse()
	if parse.Text == nil { // The name has not arrived yet, so it may be any that is free.
		s.unlisted = SessionStatement{mayExist: true, mayCommitInSteps: s.hasStepwise}
		maps.DeleteFunc(s.latest, func(name string, listed SessionStatement) bool {
			_, isUnanswered := s.earlier[name]
			return name == "" || isUnanswered || !listed.isCertain()
		})
		return
	}
	if isWellFormed && s.keepsText(parse, facts) {
		statement.Text = bytes.Clone(parse.Text)
	}
	maxNames := maxSessionNames
	if NeedsResponder(facts) {
		maxNames += maxResponderTexts
	}
	s.change(parse.Name, statement, maxNames)
}

func (s *SessionStatements) keepsText(parse request.Parse, facts sqltext.Facts) bool {
	isNamed, isShort := len(parse.Name) > 0, len(parse.Text) <= maxSessionText
	if !NeedsResponder(facts) || len(parse.Text) > maxResponderText {
		return isNamed && isShort
	}
	return !isNamed || isShort || s.longTexts() < maxResponderTexts
}

func (s *SessionStatements) longTexts() (count int) {
	for _, statement := range s.latest {
		if len(statement.Text) > maxSessionText {
			count++
		}
	}
	return count
}

// change notes a Parse, or a Close if the statement is the zero value. A new name is left out if the table has maxNames.
func (s *SessionStatements) change(name []byte, statement SessionStatement, maxNames int) {
	key := string(name)
	before, isListed := s.latest[key]
	if !isListed && key != "" && max(len(s.latest), len(s.earlier)) >= maxNames {
		s.leaveOut(statement)
		return
	}
	if !isListed {
		before = s.unlisted
	}
	if earlier, isUnanswered := s.earlier[key]; isUnanswered {
		before = before.or(earlier)
	}
	s.earlier[key] = before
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

// failed takes answers that have an error. A Parse before it has succeeded. Any other change may have failed, or have been skipped.
func (s *SessionStatements) failed(answers conversation.Answers) {
	isNameTaken := slices.ContainsFunc(answers, saysNameIsTaken)
	failure := s.server.LastFailure()
	isOnlyFailure := !s.server.HasLostTrack() && !slices.ContainsFunc(answers[slices.IndexFunc(answers, isError)+1:], isError)
	for name, earlier := range s.earlier {
		latest, isListed := s.latest[name]
		if isListed && isOnlyFailure && latest.precedes(failure) {
			continue
		}
		either := latest.or(earlier)
		if isNameTaken && !earlier.isCertain() { // An unseen statement may have the name.
			either = either.or(SessionStatement{mayExist: true})
		}
		if !isListed && len(s.latest) >= maxSessionNames/2 { // Names that are probably closed must not fill the table.
			s.leaveOut(either)
		} else {
			s.latest[name] = either
		}
	}
	clear(s.earlier)
}

func isError(a conversation.Answer) bool { return a.Is(wire.MsgErrorResponse) }

func saysNameIsTaken(a conversation.Answer) bool {
	return isError(a) && string(a.ErrorFields().Code) == pgerr.DuplicatePreparedStatement
}

// cleared takes the success of DEALLOCATE ALL or DISCARD ALL. An unanswered Parse has come after that.
func (s *SessionStatements) cleared() {
	oldestOpen, _ := s.server.Positions()
	maps.DeleteFunc(s.latest, func(name string, statement SessionStatement) bool {
		_, isUnsettled := s.earlier[name]
		return name != "" && (!isUnsettled || statement.precedes(oldestOpen))
	})
}
