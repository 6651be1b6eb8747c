package frontend

import (
	"bytes"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/actors/strategy"
	"fencepost/internal/conversation"
	"fencepost/internal/eventloop"
	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
)

// This file is the session's side of a replay. The session gets another connection, and its child, a recovery.Recovery, decides what
// must happen there before the client's request can be sent again. The session sends what the Recovery asks for, and brings back the
// answers. guard.go has what follows for a read.

// replayRequest ends the lease, and waits for another connection for the request.
func (f *Frontend) replayRequest(lost *loss, plan recovery.Plan) {
	f.loss = lost
	f.attempt.Enqueued = f.Now()
	f.attempt.Deadline = f.replayDeadline(f.lease.waited)
	f.retry(lostConnection, pool.Broken)
	f.spawnRecovery(plan)
}

// replayDeadline is until when a replay waits for a connection. Together with its first wait, a request stays within query_wait_timeout.
func (f *Frontend) replayDeadline(waitedBefore time.Duration) mono.Time {
	left := f.Route.Failover.MaxReconnect
	if f.loss.postponed != nil && !f.Route.Failover.Enabled { // The operator wants such a client to fail at once.
		left = min(left, lastChance)
	}
	if limit := f.Route.Spec.WaitLimit; limit > 0 {
		left = min(left, max(limit-waitedBefore, 0))
	}
	return f.Now().Add(left)
}

func (f *Frontend) spawnRecovery(plan recovery.Plan) {
	f.sessions.recoveries++
	name := "recovery-" + strconv.FormatUint(f.sessions.recoveries, 10)
	produce := func(*eventloop.Mailbox) actor.Actor { return strategy.Guarded(recovery.New(f.Self, plan, f.Deps.Log)) }
	pid, err := f.sessions.spawner.SpawnNamed(f.mailbox.Context(), name, produce)
	if err != nil {
		f.fail(pgerr.Internal(err))
		return
	}
	f.loss.state = recovering
	f.loss.recovery = pid
}

// offerConnectionToRecovery is called when the new connection has the client's settings.
func (f *Frontend) offerConnectionToRecovery() {
	runsRequestAgain := f.loss.commit == nil && f.loss.postponed == nil
	if runsRequestAgain && f.loss.crashedServer() { // A machine that is short of memory can be late with its warnings.
		f.giveUpReplay(replay.CrashedServer, "")
		return
	}
	if f.loss.resolves() { // the server may have to be asked again and again, or may wait for a standby
		f.lease.Backend.WakeHolderAfter(max(f.attempt.Deadline.Sub(f.Now()), minInquiryTime))
	}
	f.tellRecovery(&recovery.Connected{Lease: f.lease.number})
}

func forRecovery(messages []byte) *relay.OwnQuery {
	return &relay.OwnQuery{Purpose: relay.ForReplay, Messages: messages, Limit: recovery.MaxAnswers}
}

// tellRecovery sends the Recovery a message, and waits for its next one.
func (f *Frontend) tellRecovery(m any) {
	f.ask(forRecovery(nil), nil)
	f.Root.Send(f.loss.recovery, m)
}

// obeyRecovery acts on a message from the Recovery, unless the session has lost that lease or given up meanwhile.
func (f *Frontend) obeyRecovery(leaseNumber uint64, act func()) {
	if !f.loss.is(recovering) || f.lease == nil || f.lease.number != leaseNumber {
		return
	}
	if f.lease.Backend.AtBoundary() {
		act()
		return
	}
	// The server has begun to send a notice meanwhile. Its rest must not be taken for an answer.
	f.ownQuery.next = func(*Frontend, []byte) { act() }
}

func (f *Frontend) runForRecovery(m *recovery.Run) {
	f.lease.Replay.InOwnTransaction = true
	f.loss.obstacle = m.Obstacle
	if m.ReadHadNoEffect {
		f.loss.outcome = replay.NoEffect
	}
	f.ask(forRecovery(m.Messages), (*Frontend).reportToRecovery)
}

func (f *Frontend) repeatRequest(m *recovery.Repeat) {
	f.lease.Replay = relay.ReplayProgress{IsRepeating: true, Unsent: m.Request}
	f.loss.parameters.areInDoubt = false // the proof has shown that no statement of the transaction can have set one
	f.ask(forRecovery(nil), func(f *Frontend, answers []byte) {
		f.reportParameters(answers)
		f.reportToRecovery(answers)
	})
	f.relayReplayed()
}

// relayReplayed relays as much of a replayed request as the server can take.
func (f *Frontend) relayReplayed() {
	l := f.lease
	mustWait := l.AwaitsAnswers && l.StillAwaitsAnswers()
	if len(l.Replay.Unsent) > 0 && !mustWait {
		l.AwaitsAnswers = false
		l.Replay.Unsent = f.relay(l.Replay.Unsent)
	}
}

