package relay

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// NoteSeen notes what matters in any answer, also in one to a query of Fencepost's own.
func (l *Lease) NoteSeen(seen *backend.Seen) {
	l.RolledBack = l.RolledBack || seen.Failed || seen.RolledBack
	l.DDL.hasDropped = l.DDL.hasDropped || seen.Dropped
	if seen.Ready > 0 && l.Server.AtRest() {
		l.writes.isUnanswered = false
		l.stepwiseIsUnanswered = false
	}
}

// NoteSessionAnswers notes what a chunk of answers says about the client's session.
func (l *Lease) NoteSessionAnswers(seen *backend.Seen) {
	session := l.Session
	if seen.DroppedOrLoaded {
		if seen.StatementsDropped {
			l.noteStatementsDropped()
		}
		if seen.Loaded {
			l.noteLoaded()
		}
	}
	if session.Changes != nil {
		if seen.Channels == backend.Discarded {
			session.Changes.NoteDiscarded()
		}
		session.Changes.Answered(seen.Set, l.Server.AtRest())
	}
	if seen.ParamsChanged {
		session.Params = l.Backend.Params()
		l.Journal.NoteParameter()
	}
	l.AwaitsAnswers = l.AwaitsAnswers && l.StillAwaitsAnswers()
}

func (l *Lease) noteStatementsDropped() {
	if l.Session.Names != nil {
		l.Session.Names.Cleared()
	}
	if l.sessionStatements != nil {
		l.sessionStatements.cleared()
	}
}

// noteLoaded notes the command tag of a LOAD. The text can hide one from Fencepost, for example with standard_conforming_strings = off.
func (l *Lease) noteLoaded() {
	switch {
	case l.Mode == shared.Session:
		l.noteHiddenState(true)
	case !l.Session.Changes.May(sqltext.Loads):
		l.NoteEffects(&sqltext.Report{Does: sqltext.Sticks | sqltext.Lasts}, &catalog.Reach{})
	}
}

func (l *Lease) noteFailure(answers conversation.Answers) {
	if l.HasForeignTempBuffers() {
		l.noteRefusedTempBuffers(answers)
	}
	if l.sessionStatements != nil {
		l.sessionStatements.failed(answers)
	}
}

// StillAwaitsAnswers reports whether a message that waits for answers must go on waiting.
func (l *Lease) StillAwaitsAnswers() bool {
	if l.awaitsHiddenReset() {
		return true
	}
	names, statements, server := l.Session.Names, l.Backend.Statements(), l.Server
	// No answer would help if the server has lost track, and none will come while the server waits for COPY data.
	if names == nil || server.HasLostTrack() || server.CopyingIn() {
		return false
	}
	return statements.Asked() || names.Unsure(statements) || names.UnnamedUnsure(statements)
}

// ReadyIdle is the ReadyForQuery that ends a transaction.
var ReadyIdle = wire.AppendReadyForQuery(nil, wire.TxIdle)

// PassAnswers notes the server's answers to the client's requests, and returns those that the client gets.
func (l *Lease) PassAnswers(answers conversation.Answers, seen *backend.Seen) conversation.Answers {
	if l.Journal.Answered(answers) {
		l.Commits.NoteBegun()
	}
	// Other sessions must learn of a change before this client can hear of its commit and tell them.
	if l.answerMayConcernDDL(seen) {
		l.noteDDLAnswers(seen)
	}
	if seen.ChangedLogins || l.logins.isCarriedOut {
		l.noteLoginChanges(seen)
	}
	if seen.Failed {
		l.noteFailure(answers)
	}
	for _, feature := range l.Features {
		answers = feature.Answered(answers, *seen)
	}
	l.NoteSessionAnswers(seen)
	if seen.Ready > 0 && l.MayHaveRun {
		l.MayHaveRun = !l.Server.AtRest() && l.nextRequestMayHaveRun(answers)
	}
	return answers
}

// nextRequestMayHaveRun is for a pipeline. It reports whether code may have run after the last ReadyForQuery among these answers.
func (l *Lease) nextRequestMayHaveRun(answers conversation.Answers) bool {
	if l.Server.MayRunCode() || l.Backend.IsExchanging() {
		return true
	}
	for _, answer := range slices.Backward(answers) {
		switch answer.Type {
		case wire.MsgParseComplete, wire.MsgParameterDescription, wire.MsgRowDescription, wire.MsgNoData, wire.MsgCloseComplete:
		default:
			return answer.Type != wire.MsgReadyForQuery
		}
	}
	return true
}
