package relay

import (
	"bytes"
	"maps"
	"slices"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// In session mode, a client's prepared statements exist only on the server. This file tracks the few facts that Fencepost needs about them.
//
// A server can refuse a Parse, and after an error it skips any Parse or Close. So the table keeps a name's earlier statement beside the new
// one until the server has answered everything without an error. After an error the name may refer to either statement, and only the facts
// that both share are known.

// These limits bound the memory that tracking one client's prepared statements takes. Statements beyond maxSessionModeStatements are not
// listed by name, and a text longer than maxSessionModeTextBytes is not kept.
const (
	maxSessionModeStatements = 2048
	maxSessionModeTextBytes  = 256
	// A text for which MaySignalServerProcess is true may be up to maxResponderTextBytes long. A named one is kept only while the client has
	// fewer than maxLongResponderTexts long texts. A full table still accepts that number of extra statements for the local responder.
	maxResponderTextBytes, maxLongResponderTexts = 16 << 10, 256
)

// mayRunSQLPrepare are the effects that show that a text may run the SQL command PREPARE.
const mayRunSQLPrepare = sqltext.RunsSQLPrepare | sqltext.RunsUnseenCode | sqltext.TooLong

// SessionModeStatement holds the known facts about a prepared statement in session mode. The zero value means that no statement exists.
type SessionModeStatement struct {
	// Text is the body of the statement's Parse message after the name, or nil if the body is not kept.
	Text []byte
	// Outcome is known only with resolve_commits.
	Outcome commitoutcome.Statement

	mayExist, mayMultiCommit bool
	// mayBeGone says that the name may be free, so that SQL's PREPARE could take it.
	mayBeGone bool
	// batch and position say where in the conversation its Parse was sent.
	batch, position uint32
}

func (s SessionModeStatement) certainlyExists() bool { return s.mayExist && !s.mayBeGone }

// parsedBefore reports whether the statement's Parse was sent before the given position of the conversation. Positions wrap around.
func (s SessionModeStatement) parsedBefore(position uint32) bool {
	return int32(s.position-position) < 0
}

// mergeAlternative returns the facts that are certain about a name that may refer to either s or other.
func (s SessionModeStatement) mergeAlternative(other SessionModeStatement) SessionModeStatement {
	s.mayBeGone = !s.certainlyExists() || !other.certainlyExists()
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
		s.Outcome = commitoutcome.Statement{}
	}
	s.mayMultiCommit = s.mayMultiCommit || other.mayMultiCommit
	return s
}

// SessionModeStatements tracks the prepared statements of one lease in session mode.
type SessionModeStatements struct {
	server *conversation.Conversation
	// ifAllSucceed has the statements that exist if every message sent so far succeeds. ifUnansweredFail has an entry for each name that an
	// unanswered message changes, with the statement that remains if those messages fail.
	ifAllSucceed, ifUnansweredFail map[string]SessionModeStatement
	// overflow merges the facts of all statements that had to be left out of the table.
	overflow SessionModeStatement
	// hasMultiCommit is set once any statement has had the trait sqltext.MayCommitPartway.
	hasMultiCommit bool
	// keepsAllTexts is set if each Bind must be checked for code that resets a startup setting.
	keepsAllTexts bool
	// MayHaveSQLPrepared is set once the client may have run the SQL command PREPARE, which can take any free name without Fencepost seeing
	// it.
	MayHaveSQLPrepared bool
}

// SessionModeStatements returns the lease's table of prepared statements. The table is created at the first call, so that a client with
// only ordinary unnamed statements needs none.
func (l *Lease) SessionModeStatements() *SessionModeStatements {
	if l.sessionStatements == nil {
		unnamed := map[string]SessionModeStatement{"": {mayExist: true}}
		l.sessionStatements = &SessionModeStatements{server: l.Server, ifAllSucceed: unnamed, ifUnansweredFail: map[string]SessionModeStatement{}}
		l.sessionStatements.keepsAllTexts = l.LacksLoginSettings()
	}
	return l.sessionStatements
}

// needsSessionStatements reports whether a message requires the lease to track its prepared statements in a SessionModeStatements table.
// That is true for a named Parse, and for SQL that may run PREPARE. It is also true for an unnamed Parse whose SQL may commit partway or
// needs the local responder (see MaySignalServerProcess).
func needsSessionStatements(m *request.Message, facts *sqltext.Facts) bool {
	if m.Type != wire.MsgParse {
		return m.Type == wire.MsgQuery && facts.MayAffectSession(mayRunSQLPrepare)
	}
	isNotable := MaySignalServerProcess(*facts) || facts.Has(sqltext.MayCommitPartway) || facts.MayAffectSession(mayRunSQLPrepare)
	return isNotable || !m.IsUnnamedParse()
}

