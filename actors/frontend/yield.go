package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// A read that is in the way of its standby's replay loses its connection, by Fencepost's decision or by the standby's. If the primary
// cannot take over unnoticed, the client gets 40001 and keeps its session. That is always possible between two messages, because a read
// has committed nothing, and the settings of its transaction end with a rollback.

// MayYield implements backend.StandbyClient. The short queries after a transaction must finish, or the session's state would be unknown.
func (f *Frontend) MayYield() bool {
	return f.phase == phase.Active || f.ownQuery.isFor(relay.BeforeRequest) || f.ownQuery.isFor(relay.NothingAtStake)
}

// endedForReplay reports whether the lease has lost its connection in that way.
func (l *lease) endedForReplay() bool {
	return l.standby != nil && (l.Backend.Yielded() != 0 || l.Backend.LastCode() == pgerr.SerializationFailure)
}

// yieldToReplay deals with such a loss. It reports false if the general rules for a lost connection apply.
func (f *Frontend) yieldToReplay() bool {
	b := f.lease.Backend
	canBeTold := !f.terminated && !f.midAnswer && !b.Farewell()
	switch {
	case f.phase != phase.Active || !canBeTold:
		return false
	case f.canFallBack():
		// A stranded read would meet the same lock again.
		f.attempt.OrStandby = f.Reading == reads.Lagging && b.Yielded() != backend.Stranded
		f.fallBack(reads.Conflict, pool.Broken)
	case f.canRepeatTransaction():
		return false
	default:
		e := pgerr.ConflictWithRecovery()
		e.Origin = b.Origin(b.LastCode())
		f.failStandbyRead(e)
	}
	return true
}

// canRepeatTransaction reports whether failover_replay_transactions may still spare the client the error.
func (f *Frontend) canRepeatTransaction() bool {
	if !f.Route.Failover.Transactions || f.lease.Journal.ParameterReported() {
		return false
	}
	facts, _ := f.factsOfLoss()
	return replay.Decide(facts).Action == replay.FailBlock
}

// failStandbyRead ends the lease, and fails the client's present request with e. An idle transaction gets e for its next request.
func (f *Frontend) failStandbyRead(e *pgerr.Error) {
	l := f.lease
	server := l.Server
	sent, kept := l.Journal.Request()
	isUnanswered := l.InTransaction() && kept && !l.Journal.AnswerHasBegun()
	isInsideRequest := !f.isBetweenRequests()

	l.Backend.Statements().Drop()
	if isInsideRequest && isUnanswered { // It may be a COMMIT or ROLLBACK, which the failed transaction knows how to answer.
		f.rewind(sent)
		isInsideRequest = false
	}
	l.standby.RollBackSession()
	if f.reset != nil {
		f.reset.TakeBack()
	}
	f.giveBack(pool.Broken)
	if l.standby.IsTransaction {
		f.loss = &loss{Client: &f.Client, outcome: replay.RolledBack, isRecoveryConflict: l.endedForReplay(), isRecorded: true}
		if isInsideRequest || server.Status() == wire.TxFailed {
			f.loss.transaction.NoteTold()
		}
		f.failTransaction(e)
	}
	switch {
	case f.phase == phase.Ended:
	case isInsideRequest:
		if !server.Skipping() { // Otherwise the request has had its error.
			f.LogError(e)
			f.NoteError(e)
			f.Conn.Write(wire.AppendError(nil, e))
		}
		f.enter(phase.Skipping)
		f.skipping = skippedRequest{isBatch: server.NeedsSync()}
		if server.OwesReady() && f.scanner.AtBoundary() { // The client has sent all of the request.
			f.endSkipping()
		}
	case !l.standby.IsTransaction:
		f.becomeIdle()
	}
}
