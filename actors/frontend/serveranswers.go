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

// This file forwards the server's answers to the client.

// ServerData implements backend.Holder.
func (f *Frontend) ServerData(answers conversation.Answers, seen backend.AnswerSummary) {
	l := f.lease
	l.NoteTransactionProgress(&seen)
	switch {
	case seen.ListenEvent == backend.GotNotification:
		f.onBackendNotification(answers[0].Bytes)
	case seen.PreludeFailed:
		f.retryAfterFailedPrelude(pool.Dirty)
	case f.phase == phase.Asking:
		f.collectInternalQueryAnswers(answers)
	case seen.GuardAnswered:
		f.advanceAfterAnswer()
	case l.autoPrepare.AwaitsFirstAnswer():
		f.onAutoPreparedAnswers(answers, &seen)
	default:
		f.forwardAnswers(answers, &seen)
	}
	f.endTurn()
}

// ServerDrained implements backend.Holder. It is called when the server accepts more bytes again.
func (f *Frontend) ServerDrained() {
	if f.phase == phase.Active {
		f.advanceAfterAnswer()
	}
	f.endTurn()
}

// forwardAnswers writes the server's answers to the client, and updates the session from them.
func (f *Frontend) forwardAnswers(answers conversation.Answers, seen *backend.AnswerSummary) {
	l := f.lease
	l.RecordAnswerStats(answers, seen)
	if f.failover.IsHandlingLoss() {
		f.failover.OnReplayAnswers(answers)
	}
	if seen.ListenEvent == backend.RanListen && f.Mode != shared.SessionMode {
		f.noteListen()
	}
	answers = l.ProcessAnswers(answers, seen)
	for len(answers) > 0 {
		f.midAnswer = answers[len(answers)-1].IsUnfinished
		var run []byte
		run, answers = answers.ContiguousPrefix()
		f.Stats.Sent += uint64(len(run))
		f.Conn.Write(run)
	}
	f.afterAnswer(seen)
}

// onAutoPreparedAnswers handles the first answers to a request that package autoprepare has rewritten. It retries the request if the server
// has refused the Bind of a cached statement.
func (f *Frontend) onAutoPreparedAnswers(answers conversation.Answers, seen *backend.AnswerSummary) {
	answers, mustRetry := f.lease.autoPrepare.FilterFirstAnswers(answers, seen)
	switch {
	case mustRetry:
		f.retry(outdatedParse, pool.Clean)
	case answers != nil || seen.CommitWithheld:
		f.forwardAnswers(answers, seen)
	}
}

// afterAnswer advances the session after the client has been sent some of its answers.
func (f *Frontend) afterAnswer(seen *backend.AnswerSummary) {
	if seen.HasError {
		f.failures++
	}
	l := f.lease
	switch {
	case seen.CommitWithheld:
		f.fail(pgerr.CancelledTooLate())
	case seen.HasRows && seen.ReadyCount == 0 && f.hasNoReaderForRows():
		f.terminated = true // As on a server, a statement that cannot deliver its rows ends the session, and the client's later requests do not run.
		f.vanish(nil)
	case seen.ReadyCount > 0:
		f.countAnsweredRequests(seen.ReadyCount)
	}
	if isIdleInsideBatch := l.Server.NeedsSync() && l.Server.AllAnswered(); isIdleInsideBatch {
		f.requested = f.Now()
		l.timeout.hasCancelled = false
	}
	if f.failover.RunsReadOnlyReplay() {
		f.relayReplayed()
	}
	if f.phase == phase.Active {
		f.advanceAfterAnswer()
	}
}

// abandonedRowsTimeout is how long after a request the server's rows are still read for a client that has sent Terminate and closed its
// socket.
const abandonedRowsTimeout = 2 * time.Second

func (f *Frontend) hasNoReaderForRows() bool {
	return eventloop.HasInputAfterClose(f.Conn) && f.Now().Sub(f.requested) > abandonedRowsTimeout
}

// countAnsweredRequests is called when n ReadyForQuery messages have arrived. It counts the requests, and also the transaction if it has
// ended. In statement mode it ends a session that has left a transaction open.
func (f *Frontend) countAnsweredRequests(n int) {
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
	if l.Server.IsBetweenRequests() {
		l.ResetCommitTracker()
	}

	status := l.Server.TxStatus()
	if status == wire.TxIdle {
		f.followsLongTransaction = now.Sub(f.txBegan) >= longTransactionAge
	}
	switch {
	case status == wire.TxIdle && l.isTimingTransaction:
		f.countTransaction(now.Sub(f.txBegan))
		f.txBegan = now
		l.checkoutWait = 0
		l.isTimingTransaction = l.continuesAfterTransaction()
	case status != wire.TxIdle && f.Mode == shared.StatementMode && !f.failover.RunsReadOnlyReplay():
		f.fail(pgerr.StatementMode())
	}
}

func (f *Frontend) countTransaction(took time.Duration) {
	f.Stats.Transactions++
	f.Stats.TransactionTime += took
	f.Stats.Transaction.Observe(took)
}
