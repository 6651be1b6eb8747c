package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file takes the server's answers to the client.

// ServerData implements backend.Holder.
func (f *Frontend) ServerData(answers conversation.Answers, seen backend.Seen) {
	l := f.lease
	l.noteSeen(&seen)
	switch {
	case seen.Channels == backend.Notified:
		f.notifiedOnOwnConnection(answers[0].Bytes)
	case seen.Skipped:
		f.preludeFailed(pool.Dirty)
	case f.phase == phase.Asking:
		f.ownAnswer(answers)
	case l.reuse.isUndecided():
		if forClient := f.answerToReusedParse(answers, &seen); forClient != nil || seen.SuccessWithheld {
			f.answer(forClient, &seen)
		}
	default:
		f.answer(answers, &seen)
	}
	f.endTurn()
}

// ServerDrained implements backend.Holder. The server takes more bytes again.
func (f *Frontend) ServerDrained() {
	if f.phase == phase.Active {
		f.proceed()
	}
	f.endTurn()
}

// noteSeen notes what matters in any answer, also in one to a query of Fencepost's own.
func (l *lease) noteSeen(seen *backend.Seen) {
	l.rolledBack = l.rolledBack || seen.Failed || seen.RolledBack
	l.ddl.hasDropped = l.ddl.hasDropped || seen.Dropped
	if seen.Ready > 0 && l.backend.Conversation().AtRest() {
		l.writes.isUnanswered = false
	}
}

// answer passes on what the server says to the client's requests.
func (f *Frontend) answer(answers conversation.Answers, seen *backend.Seen) {
	l := f.lease
	l.countAnswer(answers)
	if seen.SyntaxError {
		l.usage.HideText()
	}
	if f.loss != nil {
		f.answerToReplay(answers)
	}
	l.journal.Answered(answers)
	if l.standby.isActive && len(answers) > 0 {
		l.noteStandbyAnswer(seen)
	}

	// Other sessions must learn of a change before this client can hear of its commit and tell them.
	if l.answerMayConcernDDL(seen) {
		l.noteDDLAnswers(seen)
	}
	if seen.ChangedLogins || l.logins.isCarriedOut {
		l.noteLoginChanges(seen)
	}

	hasChannels := seen.Channels != 0 || f.listening != nil
	if hasChannels && f.mode != Session {
		f.listening = f.listening.answered(l, seen)
	}
	if f.session.reset != nil {
		answers = f.session.reset.hideAddedAnswers(answers)
	}
	if f.listening != nil {
		answers = f.listening.withholdReady(answers, l.backend.Conversation().Idle() && seen.Ready > 0)
	}
	if len(answers) > 0 {
		f.midAnswer = answers[len(answers)-1].IsUnfinished
	}
	for run := range answers.Runs() {
		f.stats.Sent += uint64(len(run))
		f.conn.Write(run)
	}

	l.noteSessionAnswers(seen)
	l.awaitsAnswers = l.awaitsAnswers && l.stillAwaitsAnswers()
	f.afterAnswer(seen)
}

// afterAnswer goes on when the client has been sent a part of its answers.
func (f *Frontend) afterAnswer(seen *backend.Seen) {
	l := f.lease
	switch {
	case seen.SuccessWithheld:
		f.fail(pgerr.CancelledTooLate())
	case seen.Rows && seen.Ready == 0 && f.hasNoReaderForRows():
		f.terminated = true // as on a server, requests that are not sent yet end with the statement that cannot deliver
		f.vanish(nil)
	case seen.Ready > 0:
		f.requestsAnswered(seen.Ready)
	}
	if tracker := l.backend.Conversation(); tracker.NeedsSync() && tracker.Answered() { // the client is idle inside its batch
		f.requested = f.now()
		l.timeout.hasCancelled = false
	}
	if f.loss.is(guarded) {
		f.relayReplayed()
	}
	if f.phase == phase.Active {
		f.proceed()
	}
}

// unreadLimit is how long rows are read for a client that has sent Terminate and closed its socket.
const unreadLimit = 2 * time.Second

func (f *Frontend) hasNoReaderForRows() bool {
	return eventloop.Spent(f.conn) && f.now().Sub(f.requested) > unreadLimit
}

// noteSessionAnswers notes what a chunk of answers says about the client's session.
func (l *lease) noteSessionAnswers(seen *backend.Seen) {
	session := l.session
	if seen.StatementsDropped && session.names != nil {
		session.names.Cleared()
	}
	if session.changes != nil {
		session.changes.Answered(seen.Set, l.backend.Conversation().AtRest())
	}
	if l.receipts != nil {
		l.noteAnswersForReceipts(seen)
	}
	if seen.ParamsChanged {
		session.Params = l.backend.Params()
		l.journal.NoteParameter()
	}
}

// stillAwaitsAnswers reports whether a message that waits for answers must go on waiting.
func (l *lease) stillAwaitsAnswers() bool {
	if l.session.reset.holdsBack(l.backend) || l.awaitsHiddenReset() {
		return true
	}
	names, statements, tracker := l.session.names, l.backend.Statements(), l.backend.Conversation()
	// No answer would help if the tracker has lost track, and none will come while the server waits for COPY data.
	if names == nil || tracker.HasLostTrack() || tracker.CopyingIn() {
		return false
	}
	return statements.Asked() || names.Unsure(statements) || names.UnnamedUnsure(statements)
}

// requestsAnswered is called for n ReadyForQuery messages. It counts the requests, and the transaction if that is over.
func (f *Frontend) requestsAnswered(n int) {
	l, now := f.lease, f.now()
	took := now.Sub(f.requested)
	f.stats.Queries += uint64(n)
	f.stats.QueryTime += took
	f.stats.Query.Observe(took)
	f.requested = now
	f.session.inspectionFailed = false
	l.timeout.hasCancelled = false
	l.timeout.flushSent = false
	if l.backend.Conversation().AtRest() {
		l.forgetCommits()
	}

	switch status := l.backend.Conversation().Status(); {
	case status == wire.TxIdle && l.timesTransaction:
		f.countTransaction(now.Sub(f.txBegan))
		f.txBegan = now
		l.waited = 0
		l.timesTransaction = l.outlastsTransaction()
	case status != wire.TxIdle && f.mode == Statement && !f.loss.is(guarded):
		f.fail(pgerr.StatementMode())
	}
}

// outlastsTransaction reports whether the lease may go on when the present transaction is over.
func (l *lease) outlastsTransaction() bool {
	return l.session.keepsConnection() || l.sequence.isWanted() || l.awaitsBindOfLongUnnamed()
}

func (c *client) countTransaction(took time.Duration) {
	c.stats.Transactions++
	c.stats.TransactionTime += took
	c.stats.Transaction.Observe(took)
}
