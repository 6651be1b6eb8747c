package failover

import (
	"bytes"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
)

// In a replay the session gets another connection. Its child actor, a recovery.Recovery, decides what must happen on that connection before
// the client's request can be sent again. This file sends the queries that the Recovery asks for, and passes the answers back to it.

// replayRequest ends the lease, and waits for another connection for the request.
func (h *Handler) replayRequest(lost *connectionLoss, plan recovery.Plan) NextAction {
	h.loss = lost
	status := lost.session.Snapshot()
	status.Checkout.Enqueued = lost.Now()
	status.Checkout.Deadline = lost.replayDeadline(status.CheckoutWait)
	sent, _ := status.Lease.Journal.CurrentRequest()
	if lost.commit != nil {
		sent = lost.commit.Request
	}
	lost.session.RestashUnanswered(sent)
	lost.session.RequeueCheckout()
	return lost.startRecovery(plan)
}

// replayDeadline returns the time until which a replay waits for a connection. waitedBefore is how long the request has waited for its
// first connection. Both waits together stay within query_wait_timeout.
func (l *connectionLoss) replayDeadline(waitedBefore time.Duration) monotime.Time {
	left := l.Route.Failover.MaxReconnect
	if l.postponedDecision != nil && !l.Route.Failover.Enabled { // With failover_enabled off, the operator wants the client to fail at once.
		left = min(left, standbyFallbackTimeout)
	}
	if limit := l.Route.Spec.WaitLimit; limit > 0 {
		left = min(left, max(limit-waitedBefore, 0))
	}
	return l.Now().Add(left)
}

func (l *connectionLoss) startRecovery(plan recovery.Plan) NextAction {
	pid, err := l.session.SpawnRecovery(plan)
	if err != nil {
		return NextAction{EndSession, pgerr.Internal(err)}
	}
	l.state = recovering
	l.recovery = pid
	return NextAction{}
}

// RecoveryPID returns the session's Recovery actor while IsRecovering is true, and otherwise nil.
func (h *Handler) RecoveryPID() *actor.PID {
	if !h.IsRecovering() {
		return nil
	}
	return h.loss.recovery
}

// OnReplacementReady lets the Recovery start its work. It is called while IsRecovering is true, when the replacement connection has the
// client's settings.
func (h *Handler) OnReplacementReady() NextAction {
	lost := h.loss
	runsRequestAgain := lost.commit == nil && lost.postponedDecision == nil
	if runsRequestAgain && lost.hasCrashedServer() { // Checked again, because a server that is short of memory can be late in warning of a crash.
		return h.abandonReplay(replay.CrashedServer, "")
	}
	status := lost.session.Snapshot()
	if h.IsResolvingCommit() { // the server may have to be asked again and again, or may wait for a standby
		status.Lease.Backend.WakeHolderAfter(max(status.Checkout.Deadline.Sub(lost.Now()), minCommitCheckTime))
	}
	return lost.sendToRecovery(&recovery.BackendReady{Lease: status.LeaseNumber})
}

func recoveryQuery(messages []byte) *relay.InternalQuery {
	return &relay.InternalQuery{Purpose: relay.ForReplay, Messages: messages, MaxResultBytes: recovery.MaxAnswerBytes}
}

// sendToRecovery sends the Recovery a message, and has the session wait for the Recovery's next command.
func (l *connectionLoss) sendToRecovery(m any) NextAction {
	l.session.RunInternalQuery(recoveryQuery(nil), nil)
	l.Root.Send(l.recovery, m)
	return NextAction{}
}

// HandleRecoveryCommand carries out a command from the Recovery. The caller must have checked that the command is for the session's current
// lease.
func (h *Handler) HandleRecoveryCommand(command recovery.Command) NextAction {
	switch m := command.(type) {
	case *recovery.RunInternalQuery:
		h.loss.runForRecovery(m)
	case *recovery.ReplayRequest:
		h.loss.prepareRequestReplay(m)
		return NextAction{Kind: SendRepeatedRequest}
	case *recovery.Finished:
		return h.onRecoveryFinished(m)
	}
	return NextAction{}
}

func (l *connectionLoss) runForRecovery(m *recovery.RunInternalQuery) {
	l.session.Snapshot().Lease.Replay.InReadOnlyReplay = true
	l.whyUnresolved = m.WhyUnresolved
	if m.ReadHadNoEffect {
		l.outcome = replay.NoEffect
	}
	l.session.RunInternalQuery(recoveryQuery(m.Messages), l.reportToRecovery)
}

func (l *connectionLoss) prepareRequestReplay(m *recovery.ReplayRequest) {
	l.session.Snapshot().Lease.Replay = relay.ReplayState{IsRepeatingTransaction: true, UnsentBytes: m.Request}
	l.parameters.areUncertain = false // the Recovery's check has shown that no statement of the transaction can have set a parameter
	l.session.RunInternalQuery(recoveryQuery(nil), func(answers []byte) NextAction {
		l.reportParameters(answers)
		return l.reportToRecovery(answers)
	})
}

func (l *connectionLoss) reportToRecovery(answers []byte) NextAction {
	lease := l.session.Snapshot().Lease
	return l.sendToRecovery(&recovery.ServerAnswered{
		Answers:      answers,
		TooLong:      bytes.Equal(answers, relay.ResultTooLongError),
		TxStatus:     lease.Server.TxStatus(),
		ResultDigest: lease.Journal.ResultDigest(),
	})
}

