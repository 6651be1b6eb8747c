package failover

import (
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// This file handles the moment at which the connection is lost. It gathers the facts, has package replay decide, and starts to carry out
// the decision.

// ConnectionLost ends the session's lease, because its connection has ended or its server is no longer the primary. The parameter why
// describes the loss in a sentence for the client's error.
func (h *Handler) ConnectionLost(s Session, why string) NextAction {
	if h.loss != nil && !h.loss.isInState(resent) {
		return h.onReplacementLost()
	}
	if next, isResolvable := h.resolveCommit(s, why); isResolvable {
		return next
	}
	return h.decideAfterLoss(s, why)
}

// decideAfterLoss has package replay decide what happens to the client's request and transaction, and carries out the decision.
func (h *Handler) decideAfterLoss(s Session, why string) NextAction {
	status := s.Snapshot()
	journal := status.Lease.Journal
	facts, unanswered := h.gatherLossFacts(&status)
	decision := replay.Decide(facts)
	var history *replay.TransactionHistory
	if decision.Action == replay.FailBlock && !facts.CrashedServer {
		history = status.repeatableHistory(facts, unanswered)
	}
	if journal.ParameterReported() && history == nil {
		// The server has reported a new value for a parameter. Only a replay of the transaction could show that a reload of the server, and
		// not the client, has changed it. There will be no replay, so the value counts as state of the lost session.
		facts.Stateful = true
		decision = replay.Decide(facts)
	}

	h.loss = nil // this may be the loss of a request that was resent
	lost := newLoss(s, why, unanswered)
	lost.outcome = decision.Outcome
	lost.isRecoveryConflict = status.IsRecoveryConflict
	if status.mustCheckBuiltinNames(unanswered.BuiltinsOnly, facts, decision) {
		return h.startBuiltinNameCheck(lost, decision)
	}
	switch decision.Action {
	case replay.Prove:
		return h.replayRequest(lost, recovery.Plan{ReadSQL: unanswered.LastStatementText, TrustedFunctions: status.Route.Failover.Functions})
	case replay.Resend:
		return h.replayRequest(lost, recovery.Plan{})
	case replay.End:
		s.DiscardBackend()
		e := lost.recordFailure(decision.Reason, "").Fatal()
		if isIdleInTransaction := facts.Kind == replay.KindNoRequest && decision.Outcome == replay.RolledBack && !facts.Forwarded; isIdleInTransaction {
			return NextAction{EndAtNextMessage, e}
		}
		return NextAction{EndSession, e}
	}

	// The session goes on without sending the request again. The request goes back into the stash, where an error can answer it.
	sent, _ := journal.CurrentRequest()
	s.RestashUnanswered(sent)
	if decision.Action == replay.FailBlock {
		return h.onTransactionLost(lost, history, decision.Reason)
	}
	s.DiscardBackend()
	if decision.Action == replay.Move {
		lost.recordSurvived()
		return NextAction{Kind: BecomeIdle}
	}
	return NextAction{FailRequest, lost.recordFailure(decision.Reason, "")}
}

// RecordLossBeforeInspection records that the server connection was lost after the client had its answer, but before Fencepost knew what the
// request had left in the session. It returns the error with which the client's session ends.
func RecordLossBeforeInspection(c *client.Client, why string, wasInTransaction bool) *pgerr.Error {
	lost := connectionLoss{Client: c, causeText: why, request: replay.RequestSummary{Kind: replay.KindNoRequest}, outcome: replay.NoWork}
	if wasInTransaction {
		lost.outcome = replay.RolledBack
	}
	return lost.recordFailure(replay.SessionState, "")
}

// ActionIfLost returns what package replay would decide if the session lost its connection now.
func (h *Handler) ActionIfLost(status SessionSnapshot) replay.Action {
	facts, _ := h.gatherLossFacts(&status)
	return replay.Decide(facts).Action
}

// MayHaveCommitted reports whether a request that the server has not answered has committed or may still commit.
func (h *Handler) MayHaveCommitted(status SessionSnapshot) bool {
	if h.RunsReadOnlyReplay() {
		return false
	}
	facts, _ := h.gatherLossFacts(&status)
	facts.Unsent = false   // this connection lives on, so bytes that have not left for the server yet will still be sent
	facts.Cancelled = true // the end of the session may cancel the request
	return replay.Decide(facts).Outcome == replay.Unknown
}

// repeatableHistory returns the requests that must be replayed to restore the lost transaction, or nil if the transaction cannot be
// replayed.
func (status *SessionSnapshot) repeatableHistory(facts replay.Loss, unanswered replay.RequestSummary) *replay.TransactionHistory {
	l := status.Lease
	switch {
	case l.Backend.BeginIsUnanswered():
		// The BEGIN was deferred, and travelled with the request. Had it been sent by itself, the loss would have hit only the BEGIN, which
		// is safe to send again. So this case does not need failover_replay_transactions.
		return l.Journal.HistoryOfDeferredBegin(l.Backend.QueuedBegin().Modes, unanswered)
	case facts.Status == wire.TxOpen && status.Route.Failover.Transactions:
		return l.Journal.CopyHistoryForReplay(unanswered, status.replayClient())
	}
	return nil
}

func (status *SessionSnapshot) replayClient() replay.Classifier {
	return replay.Classifier{Reader: status.Reader, Prepared: status.State.PreparedLookup()}
}

// gatherLossFacts returns the facts from which package replay would decide if the connection were lost now, and the request that would be
// unanswered.
func (h *Handler) gatherLossFacts(status *SessionSnapshot) (replay.Loss, replay.RequestSummary) {
	l, session := status.Lease, status.State
	journal, server := l.Journal, l.Server
	var unanswered replay.RequestSummary
	if isBetweenRequests := server.IsBetweenRequests() && !status.RequestIsMidMessage; isBetweenRequests {
		// the last request is over, and must not count
		journal.BeginRequest(&status.Route.Failover, l.InTransaction(), session.UninspectedChanges != nil)
		unanswered.Kind = replay.KindNoRequest
	} else if sent, kept := journal.CurrentRequest(); kept && !journal.AnswerHasBegun() {
		unanswered = status.replayClient().Classify(slices.Concat(sent, status.Buffers.Stashed()), len(sent), l.InTransaction())
	}
	_, kept := journal.CurrentRequest()
	if !kept && !journal.AnswerHasBegun() && l.CommitTracker.ReliesOnBegin() {
		unanswered = replay.RequestSummary{Kind: replay.KindBeginAndMore, ReliesOnBegin: true}
	}
	if l.NothingRanBeforeLongParse() { // the request has had no effect, but it cannot be sent again
		unanswered = replay.RequestSummary{Kind: replay.KindPrepareOnly}
		kept = false
	}
	unanswered.BuiltinsOnly = status.builtinsOfTransaction()
	hasState := status.Mode == shared.SessionMode || session.Pins != 0 || journal.SessionChanged()
	// Statement mode ends a session whose request leaves a transaction open.
	wouldBeRefused := status.Mode == shared.StatementMode && unanswered.Kind == replay.KindBeginAndMore
	hasAllAnswers := l.Backend.LastCode() != "" // A server announces its end after all its answers.
	return replay.Loss{
		Kind:   unanswered.Kind,
		Status: server.TxStatus(),
		// if answers cannot be matched with messages, it is unknown what the server has answered
		Uncommitted: !l.CommitTracker.MayCommit() && !server.CannotMatchAnswers(),
		Forwarded:   journal.AnswerHasBegun() || status.AnswerIsMidMessage,
		TooLong:     !kept,
		Stateful:    hasState || status.HasUnfinishedReset,
		Ending:      status.IsEnding || status.ClientHasTerminated || wouldBeRefused,
		Disabled:    !status.Route.Failover.Enabled,
		Cancelled:   journal.Cancelled(),
		Again:       h.loss != nil,
		Unsent:      l.Backend.IsRequestHeldBack() && h.loss == nil,
		NothingRan:  !l.RequestMayHaveRun,

		ReliesOnBegin:  unanswered.ReliesOnBegin,
		HasTimeout:     unanswered.ReliesOnBegin && !hasAllAnswers && l.MayHaveStatementTimeout(),
		TimedOutInPool: l.Backend.TimedOutInPool(),
		CrashedServer:  RequestCrashedServer(status.Client, l.Backend.Host(), l.Backend.ClosedWithoutWarningAt()),
	}, unanswered
}
