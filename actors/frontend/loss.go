package frontend

import (
	"cmp"
	"errors"
	"slices"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// This file deals with the moment in which a session loses its server connection, because the connection has ended or its server is no
// longer the primary. It gathers the facts, has package replay decide, and begins what that says: replay.go sends the request again, and
// losttransaction.go answers for a transaction that is gone. The client is never told more than is known for certain.

// ServerLost implements backend.Holder.
func (f *Frontend) ServerLost(e *pgerr.Error) {
	b := f.lease.Backend
	clientAwaitsOutcome := f.phase == phase.Active && !b.Farewell() || f.ownQuery.isFor(relay.ForReplay)
	switch {
	case f.terminated && b.Conversation().HasLostTrack(): // the server has closed the connection for the client's Terminate
		f.giveBack(pool.Broken)
		f.vanish(nil)
	case b.Garbled() && clientAwaitsOutcome: // nobody can say what was answered, so nothing can be replayed
		f.giveBack(pool.Broken)
		f.fail(e)
	case b.Silent():
		f.loseConnection("The standby does not answer: " + e.Detail + ".")
	case b.PromotedInVain():
		f.loseConnection("Its server, " + b.Host() + ", was promoted and is not the elected primary.")
	case b.LastCode() != "":
		f.loseConnection("The server ended the connection with SQLSTATE " + b.LastCode() + ".")
	default:
		f.loseConnection("The server connection ended.")
	}
	f.endTurn()
}

// superseded takes the lane's word that the connection must not be used any more. If its server has lost its role as the primary,
// nothing more may pass in either direction. In the other cases the client may finish its transaction.
func (f *Frontend) superseded(m *lane.Superseded) {
	switch {
	case f.lease == nil || f.lease.Backend != m.Backend: // it was given back before the message arrived
	case m.Backend.ClosedUnwarnedAt() != 0: // Nothing can pass any more, and ServerLost follows.
	case m.Obsolete:
		f.drain(pgerr.DatabaseChanged(), false)
	case f.Reading == reads.Fresh && f.canLeaveStandbyNow(): // the client has not asked for this standby
		f.fallBack(reads.Lost, pool.Broken)
	case m.Closing && f.lease.Server.OnlyStreams(): // the server ends a stream itself, after it has sent its last WAL
	case m.Closing && f.canMoveNow():
		f.loseConnection("Its server, " + m.Why + ", is shutting down.")
	case m.Closing:
		f.drain(pgerr.ServerClosing(m.Why), false)
	case m.Promoted:
		f.drain(pgerr.StandbyPromoted(m.Why), false)
	case m.AtBoundary:
		f.drain(pgerr.Superseded(m.Why), false)
	default:
		f.loseConnection("Its server is no longer the primary: " + m.Why + ".")
	}
}

// canMoveNow reports whether this is an idle session of session mode that failover_replay_session_state lets move to another connection.
func (f *Frontend) canMoveNow() bool {
	isFollowed := f.session.InSessionMode && f.Mode != shared.Session
	isIdle := f.phase == phase.Active && f.isIdleOnConnection()
	return isFollowed && isIdle && f.session.Pins == 0
}

// loseConnection ends the lease. why is a sentence for the client.
func (f *Frontend) loseConnection(why string) {
	l := f.lease
	b := l.Backend
	b.AbandonExchange()
	if l.endedForReplay() && f.yieldToReplay() {
		return
	}
	switch {
	case f.phase == phase.Asking && !f.ownQuery.isFor(relay.ForReplay):
		f.lostDuringOwnQuery(why)
	case f.canLeaveStandbyNow() && !hasCrashedServer(&f.Client, b.Host(), b.ClosedUnwarnedAt()):
		f.fallBack(cmp.Or(b.Refusal().Reason, reads.Lost), pool.Broken)
	case f.phase == phase.Active && b.Farewell(): // the client has got a FATAL error about its own session
		f.giveBack(pool.Broken)
		f.close(nil, "server ended the connection: "+b.LastCode(), false)
	default:
		b.Statements().Drop() // the client's statements are as before its unanswered messages
		switch {
		case b.BeginIsUnanswered() && b.LastCode() != "": // the server has ended before it came to the request
			f.preludeFailed(pool.Broken)
		case f.loss != nil && !f.loss.is(resent):
			f.replacementLost()
		case !b.TimedOutInPool() && f.resolveLoss(why):
		default:
			f.decideAboutLoss(why)
		}
	}
}

// lostDuringOwnQuery is for a client that has no unanswered request at the server.
func (f *Frontend) lostDuringOwnQuery(why string) {
	l := f.lease
	switch f.ownQuery.Purpose {
	case relay.BeforeRequest:
		f.retry(unfitConnection, pool.Broken)
	case relay.NothingAtStake:
		f.dropConnection()
	case relay.ChannelHandover:
		f.giveBack(pool.Broken)
		f.fail(pgerr.NotificationsMissed(errors.New(why)))
	default:
		if l.standby.LeavesNoState() { // a read has left nothing that its client relies on
			f.dropConnection()
			return
		}
		lost := loss{Client: &f.Client, why: why, request: replay.Request{Kind: replay.Idle}, outcome: replay.NoWork}
		if l.InTransaction() {
			lost.outcome = replay.RolledBack
		}
		f.giveBack(pool.Broken)
		f.fail(lost.failed(replay.SessionState, ""))
	}
}

// decideAboutLoss carries out what package replay decides for a client at work.
func (f *Frontend) decideAboutLoss(why string) {
	l := f.lease
	facts, unanswered := f.factsOfLoss()
	decision := replay.Decide(facts)
	var history *replay.History
	if decision.Action == replay.FailBlock && !facts.CrashedServer {
		history = f.repeatableHistory(facts, unanswered)
	}
	if l.Journal.ParameterReported() && history == nil {
		// No proof will show that the new value came from a reload, so it counts as state of the lost session.
		facts.Stateful = true
		decision = replay.Decide(facts)
	}

	f.loss = nil // this may be the loss of a request that was resent
	lost := &loss{Client: &f.Client, why: why, request: unanswered, outcome: decision.Outcome}
	lost.noteConnection(l.Backend)
	lost.isRecoveryConflict = l.endedForReplay()
	if f.mustCheckNames(lost, facts, decision) {
		f.checkNames(lost, decision)
		return
	}
	isSentAgain := decision.Action == replay.Prove || decision.Action == replay.Resend
	if decision.Action != replay.End && !isSentAgain {
		sent, _ := l.Journal.Request()
		f.rewind(sent)
	}
	switch decision.Action {
	case replay.End:
		f.giveBack(pool.Broken)
		isIdleInTransaction := facts.Kind == replay.Idle && decision.Outcome == replay.RolledBack && !facts.Forwarded
		f.endForLoss(lost.failed(decision.Reason, "").Fatal(), isIdleInTransaction)
	case replay.Move:
		f.giveBack(pool.Broken)
		lost.survived()
		f.becomeIdle()
	case replay.FailStatement:
		f.giveBack(pool.Broken)
		f.refuse(lost.failed(decision.Reason, ""))
	case replay.FailBlock:
		f.loseTransaction(lost, history, decision.Reason)
	case replay.Prove:
		f.replayRequest(lost, recovery.Plan{Read: unanswered.Text, TrustedFunctions: f.Route.Failover.Functions})
	case replay.Resend:
		f.replayRequest(lost, recovery.Plan{})
	}
}

// endForLoss ends the session with e. A client that is idle inside a transaction is told at its next message, because it would take an
// error that comes unasked for the answer to that message anyway.
func (f *Frontend) endForLoss(e *pgerr.Error, isIdleInTransaction bool) {
	if !isIdleInTransaction || f.ending != nil {
		f.fail(e)
		return
	}
	f.enter(phase.Doomed)
	f.ending = e
}

// repeatableHistory returns what must be repeated of the lost transaction, or nil if the transaction cannot be repeated.
func (f *Frontend) repeatableHistory(facts replay.Loss, unanswered replay.Request) *replay.History {
	l := f.lease
	switch {
	case l.Backend.BeginIsUnanswered(): // sent by itself, the BEGIN might have met the loss, and would have been sent again
		return l.Journal.HistoryOfDeferredBegin(l.Backend.PrecedingBegin().Modes, unanswered)
	case facts.Status == wire.TxOpen && f.Route.Failover.Transactions:
		return l.Journal.History(unanswered, f.replayClient())
	}
	return nil
}

func (f *Frontend) replayClient() replay.Client {
	return replay.Client{Reader: f.Reader, Prepared: f.session.Prepared()}
}

// factsOfLoss gathers what would be known if the connection were lost now.
func (f *Frontend) factsOfLoss() (replay.Loss, replay.Request) {
	l, session := f.lease, &f.session
	journal, server := l.Journal, l.Server
	var unanswered replay.Request
	if f.isBetweenRequests() {
		journal.Begin(&f.Route.Failover, l.InTransaction(), session.Changes != nil) // its last request is over, and does not count
		unanswered.Kind = replay.Idle
	} else if sent, kept := journal.Request(); kept && !journal.AnswerHasBegun() {
		unanswered = f.replayClient().Classify(slices.Concat(sent, f.Conn.Stashed()), len(sent), l.InTransaction())
	}
	_, kept := journal.Request()
	if !kept && !journal.AnswerHasBegun() && l.Commits.ReliesOnBegin() {
		unanswered = replay.Request{Kind: replay.Opens, ReliesOnBegin: true}
	}
	if l.NothingRanBeforeLongParse() { // the request has had no effect, but it cannot be sent again
		unanswered = replay.Request{Kind: replay.Prepare}
		kept = false
	}
	unanswered.Builtins = f.builtinsOfTransaction()
	hasState := f.Mode == shared.Session || session.Pins != 0 || journal.SessionChanged()
	// Statement mode ends a session whose request leaves a transaction open.
	wouldBeRefused := f.Mode == shared.Statement && unanswered.Kind == replay.Opens
	return replay.Loss{
		Kind:        unanswered.Kind,
		Status:      server.Status(),
		Uncommitted: !l.Commits.MayCommit() && !server.HasLostTrack(), // a server that has lost track cannot say what is answered
		Forwarded:   journal.AnswerHasBegun() || f.midAnswer,
		TooLong:     !kept,
		Stateful:    hasState || f.reset.IsBusy(),
		Ending:      f.ending != nil || f.terminated || wouldBeRefused,
		Disabled:    !f.Route.Failover.Enabled,
		Cancelled:   journal.Cancelled(),
		Again:       f.loss != nil,
		Unsent:      l.Backend.Withheld() && f.loss == nil,
		NothingRan:  !l.MayHaveRun,

		ReliesOnBegin:  unanswered.ReliesOnBegin,
		TimedOutInPool: l.Backend.TimedOutInPool(),
		CrashedServer:  hasCrashedServer(&f.Client, l.Backend.Host(), l.Backend.ClosedUnwarnedAt()),
	}, unanswered
}
