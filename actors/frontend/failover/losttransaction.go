package failover

import (
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// When a connection is lost inside a transaction that has certainly not committed, the session stays open if it can, in phase
// TransactionLost and without a connection. If the transaction has only read, it may be replayed on another server when the client sends
// its next request. Otherwise the client sees what PostgreSQL shows in a failed transaction: errors, until it rolls back.

// replayedParameters tracks the ParameterStatus values that the client has been sent, so that they stay correct while its transaction is
// run again on another connection.
type replayedParameters struct {
	// knownToClient has the values of the untracked parameters that the client was last sent. Unlike tracked parameters, these do not
	// follow the client to another connection.
	knownToClient serversession.ParamValues
	// areUncertain is set if a parameter has changed in the lost transaction. It is cleared when the Recovery's check shows that no
	// statement of the transaction can have made the change. Until then it is unknown which value the session would have after a rollback,
	// so the session cannot go on unless the transaction is replayed.
	areUncertain bool
}

// onTransactionLost ends the lease of a lost transaction. history is nil if the transaction cannot be replayed, and reason then says why.
func (h *Handler) onTransactionLost(lost *connectionLoss, history *replay.TransactionHistory, reason replay.Reason) NextAction {
	l := lost.session.Snapshot().Lease
	lost.transaction.ClientSawFailure = l.Server.TxStatus() == wire.TxFailed
	lost.transaction.AwaitsBegin = !l.InTransaction()
	lost.parameters = replayedParameters{knownToClient: l.Backend.Session.UntrackedParams(), areUncertain: l.Journal.ParameterReported()}
	if l.Backend.HasPrelude() { // The ParameterStatus messages of a request with a prelude are held back until the request ends.
		lost.parameters.knownToClient = l.Session.Untracked
	}
	lost.session.DiscardBackend()
	h.loss = lost
	if history == nil {
		return lost.failTransaction(lost.recordFailure(reason, ""))
	}
	lost.transactionReplayPlan = &recovery.Plan{History: history}
	return lost.failTransaction(lost.outcome.Tell(lost.causeText)) // the loss is not recorded yet, because the client may never see this error
}

// EmulateFailedTransaction makes the Handler answer the client's messages as in a failed transaction. It is for a transaction that no
// server has any more, although no connection was lost, so no loss is recorded. e is the error for the client's next request, unless
// clientHadError says that the client has already had an error for the transaction.
func (h *Handler) EmulateFailedTransaction(s Session, e *pgerr.Error, clientHadError bool) NextAction {
	h.loss = &connectionLoss{Client: s.Snapshot().Client, session: s, outcome: replay.RolledBack, isRecorded: true}
	if clientHadError {
		h.loss.transaction.NoteLossReported()
	}
	return h.loss.failTransaction(e)
}

// failTransaction enters the state transactionLost, in which the Handler answers the client's messages. e is the error for the first
// request that is refused.
func (l *connectionLoss) failTransaction(e *pgerr.Error) NextAction {
	l.setState(transactionLost)
	l.transaction.LossError = e
	return NextAction{FailTransaction, e}
}

// TransactionError returns the error for the first request that is refused in the lost transaction. The Handler must have a lost
// transaction.
func (h *Handler) TransactionError() *pgerr.Error { return h.loss.transaction.LossError }

// AwaitsRollback reports whether the session has a lost transaction that the client has not ended yet.
func (h *Handler) AwaitsRollback() bool {
	return h.HasLostTransaction() && !h.loss.transaction.EndedByClient
}

// AnswerInLostTransaction handles the client's message m, which p begins with, while HasLostTransaction is true. It returns the bytes that
// the caller must handle next. If the client's bytes have to wait, it stashes them and returns nil.
func (h *Handler) AnswerInLostTransaction(m request.Message, p []byte) (rest []byte, next NextAction) {
	lost := h.loss
	if lost.transaction.EndedByClient && m.Type != wire.MsgSync { // the batch goes on after its ROLLBACK
		return p, NextAction{Kind: BecomeIdle}
	}
	status := lost.session.Snapshot()
	if lost.transactionReplayPlan != nil {
		if status.replayClient().Classify(p, len(p), true).Kind != replay.KindRollback {
			lost.session.CheckOut(lost.replayDeadline(0))
			return p, lost.startRecovery(*lost.transactionReplayPlan)
		}
		if lost.parameters.areUncertain {
			return nil, NextAction{EndSession, lost.recordFailure(replay.SessionState, "")}
		}
		// A ROLLBACK needs no replay of the transaction, and the client has not noticed the loss.
		lost.transactionReplayPlan = nil
		lost.recordSurvived()
	}

	answer, e := lost.transaction.AnswerMessage(m, lost.session.Statements())
	switch {
	case e != nil:
		status.Buffers.Stash(p)
		return nil, NextAction{FailRequest, e}
	case answer == nil:
		status.Buffers.Stash(p)
		return nil, NextAction{}
	}
	status.Buffers.Write(answer)
	if lost.transaction.EndedByClient && m.Type != wire.MsgExecute { // after an Execute, its Sync is still to be answered
		next.Kind = BecomeIdle
	}
	return p[m.Len():], next
}

// onTransactionReplayed ends the handling of the loss, because the Recovery has replayed the transaction with the same results.
func (h *Handler) onTransactionReplayed() NextAction {
	lost := h.loss
	lost.stopRecovery()
	lost.recordSurvived()
	h.loss = nil
	l := lost.session.Snapshot().Lease
	l.Journal.DropHistory() // a transaction is replayed at most once
	l.Replay = relay.ReplayState{}
	l.ResetCommitTracker()
	return NextAction{Kind: SendRequest}
}

// reportParameters sends the client the ParameterStatus messages among the answers to a replayed request. The client gets none of the other
// answers.
func (l *connectionLoss) reportParameters(answers []byte) {
	status := l.session.Snapshot()
	b, parameters := status.Lease.Backend, &l.parameters
	var reports []byte
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgParameterStatus {
			reports = append(reports, m.Whole...)
		}
	}
	// A server reports only its own changes, and not the values in which it differs from the lost server. A value that is sent twice does
	// no harm.
	knownToClient := serversession.ReportedParams{Tracked: status.State.Tracked, Untracked: parameters.knownToClient}
	reports = append(reports, l.Deps.TrackedParams.ParameterStatusDiff(knownToClient, b.Session.ReportedParams())...)
	if len(reports) > 0 {
		status.Buffers.Write(reports)
	}
	status.State.Tracked = b.Session.TrackedParams()
	parameters.knownToClient = b.Session.UntrackedParams()
}