func (f *Frontend) reportToRecovery(answers []byte) {
	l := f.lease
	f.tellRecovery(&recovery.Answered{
		Answers: answers,
		TooLong: bytes.Equal(answers, answersTooLong),
		Status:  l.Server.Status(),
		Digest:  l.Journal.Digest(),
	})
}

// recovered takes the Recovery's result.
func (f *Frontend) recovered(m *recovery.Finished) {
	l := f.lease
	switch m.Result {
	case recovery.Failed:
		f.giveUpReplay(m.Reason, m.Detail)
	case recovery.Resend:
		f.loss.moveTo(resent)
		f.activate()
	case recovery.OnlyBuiltins:
		f.namesChecked()
	case recovery.Resolved:
		f.commitResolved(m.Verdict, m.Primary)
	case recovery.RunGuarded:
		f.runGuarded()
	case recovery.Continue:
		f.loss.stopRecovery()
		f.loss.survived()
		f.loss = nil
		l.Journal.DropHistory() // a transaction is repeated at most once
		l.Replay = relay.ReplayProgress{}
		l.ForgetCommits()
		f.activate()
	}
}

// answerToReplay takes answers to the client's replayed request.
func (f *Frontend) answerToReplay(answers conversation.Answers) {
	switch {
	case f.loss.is(guarded):
		f.hideGuard(answers)
	case len(answers) > 0:
		f.loss.survived()
		f.loss = nil
	}
}

// childStopped hears that a Recovery has ended. That is news only if the session has not stopped it, so that it has failed.
func (f *Frontend) childStopped(child *actor.PID) {
	if !f.loss.is(recovering) || !f.loss.recovery.Equal(child) {
		return
	}
	f.loss.recovery = nil
	if f.phase == phase.Waiting {
		f.takeBack(pgerr.Internal(errFailed))
	} else {
		f.giveUpRefusedReplay(pgerr.Internal(errFailed))
	}
}

// replacementLost deals with the loss of the connection that was to take the place of a lost one.
func (f *Frontend) replacementLost() {
	switch {
	case f.loss.is(recovering) && f.mayTryAnotherConnection():
		f.retry(unfitConnection, pool.Broken)
	case f.loss.is(closingGuard): // the client has its answer
		f.dropConnection()
	case f.loss.is(guarded) && f.lease.Journal.AnswerHasBegun():
		f.giveBack(pool.Broken)
		f.fail(f.loss.failed(replay.PartialAnswer, ""))
	default:
		f.giveUpReplay(replay.LostAgain, "")
	}
}

// mayTryAnotherConnection reports whether nothing of the client's has run on the replacement, and there is time left.
func (f *Frontend) mayTryAnotherConnection() bool {
	l := f.lease
	// The proof waits for the read's locks, so whoever calls pg_terminate_backend() for it means the read. A connection that was dead
	// before it was used has answered nothing.
	wasTerminated := l.Backend.LastCode() == pgerr.AdminShutdown && len(f.ownQuery.answers) > 0 && !f.loss.resolves()
	return !l.Replay.IsRepeating && !wasTerminated && f.Now() < f.attempt.Deadline
}

// giveUpRefusedReplay ends a replay that has been refused, cancelled or timed out with e. The client does not get e itself, because that
// would say that its request was never sent.
func (f *Frontend) giveUpRefusedReplay(e *pgerr.Error) {
	if e.Code == pgerr.QueryCanceled {
		f.giveUpReplay(replay.Cancelled, "")
	} else {
		f.giveUpReplay(replay.NoServer, e.Message)
	}
}

// giveUpReplay ends a replay, and tells the client of the first loss.
func (f *Frontend) giveUpReplay(reason replay.Reason, detail string) {
	lost := f.loss
	lost.stopRecovery()
	if f.lease != nil {
		f.giveBackReplacement(reason == replay.LostAgain)
	}
	switch {
	case lost.parameters.areInDoubt:
		f.fail(lost.failed(replay.SessionState, detail))
	case lost.repetition != nil:
		lost.repetition = nil
		f.failTransaction(lost.failed(reason, detail))
	default:
		f.loss = nil
		f.refuse(lost.failed(reason, detail))
	}
}

func (f *Frontend) giveBackReplacement(isLost bool) {
	l := f.lease
	if !isLost && !l.Replay.IsRepeating { // only queries of Fencepost's own have run there, and the cleaning ends them
		l.Leftovers.NeedsReset = l.Leftovers.NeedsReset || f.ownQuery.isFor(relay.BeforeRequest)
		f.checkin.Cancel = true
		f.giveBack(pool.Dirty)
		return
	}
	l.Backend.Statements().Drop() // late answers must not change the client's statements
	f.rewind(l.Replay.Read)
	f.giveBack(pool.Broken)
	if l.Replay.IsRepeating {
		f.session.DropUnnamed() // it may be one from the middle of the transaction
	}
}
