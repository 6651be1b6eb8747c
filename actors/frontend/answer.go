package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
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
	l.NoteSeen(&seen)
	switch {
	case seen.Channels == backend.Notified:
		f.notifiedOnOwnConnection(answers[0].Bytes)
	case seen.Skipped:
		f.preludeFailed(pool.Dirty)
	case f.phase == phase.Asking:
		f.ownAnswer(answers)
	case l.reuse.IsUndecided():
		f.answerToReusedParse(answers, &seen)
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

// answer passes on what the server says to the client's requests.
func (f *Frontend) answer(answers conversation.Answers, seen *backend.Seen) {
	l := f.lease
	l.CountAnswer(answers, seen)
	if f.loss != nil {
		f.answerToReplay(answers)
	}
	if seen.Channels == backend.Listened && f.Mode != shared.Session {
		f.noteListen()
	}
	answers = l.PassAnswers(answers, seen)
	for len(answers) > 0 {
		f.midAnswer = answers[len(answers)-1].IsUnfinished
		var run []byte
		run, answers = answers.FirstRun()
		f.Stats.Sent += uint64(len(run))
		f.Conn.Write(run)
	}
	f.afterAnswer(seen)
}

func (f *Frontend) answerToReusedParse(answers conversation.Answers, seen *backend.Seen) {
	answers, mustRetry := f.lease.reuse.Answer(answers, seen)
	switch {
	case mustRetry:
		f.retry(outdatedParse, pool.Clean)
	case answers != nil || seen.SuccessWithheld:
		f.answer(answers, seen)
	}
}

// afterAnswer goes on when the client has been sent a part of its answers.
func (f *Frontend) afterAnswer(seen *backend.Seen) {
	if seen.Failed {
		f.failures++
	}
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
	if isIdleInsideBatch := l.Server.NeedsSync() && l.Server.Answered(); isIdleInsideBatch {
		f.requested = f.Now()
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
	return eventloop.Spent(f.Conn) && f.Now().Sub(f.requested) > unreadLimit
}

// requestsAnswered is called for n ReadyForQuery messages. It counts the requests, and the transaction if that is over.
func (f *Frontend) requestsAnswered(n int) {
	l, now := f.lease, f.Now()
	took := now.Sub(f.requested)
	f.Stats.Queries += uint64(n)
	f.Stats.QueryTime += took
	f.Stats.Query.Observe(took)
	f.requested = now
	f.session.InspectionFailed = false
	l.pinsAreChecked = false
	l.timeout.hasCancelled = false
	l.timeout.flushSent = false
	if l.Server.AtRest() {
		l.ForgetCommits()
	}

	status := l.Server.Status()
	if status == wire.TxIdle {
		f.followsLongTransaction = now.Sub(f.txBegan) >= longTransaction
	}
	switch {
	case status == wire.TxIdle && l.timesTransaction:
		f.countTransaction(now.Sub(f.txBegan))
		f.txBegan = now
		l.waited = 0
		l.timesTransaction = l.outlastsTransaction()
	case status != wire.TxIdle && f.Mode == shared.Statement && !f.loss.is(guarded):
		f.fail(pgerr.StatementMode())
	}
}

func (f *Frontend) countTransaction(took time.Duration) {
	f.Stats.Transactions++
	f.Stats.TransactionTime += took
	f.Stats.Transaction.Observe(took)
}
