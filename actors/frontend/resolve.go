package frontend

import (
	"time"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/eventloop"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// With resolve_commits, a session that loses its connection during a commit gets another one, as for a replay. Its Recovery asks the
// primary there what has become of the transaction. This file begins that, and tells the client the result.

// minInquiryTime is how long the primary may take to answer if its connection has come just before the deadline.
const minInquiryTime = time.Second

// resolves reports whether the session is waiting for the outcome of a transaction.
func (l *loss) resolves() bool { return l.is(recovering) && l.commit != nil }

// resolveLoss deals with the loss of a connection during a commit, and reports whether it was one that can be resolved.
func (f *Frontend) resolveLoss(why string) bool {
	l := f.lease
	isInsideMessage := f.midAnswer || !f.scanner.AtBoundary()
	takesReceipts := l.receipts != nil && l.CountsForClient()
	if !takesReceipts || isInsideMessage || f.terminated {
		return false
	}
	commit := l.receipts.CommitAtStake()
	if commit == nil {
		return false
	}
	facts, unanswered := f.factsOfLoss()
	plan := l.receipts.PlanResolution(commit.Case, facts, f.requested)
	if plan == nil {
		return false // a SELECT may still be proved to have only read
	}
	l.receipts.JudgeSession(commit, facts)
	l.receipts.KeepRequest(commit, facts)

	if f.loss != nil { // the request was sent again, and its first loss has had no effect
		f.loss.survived()
	}
	lost := &loss{Client: &f.Client, why: why, request: unanswered, commit: commit}
	lost.noteConnection(l.Backend)
	if commit.SeemsRolledBack() {
		commit.Result = outcome.NotCommitted
	}
	l.BeforeCheckin()
	f.session.Pins = 0                // what they stood for is gone, and commit.CommitEndsSession says so
	f.attempt.Target = lane.ReadWrite // only the primary can tell, whichever servers the client accepts
	f.replayRequest(lost, recovery.Plan{Commit: plan})
	return true
}

// commitResolved takes the Recovery's verdict.
func (f *Frontend) commitResolved(verdict outcome.Verdict, primary outcome.Server) {
	commit := f.loss.commit
	commit.Result = verdict.Result
	commit.NotePrimary(primary)
	hasLeft := eventloop.Spent(f.Conn) // such a client may have looked for its write, and repeated it itself
	switch {
	case verdict.Result == outcome.Committed:
		f.answerLostCommit()
	case verdict.Result == outcome.Unknown:
		f.giveUpReplay(replay.NotProved, verdict.Why)
	case commit.MayRunAgain && !hasLeft && !f.loss.crashedServer():
		f.loss.survived() // the second run is a transaction of its own, of which this verdict says nothing
		f.loss.commit = nil
		f.lease.Replay = relay.ReplayProgress{}
		f.loss.moveTo(resent)
		f.activate()
	default:
		f.giveUpReplay(replay.NotCommitted, "")
	}
}

// answerLostCommit gives the client the answer that the lost server owed it.
func (f *Frontend) answerLostCommit() {
	lost := f.loss
	commit := lost.commit
	lost.stopRecovery()
	f.giveBackReplacement(false)
	lost.survived()
	f.Conn.Stash(f.Conn.Stashed()[len(commit.Request):])
	f.Conn.Write(commit.Answer)
	f.becomeIdle()
	if commit.CommitEndsSession || !f.redefine(commit.Definitions) {
		// Some drivers would take an error that follows the answer at once for the result of the commit.
		f.endForLoss(pgerr.LostSession(lost.why), true)
	}
}

// redefine carries out Parse and Close messages without a server, and reports whether it could.
func (f *Frontend) redefine(definitions []request.Message) bool {
	statements := f.offlineStatements()
	for _, m := range definitions {
		if m.Type == wire.MsgClose {
			object, _ := m.Object()
			statements.Forget(object.Name)
			continue
		}
		parse, _ := m.Parse()
		if statements.Define(parse.Name, parse.Text) != nil {
			return false
		}
	}
	return true
}
