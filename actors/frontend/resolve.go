package frontend

import (
	"bytes"
	"slices"
	"time"

	"fencepost/actors/frontend/recovery"
	"fencepost/actors/lane"
	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// With resolve_commits, a session that loses its connection during a commit gets another one, as for a replay. Its Recovery asks the
// primary there what has become of the transaction. This file gathers what that needs, and tells the client the result.

// lostCommit is the part of a loss that is there if the outcome is being resolved.
type lostCommit struct {
	outcome.Case
	// result is NotCommitted from the start if the case SeemsRolledBack. Otherwise it is Unknown until a server has told.
	result outcome.Result
	// answer is what the client gets if the transaction has committed. It stands for the first requestLen bytes of the stash.
	answer     []byte
	requestLen int
	// definitions are the client's Parse and Close messages that this answer confirms.
	definitions []request.Message
	// mayRunAgain says that the stash has all of a request outside a transaction block, and the client nothing of its answer.
	mayRunAgain bool
	// endsSession says that the session cannot go on. commitEndsSession says so for the case that the transaction has committed.
	endsSession, commitEndsSession bool
}

// minInquiryTime is how long the primary may take to answer if its connection has come just before the deadline.
const minInquiryTime = time.Second

// resolves reports whether the session is waiting for the outcome of a transaction.
func (l *loss) resolves() bool { return l.is(recovering) && l.commit != nil }

// resolveLoss deals with the loss of a connection during a commit, and reports whether it was one that can be resolved.
func (f *Frontend) resolveLoss(why string) bool {
	l := f.lease
	commit := f.commitAtStake()
	if commit == nil {
		return false
	}
	facts, unanswered := f.factsOfLoss()
	plan := f.planResolution(commit.Case, facts)
	if plan == nil {
		return false // a SELECT may still be proved to have only read
	}
	f.judgeSession(commit, facts)
	f.rewindCommit(commit, facts)

	if f.loss != nil { // the request was sent again, and its first loss has had no effect
		f.loss.survived()
	}
	lost := &loss{client: &f.client, why: why, request: unanswered, commit: commit}
	if commit.SeemsRolledBack() {
		commit.result = outcome.NotCommitted
	}
	l.beforeCheckin()
	f.session.pins = 0                 // what they stood for is gone, and endsSession says so
	f.checkout.Target = lane.ReadWrite // only the primary can tell, whichever servers the client accepts
	f.replayRequest(lost, recovery.Plan{Commit: plan})
	return true
}

// commitAtStake returns nil unless the server's unanswered work is one transaction that the client has asked to commit, or is about to.
func (f *Frontend) commitAtStake() *lostCommit {
	l := f.lease
	b := l.backend
	isInsideMessage := f.midAnswer || !f.scanner.AtBoundary()
	if isInsideMessage || f.terminated {
		return nil
	}
	l.noteExchange()
	commit := &lostCommit{Case: outcome.Case{Transaction: l.receipts.Transaction()}}
	commit.Server, _ = b.Server()
	switch x := b.Exchange(); {
	case x.HasStoppedWaiting():
		return nil
	case x.IsUnderWay() && x.Form().Commits():
		commit.CommitWasSent = x.MayCommit()
		commit.answer = b.UndeliveredAnswer()
		commit.mayRunAgain = x.Form().IsAutocommit()
	case l.receipts.AwaitsSync() && !b.Conversation().Skipping():
		commit.mayRunAgain = true
	default:
		return nil
	}
	return commit
}

// planResolution returns nil if no server could tell the outcome.
func (f *Frontend) planResolution(lost outcome.Case, facts replay.Loss) *recovery.Commit {
	l := f.lease
	plan := &recovery.Commit{
		Case:    lost,
		Judge:   f.deps.Judge,
		Witness: &f.route.Spec.Shard.Witness,
		Catalog: l.receipts.catalog,
		Process: l.backend.Login().PID,
		AliveAt: f.timeOf(max(f.requested, f.momentOf(l.backend.OpenedAt()))),
	}
	plan.MayUseTemporaryTables = lost.Receipt.HasTemporarySchema && facts.Stateful
	if l.receipts.hadOtherCatalogs {
		plan.DistrustCatalog()
	}
	if !lost.CommitWasSent || lost.Receipt.ID != 0 || plan.WasEmpty() {
		return plan
	}
	// Without the session's state, another connection might take the names in the texts for other objects.
	plan.Reads, plan.HasOnlyReads = l.receipts.Reads()
	if !plan.HasOnlyReads || facts.Stateful {
		return nil
	}
	return plan
}

// judgeSession notes whether the session can go on without what it had on the lost connection.
func (f *Frontend) judgeSession(commit *lostCommit, facts replay.Loss) {
	l := f.lease
	commit.endsSession = facts.Stateful || facts.Disabled || l.journal.ParameterReported()
	mayHaveLeftState := f.session.changes != nil || len(l.unjudged.functions) > 0
	commit.commitEndsSession = commit.endsSession || mayHaveLeftState
	isUnwanted := facts.Cancelled || facts.Ending || l.receipts.isSecondRun
	if commit.endsSession || isUnwanted {
		commit.mayRunAgain = false
	}
}

// unnamedExecute and a Sync stand in the stash for a request that cannot be put back, so that an error skips as far as a server would.
var unnamedExecute = []byte{wire.MsgExecute, 0, 0, 0, 9, 0, 0, 0, 0, 0}

// rewindCommit puts the request back into the stash.
func (f *Frontend) rewindCommit(commit *lostCommit, facts replay.Loss) {
	l := f.lease
	tracker := l.backend.Conversation()
	sent := bytes.Clone(l.UnansweredRequest())
	var areAllKept bool
	commit.definitions, areAllKept = unansweredDefinitions(sent, tracker)
	commit.commitEndsSession = commit.commitEndsSession || !areAllKept
	if facts.Forwarded || facts.TooLong {
		commit.mayRunAgain = false
		sent = slices.Clone(unnamedExecute)
		if tracker.OwesReady() {
			sent = wire.AppendSync(sent)
		}
	}
	commit.requestLen = len(sent)
	f.rewind(sent)
}

// unansweredDefinitions returns the messages whose changes to the client's prepared statements were undone with the loss.
func unansweredDefinitions(sent []byte, tracker *conversation.Conversation) (definitions []request.Message, areAllKept bool) {
	for whole := range wire.Messages(sent) {
		m, _ := request.First(whole.Whole)
		object, _ := m.Object()
		if m.Type == wire.MsgParse || m.Type == wire.MsgClose && object.IsStatement() {
			definitions = append(definitions, m)
		}
	}
	count := 0
	for _, open := range tracker.OpenMessages() {
		if open.Owner == conversation.Followed && open.Type != wire.MsgDescribe {
			count++
		}
	}
	if count > len(definitions) {
		return nil, false
	}
	return definitions[len(definitions)-count:], true
}

// commitResolved takes the Recovery's verdict.
func (f *Frontend) commitResolved(verdict outcome.Verdict) {
	commit := f.loss.commit
	commit.result = verdict.Result
	hasLeft := eventloop.Spent(f.conn) // such a client may have looked for its write, and repeated it itself
	switch {
	case verdict.Result == outcome.Committed:
		f.answerLostCommit()
	case verdict.Result == outcome.Unknown:
		f.giveUpReplay(replay.NotProved, verdict.Why)
	case commit.mayRunAgain && !hasLeft:
		f.loss.survived() // the second run is a transaction of its own, of which this verdict says nothing
		f.loss.commit = nil
		f.lease.replay = replayProgress{}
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
	f.conn.Stash(f.conn.Stashed()[commit.requestLen:])
	f.conn.Write(commit.answer)
	f.becomeIdle()
	if commit.commitEndsSession || !f.redefine(commit.definitions) {
		// Some drivers would take an error that follows the answer at once for the result of the commit.
		f.endForLoss(pgerr.LostSession(lost.why), true)
	}
}

// redefine carries out Parse and Close messages without a server, and reports whether it could.
func (f *Frontend) redefine(definitions []request.Message) bool {
	statements := offlineStatements{&f.client, &f.session}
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

// tell returns the error for a transaction that is not known to have committed. why says how the connection was lost, and obstacle
// why no more is known.
func (c *lostCommit) tell(why, obstacle string) *pgerr.Error {
	var e *pgerr.Error
	switch {
	case c.result != outcome.NotCommitted:
		e = pgerr.CommitNotResolved(why, obstacle, c.Receipt.ID, c.Receipt.PositionText(), c.Server.Timeline)
	case c.endsSession:
		e = pgerr.LostTransaction(why)
	default:
		e = pgerr.CommitNotFound(why)
	}
	if c.endsSession {
		return e.Fatal()
	}
	return e
}
