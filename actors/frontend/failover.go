package frontend

import (
	"strconv"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/failover"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/supervision"
)

// This file is the session's side of package failover.

// follow takes the step that the failover.Handler has asked for.
func (f *Frontend) follow(next failover.NextAction) {
	switch next.Kind {
	case failover.Wait:
	case failover.BecomeIdle:
		f.becomeIdle()
	case failover.DiscardBackend:
		f.discardBackend()
	case failover.SendRequest:
		f.sendFirstRequest()
	case failover.SendReadOnlyReplay:
		f.enter(phase.Active)
		f.lease.isTimingTransaction = true
		f.relayReplayed()
	case failover.SendRepeatedRequest:
		f.relayReplayed()
	case failover.FinishRequest:
		f.resumeAfterInternalQuery()
	case failover.FailRequest:
		f.refuseRequest(next.Err)
	case failover.FailTransaction:
		f.enter(phase.TransactionLost)
		if f.ending != nil {
			f.fail(next.Err)
		}
	case failover.EndSession:
		f.fail(next.Err)
	case failover.EndAtNextMessage:
		f.endAtNextMessage(next.Err)
	case failover.EndAfterCommit:
		f.becomeIdle()
		f.endAtNextMessage(next.Err)
	}
}

// endAtNextMessage ends the session with e when its client sends something, or at once if it was to end anyway.
func (f *Frontend) endAtNextMessage(e *pgerr.Error) {
	if f.ending != nil {
		f.fail(e)
		return
	}
	f.enter(phase.TransactionLost)
	f.ending = e
}

// relayReplayed relays as much of a replayed request as the server can take.
func (f *Frontend) relayReplayed() {
	l := f.lease
	mustWait := l.NextMessageAwaitsAnswers && l.NextMessageMustWait()
	if len(l.Replay.UnsentBytes) > 0 && !mustWait {
		l.NextMessageAwaitsAnswers = false
		l.Replay.UnsentBytes = f.relay(l.Replay.UnsentBytes)
	}
}

// obeyRecovery acts on a message from the Recovery, unless the session has lost that lease or given up meanwhile.
func (f *Frontend) obeyRecovery(order recovery.Command) {
	if !f.failover.IsRecovering() || f.lease == nil || f.lease.number != order.LeaseNumber() {
		return
	}
	obey := func(f *Frontend, _ []byte) { f.follow(f.failover.HandleRecoveryCommand(order)) }
	if f.lease.Backend.AtBoundary() {
		obey(f, nil)
		return
	}
	// The server has begun to send a notice meanwhile. Its rest must not be taken for an answer.
	f.ownQuery.onAnswered = obey
}

// childStopped gives up a replay whose Recovery has failed.
func (f *Frontend) childStopped(child *actor.PID) {
	switch {
	case !f.failover.OnChildStopped(child):
	case f.phase == phase.Waiting:
		f.abandonCheckout(pgerr.Internal(errFailed))
	default:
		f.follow(f.failover.AbortRecovery(pgerr.Internal(errFailed)))
	}
}

// failoverSession implements failover.Session.
type failoverSession struct{ f *Frontend }

func (s failoverSession) Snapshot() failover.SessionSnapshot {
	f := s.f
	status := failover.SessionSnapshot{
		Client:                  &f.Client,
		State:                   &f.session,
		Buffers:                 f.Conn,
		PreparedText:            f.preparedText,
		RequestedAt:             f.requested,
		TransactionBegan:        f.txBegan,
		RequestIsMidMessage:     !f.scanner.AtBoundary(),
		AnswerIsMidMessage:      f.midAnswer,
		ClientHasTerminated:     f.terminated,
		ClientHasLeft:           eventloop.HasInputAfterClose(f.Conn),
		IsEnding:                f.ending != nil,
		HasUnfinishedReset:      f.reset.HasPendingRewrite(),
		InternalQueryHasAnswers: f.ownQuery != nil && len(f.ownQuery.answers) > 0,
	}
	if f.attempt != nil {
		status.Checkout = &f.attempt.Checkout
	}
	if l := f.lease; l != nil {
		status.Lease = &l.Lease
		status.LeaseNumber = l.number
		status.Receipts = l.receipts
		status.CheckoutWait = l.checkoutWait
		status.IsRecoveryConflict = l.standbyRead.EndedByRecoveryConflict()
	}
	return status
}

func (s failoverSession) Statements() replay.OfflineStatementStore { return s.f.localStatements() }

func (s failoverSession) RestashUnanswered(sent []byte) { s.f.restashUnanswered(sent) }

func (s failoverSession) DiscardBackend() { s.f.checkIn(pool.Broken) }

func (s failoverSession) CheckInBackend() {
	f := s.f
	if f.ownQuery.hasPurpose(relay.BeforeRequest) { // Its answer will not be read, so it is unknown which settings it has applied.
		f.lease.Leftovers.NeedsReset = true
	}
	f.checkin.Cancel = true
	f.checkIn(pool.Dirty)
}

func (s failoverSession) RequeueCheckout() {
	f := s.f
	if f.lease != nil {
		f.retry(unusableConnection, pool.Broken)
		return
	}
	f.req++
	f.attempt.Req = f.req
	f.lane.Send(f.Root, &f.attempt.Checkout)
}

func (s failoverSession) CheckOut(deadline monotime.Time) { s.f.checkOut(deadline) }

func (s failoverSession) SpawnRecovery(plan recovery.Plan) (*actor.PID, error) {
	f := s.f
	f.sessions.recoveries++
	name := "recovery-" + strconv.FormatUint(f.sessions.recoveries, 10)
	produce := func(*eventloop.Mailbox) actor.Actor {
		return supervision.WithPanicHandling(recovery.New(f.Self, plan, f.Deps.Log))
	}
	return f.sessions.spawner.SpawnNamed(f.mailbox.Context(), name, produce)
}

func (s failoverSession) RunInternalQuery(query *relay.InternalQuery, then func(answers []byte) failover.NextAction) {
	if then == nil {
		s.f.runInternalQuery(query, nil)
		return
	}
	s.f.runInternalQuery(query, func(f *Frontend, answers []byte) { f.follow(then(answers)) })
}