// Find returns the statement that a Bind of this name would get now.
func (s *SessionModeStatements) Find(name []byte) SessionModeStatement {
	s.confirmAnsweredChanges()
	name = request.TruncateName(name)
	found, isListed := s.ifAllSucceed[string(name)]
	if !isListed {
		found = s.overflow
	}
	isInThisBatch := isListed && found.batch == s.server.BatchNumber() // If the statement's Parse in the same batch fails, the server skips the Bind.
	if earlier, isUnanswered := s.ifUnansweredFail[string(name)]; isUnanswered && !isInThisBatch {
		found = found.mergeAlternative(earlier)
	}
	if len(name) > 0 && found.mayBeGone && s.MayHaveSQLPrepared {
		found.Text = nil
	}
	return found
}

// NoteSent updates the table for a message that is being sent to the server. facts describe the message's SQL text, if it has one.
func (s *SessionModeStatements) NoteSent(m request.Message, facts sqltext.Facts) {
	s.confirmAnsweredChanges()
	switch {
	case s.server.SkipsUntilSync():
	case m.Type == wire.MsgClose:
		if object, isWellFormed := m.AsDescribeOrClose(); isWellFormed && object.IsStatement() {
			s.setStatement(request.TruncateName(object.Name), SessionModeStatement{}, maxSessionModeStatements)
		}
	case m.HasSQL():
		s.MayHaveSQLPrepared = s.MayHaveSQLPrepared || facts.MayAffectSession(mayRunSQLPrepare)
		// A text that could not be analysed has DeallocatesAll, but not MayUnpinSession. Requiring both effects excludes such a text.
		dropsAll := facts.MayAffectSession(sqltext.DeallocatesAll) && facts.MayAffectSession(sqltext.MayUnpinSession)
		if dropsAll || facts.MayAffectSession(sqltext.DeallocatesSome) {
			s.markAllMaybeGone()
		}
		if m.Type == wire.MsgParse {
			s.noteParse(m, facts)
		}
		// A DEALLOCATE in a Parse may never be executed, so it must not remove a statement that may commit partway.
		if name := []byte(facts.DeallocatedName()); len(name) > 0 && (m.Type == wire.MsgQuery || !s.Find(name).mayMultiCommit) {
			s.setStatement(name, SessionModeStatement{}, maxSessionModeStatements)
		}
	}
}

// markAllMaybeGone marks every prepared statement as possibly deallocated. It is called for SQL that visibly deallocates statements, other
// than just one given by name. The client may send a PREPARE before that SQL is answered.
func (s *SessionModeStatements) markAllMaybeGone() {
	for name, statement := range s.ifAllSucceed {
		statement.mayBeGone = true
		s.ifAllSucceed[name] = statement
	}
}

func (s *SessionModeStatements) noteParse(m request.Message, facts sqltext.Facts) {
	statement := SessionModeStatement{mayExist: true, mayMultiCommit: facts.Has(sqltext.MayCommitPartway), batch: s.server.BatchNumber()}
	_, statement.position = s.server.PendingPositions()
	s.hasMultiCommit = s.hasMultiCommit || statement.mayMultiCommit
	parse, isWellFormed := m.AsParse()
	if parse.Text == nil { // The statement's name has not arrived yet, so the Parse may take any free name.
		s.overflow = SessionModeStatement{mayExist: true, mayMultiCommit: s.hasMultiCommit}
		maps.DeleteFunc(s.ifAllSucceed, func(name string, listed SessionModeStatement) bool {
			_, isUnanswered := s.ifUnansweredFail[name]
			return name == "" || isUnanswered || !listed.certainlyExists()
		})
		return
	}
	if isWellFormed && s.keepsText(parse, facts) {
		statement.Text = bytes.Clone(parse.Text)
	}
	maxNames := maxSessionModeStatements
	if MaySignalServerProcess(facts) {
		maxNames += maxLongResponderTexts
	}
	s.setStatement(parse.Name, statement, maxNames)
}

func (s *SessionModeStatements) keepsText(parse request.Parse, facts sqltext.Facts) bool {
	isNamed, isShort := len(parse.Name) > 0, len(parse.Text) <= maxSessionModeTextBytes
	if s.keepsAllTexts && isNamed {
		return len(parse.Text) <= sqltext.MaxAnalyzedBytes
	}
	if !MaySignalServerProcess(facts) || len(parse.Text) > maxResponderTextBytes {
		return isNamed && isShort
	}
	return !isNamed || isShort || s.countLongTexts() < maxLongResponderTexts
}

