package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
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
	return f.phase == phase.Active || f.ownQuery.isFor(beforeRequest) || f.ownQuery.isFor(nothingAtStake)
}

// endedForReplay reports whether the lease has lost its connection in that way.
func (l *lease) endedForReplay() bool {
	return l.standby.isActive && (l.backend.Yielded() != 0 || l.backend.LastCode() == pgerr.SerializationFailure)
}

// yieldToReplay deals with such a loss. It reports false if the general rules for a lost connection apply.
func (f *Frontend) yieldToReplay() bool {
	b := f.lease.backend
	canBeTold := !f.terminated && !f.midAnswer && !b.Farewell()
	switch {
	case f.phase != phase.Active || !canBeTold:
		return false
	case f.canFallBack():
		// A stranded read would meet the same lock again.
		f.checkout.OrStandby = f.reading == reads.Lagging && b.Yielded() != backend.Stranded
		f.fallBack(reads.Conflict, pool.Broken)
	case f.canRepeatTransaction():
		return false
	default:
		f.failStandbyRead(pgerr.ConflictWithRecovery())
	}
	return true
}

// canRepeatTransaction reports whether failover_replay_transactions may still spare the client the error.
func (f *Frontend) canRepeatTransaction() bool {
	if !f.route.Failover.Transactions || f.lease.journal.ParameterReported() {
		return false
	}
	facts, _ := f.factsOfLoss()
	return replay.Decide(facts).Action == replay.FailBlock
}

// failStandbyRead ends the lease, and fails the client's present request with e. An idle transaction gets e for its next request.
func (f *Frontend) failStandbyRead(e *pgerr.Error) {
	l := f.lease
	tracker := l.backend.Conversation()
	sent, kept := l.journal.Request()
	isUnanswered := l.inTransaction() && kept && !l.journal.AnswerHasBegun()
	isInsideRequest := !f.isBetweenRequests()

	l.backend.Statements().Drop()
	if isInsideRequest && isUnanswered { // It may be a COMMIT or ROLLBACK, which the failed transaction knows how to answer.
		f.rewind(sent)
		isInsideRequest = false
	}
	l.rollBackSession()
	f.giveBack(pool.Broken)
	if l.standby.isTransaction {
		f.loss = &loss{client: &f.client, outcome: replay.RolledBack, isRecoveryConflict: l.endedForReplay(), isRecorded: true}
		if isInsideRequest || tracker.Status() == wire.TxFailed {
			f.loss.transaction.NoteTold()
		}
		f.failTransaction(e)
	}
	switch {
	case f.phase == phase.Ended:
	case isInsideRequest:
		if !tracker.Skipping() { // Otherwise the request has had its error.
			f.logError(e)
			f.conn.Write(wire.AppendError(nil, e))
		}
		f.enter(phase.Skipping)
		f.skipping = skippedRequest{isBatch: tracker.NeedsSync()}
		if tracker.OwesReady() && f.scanner.AtBoundary() { // The client has sent all of the request.
			f.endSkipping()
		}
	case !l.standby.isTransaction:
		f.becomeIdle()
	}
}

// rollBackSession gives the session the settings that it had before the lease, and tells the client of those that it has heard otherwise.
func (l *lease) rollBackSession() {
	session := l.session
	heard := backend.Told{Params: session.Params, Reports: l.backend.Reports()}
	if !l.standby.hasSentSet {
		heard.Reports = heard.Reports.As(session.Reports, backend.ReadOnly)
	}
	session.Params = l.standby.paramsBefore
	session.changes = nil
	session.reset = nil
	l.conn.Write(l.deps.Names.Tell(heard, session.Told))
}