// onRecoveryFinished acts on the Recovery's result.
func (h *Handler) onRecoveryFinished(m *recovery.Finished) NextAction {
	lost := h.loss
	switch m.Result {
	case recovery.Resend:
		lost.setState(resent)
		return NextAction{Kind: SendRequest}
	case recovery.OnlyBuiltins:
		lost.request.BuiltinsOnly.HasNoNameClash = true
		return h.abandonReplay(lost.postponedDecision.Reason, "")
	case recovery.CommitResolved:
		return h.onCommitResolved(m.Verdict, m.Primary)
	case recovery.ReplayReadOnly:
		return lost.replayReadOnly()
	case recovery.TransactionRestored:
		return h.onTransactionReplayed()
	}
	return h.abandonReplay(m.Reason, m.Detail)
}

// OnReplayAnswers must be called with the server's answers to a request that was sent again, before they go to the client. It may change
// them.
func (h *Handler) OnReplayAnswers(answers conversation.Answers) {
	switch {
	case h.RunsReadOnlyReplay():
		h.loss.hideReadOnlyTransaction(answers)
	case len(answers) > 0:
		h.loss.recordSurvived()
		h.loss = nil
	}
}

// OnChildStopped is called when a child actor of the session has stopped. It reports whether that child was the Recovery and has failed,
// which is the case if the Handler has not stopped it. The caller must then call AbortRecovery.
func (h *Handler) OnChildStopped(child *actor.PID) (hasFailed bool) {
	if !h.IsRecovering() || !h.loss.recovery.Equal(child) {
		return false
	}
	h.loss.recovery = nil
	return true
}

// onReplacementLost deals with the loss of the connection that was to take the place of a lost one.
func (h *Handler) onReplacementLost() NextAction {
	lost := h.loss
	status := lost.session.Snapshot()
	switch {
	case lost.isInState(recovering) && h.mayTryAnotherConnection(&status):
		lost.session.RequeueCheckout()
		return NextAction{}
	case lost.isInState(rollingBackReplay): // the client has its answer
		return NextAction{Kind: DiscardBackend}
	case lost.isInState(replayingReadOnly) && status.Lease.Journal.AnswerHasBegun():
		lost.session.DiscardBackend()
		return NextAction{EndSession, lost.recordFailure(replay.PartialAnswer, "")}
	}
	return h.abandonReplay(replay.LostAgain, "")
}

// mayTryAnotherConnection reports whether the replay may go on after its replacement connection was lost. It is false if the client's
// transaction was already being repeated on that connection, or if the deadline has passed. It is also false if the connection was
// terminated on purpose, except while a commit is being resolved.
func (h *Handler) mayTryAnotherConnection(status *SessionSnapshot) bool {
	l := status.Lease
	// The query that checks whether a read only reads waits for the same locks as the read. So a pg_terminate_backend() that hits this
	// query is meant for the read. A connection that was dead before it was used differs in that it has answered nothing.
	wasTerminated := l.Backend.LastCode() == pgerr.AdminShutdown && status.InternalQueryHasAnswers && !h.IsResolvingCommit()
	return !l.Replay.IsRepeatingTransaction && !wasTerminated && status.Now() < status.Checkout.Deadline
}

// AbortRecovery gives up the recovery from a lost connection, because the attempt was refused, cancelled or timed out with e. The client
// gets the error for the original loss and not e itself, because e would say that its request was never sent.
func (h *Handler) AbortRecovery(e *pgerr.Error) NextAction {
	if e.Code == pgerr.QueryCanceled {
		return h.abandonReplay(replay.Cancelled, "")
	}
	return h.abandonReplay(replay.NoServer, e.Message)
}

// abandonReplay gives up a replay, and has the client get the error for the original loss.
func (h *Handler) abandonReplay(reason replay.Reason, detail string) NextAction {
	lost := h.loss
	lost.stopRecovery()
	lost.releaseReplacement(reason == replay.LostAgain)
	switch {
	case lost.parameters.areUncertain:
		return NextAction{EndSession, lost.recordFailure(replay.SessionState, detail)}
	case lost.transactionReplayPlan != nil:
		lost.transactionReplayPlan = nil
		return lost.failTransaction(lost.recordFailure(reason, detail))
	}
	h.loss = nil
	return NextAction{FailRequest, lost.recordFailure(reason, detail)}
}

// releaseReplacement ends the lease of the replacement connection, if the session has got one. isLost says that this connection was lost
// too.
func (l *connectionLoss) releaseReplacement(isLost bool) {
	status := l.session.Snapshot()
	lease := status.Lease
	if lease == nil {
		return
	}
	if !isLost && !lease.Replay.IsRepeatingTransaction {
		l.session.CheckInBackend()
		return
	}
	lease.Backend.Statements().Drop() // late answers must not change the client's statements
	l.session.RestashUnanswered(lease.Replay.ReadOnlyRequest)
	l.session.DiscardBackend()
	if lease.Replay.IsRepeatingTransaction {
		status.State.DropUnnamedStatement() // the unnamed statement may be one from the middle of the replayed transaction
	}
}