func (s *SessionModeStatements) countLongTexts() (count int) {
	for _, statement := range s.ifAllSucceed {
		if len(statement.Text) > maxSessionModeTextBytes {
			count++
		}
	}
	return count
}

// setStatement records a Parse, or a Close or DEALLOCATE if statement is the zero value. If the table already has maxNames names, a new
// named statement is merged into s.overflow instead.
func (s *SessionModeStatements) setStatement(name []byte, statement SessionModeStatement, maxNames int) {
	key := string(name)
	before, isListed := s.ifAllSucceed[key]
	if !isListed && key != "" && max(len(s.ifAllSucceed), len(s.ifUnansweredFail)) >= maxNames {
		s.addToOverflow(statement)
		return
	}
	if !isListed {
		before = s.overflow
	}
	if earlier, isUnanswered := s.ifUnansweredFail[key]; isUnanswered {
		before = before.mergeAlternative(earlier)
	}
	s.ifUnansweredFail[key] = before
	s.ifAllSucceed[key] = statement
	if !statement.mayExist {
		delete(s.ifAllSucceed, key)
	}
}

func (s *SessionModeStatements) addToOverflow(statement SessionModeStatement) {
	s.overflow = s.overflow.mergeAlternative(SessionModeStatement{mayExist: statement.mayExist, mayMultiCommit: statement.mayMultiCommit})
}

// SetCommitClassification stores what resolve_commits knows about a prepared statement's SQL, such as whether it may write, in the statement's field
// Outcome. NoteSent must have just recorded the statement's Parse.
func (s *SessionModeStatements) SetCommitClassification(name []byte, described commitoutcome.Statement) {
	_, isUnanswered := s.ifUnansweredFail[string(name)]
	if statement, isListed := s.ifAllSucceed[string(name)]; isListed && isUnanswered {
		statement.Outcome = described
		s.ifAllSucceed[string(name)] = statement
	}
}

// confirmAnsweredChanges makes the pending changes final once the server has answered every message. It need not look for errors, because
// noteFailure has already dealt with the changes that an error affects.
func (s *SessionModeStatements) confirmAnsweredChanges() {
	if len(s.ifUnansweredFail) > 0 && s.server.AllAnswered() && !s.server.SkipsUntilSync() {
		clear(s.ifUnansweredFail)
	}
}

// noteFailure updates the table for answers that contain an error. A Parse that was sent before the failed message has succeeded. Any other
// pending change may have failed, or may have been skipped.
func (s *SessionModeStatements) noteFailure(answers conversation.Answers) {
	isNameTaken := slices.ContainsFunc(answers, isDuplicateStatementError)
	failure := s.server.LastErrorPosition()
	isOnlyFailure := !s.server.CannotMatchAnswers() && !slices.ContainsFunc(answers[slices.IndexFunc(answers, isError)+1:], isError)
	for name, earlier := range s.ifUnansweredFail {
		latest, isListed := s.ifAllSucceed[name]
		if isListed && isOnlyFailure && latest.parsedBefore(failure) {
			continue
		}
		either := latest.mergeAlternative(earlier)
		if isNameTaken && !earlier.certainlyExists() { // A statement that the table does not know may have this name.
			either = either.mergeAlternative(SessionModeStatement{mayExist: true})
		}
		if !isListed && len(s.ifAllSucceed) >= maxSessionModeStatements/2 { // Names that are probably closed must not fill the table.
			s.addToOverflow(either)
		} else {
			s.ifAllSucceed[name] = either
		}
	}
	clear(s.ifUnansweredFail)
}

func isError(a conversation.Answer) bool { return a.StartsMessage(wire.MsgErrorResponse) }

func isDuplicateStatementError(a conversation.Answer) bool {
	return isError(a) && string(a.ErrorFields().Code) == pgerr.DuplicatePreparedStatement
}

// noteDeallocateAll updates the table after a successful DEALLOCATE ALL or DISCARD ALL. It keeps the statements whose Parse is still
// unanswered, because they were sent after that command.
func (s *SessionModeStatements) noteDeallocateAll() {
	oldestOpen, _ := s.server.PendingPositions()
	maps.DeleteFunc(s.ifAllSucceed, func(name string, statement SessionModeStatement) bool {
		_, isUnsettled := s.ifUnansweredFail[name]
		return name != "" && (!isUnsettled || statement.parsedBefore(oldestOpen))
	})
}
