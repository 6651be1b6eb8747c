package failover

import (
	"time"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// With resolve_commits, a session that loses its connection during a commit gets another connection, as for a replay. On that connection
// its Recovery asks the primary whether the transaction has committed. This file starts the inquiry, and gives the client the result.

// minCommitCheckTime is the least time that the primary gets to report the outcome of a commit, even if the connection was granted just
// before the deadline.
const minCommitCheckTime = time.Second

// resolveCommit starts to find out whether the transaction on the lost connection has committed. isResolvable is false unless the
// connection was committing a transaction whose outcome a server can report.
func (h *Handler) resolveCommit(s Session, why string) (next NextAction, isResolvable bool) {
	status := s.Snapshot()
	l, receipts := status.Lease, status.Receipts
	isInsideMessage := status.AnswerIsMidMessage || status.RequestIsMidMessage
	takesReceipts := receipts != nil && l.IsOutsideReplay()
	if !takesReceipts || isInsideMessage || status.ClientHasTerminated || l.Backend.TimedOutInPool() {
		return NextAction{}, false
	}
	commit := receipts.CommitInFlight()
	if commit == nil {
		return NextAction{}, false
	}
	facts, unanswered := h.gatherLossFacts(&status)
	plan := receipts.PlanResolution(commit.InDoubtTransaction, facts, status.RequestedAt)
	if plan == nil {
		return NextAction{}, false // the usual handling of a loss may still show that a SELECT has only read
	}
	receipts.DecideIfSessionSurvives(commit, facts)
	receipts.SaveUnansweredRequest(commit, facts)

	if h.loss != nil { // the request was sent again, and its first loss has had no effect
		h.loss.recordSurvived()
	}
	lost := newLoss(s, why, unanswered)
	lost.commit = commit
	if commit.IsPresumedRolledBack() {
		commit.Result = commitoutcome.NotCommitted
	}
	l.RecordEffectsBeforeCheckin()
	status.State.Pins = 0                   // the pinned state is gone with the connection, which commit.CommitEndsSession records
	status.Checkout.Target = lane.ReadWrite // only the primary knows the outcome, whichever servers the client accepts
	return h.replayRequest(lost, recovery.Plan{Commit: plan}), true
}

// OnCommitCheckTimeout gives up waiting for the outcome of a commit. It is called while IsResolvingCommit is true, when the timer of
// Backend.WakeHolderAfter fires.
func (h *Handler) OnCommitCheckTimeout() NextAction { return h.abandonReplay(replay.NotProved, "") }

// onCommitResolved acts on the Recovery's verdict: it answers the commit, runs the write again, or fails the request.
func (h *Handler) onCommitResolved(verdict commitoutcome.Verdict, primary commitoutcome.PrimaryRun) NextAction {
	lost := h.loss
	commit, status := lost.commit, lost.session.Snapshot()
	commit.Result = verdict.Result
	commit.DecideIfProcessWasTerminated(primary)
	switch {
	case verdict.Result == commitoutcome.Committed:
		return lost.answerCommit()
	case verdict.Result == commitoutcome.Unknown:
		return h.abandonReplay(replay.NotProved, verdict.Reason)
	case !commit.MayRunAgain, lost.hasCrashedServer():
		return h.abandonReplay(replay.NotCommitted, "")
	case status.ClientHasLeft: // A client that has left may have looked for its write, and repeated it itself.
		return h.abandonReplay(replay.NotCommitted, "")
	}
	lost.recordSurvived() // the second run is a separate transaction, to which this verdict does not apply
	lost.commit = nil
	status.Lease.Replay = relay.ReplayState{}
	lost.setState(resent)
	return NextAction{Kind: SendRequest}
}

// answerCommit gives the client the answer that the lost server owed it.
func (l *connectionLoss) answerCommit() NextAction {
	commit, buffers := l.commit, l.session.Snapshot().Buffers
	l.stopRecovery()
	l.releaseReplacement(false)
	l.recordSurvived()
	buffers.Stash(buffers.Stashed()[len(commit.Request):])
	buffers.Write(commit.Answer)
	if commit.CommitEndsSession || !applyParsesAndCloses(l.session.Statements(), commit.ParsesAndCloses) {
		return NextAction{EndAfterCommit, pgerr.LostSession(l.causeText)}
	}
	return NextAction{Kind: BecomeIdle}
}

// applyParsesAndCloses carries out Parse and Close messages without a server, and reports whether it could.
func applyParsesAndCloses(statements replay.OfflineStatementStore, definitions []request.Message) bool {
	for _, m := range definitions {
		if m.Type == wire.MsgClose {
			object, _ := m.AsDescribeOrClose()
			statements.Forget(object.Name)
			continue
		}
		parse, _ := m.AsParse()
		if statements.Define(parse.Name, parse.Text) != nil {
			return false
		}
	}
	return true
}
