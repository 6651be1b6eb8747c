package frontend

import (
	"cmp"
	"errors"

	"fencepost/actors/frontend/failover"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
)

// This file deals with the moment in which a session loses its server connection, because the connection has ended or its server is no
// longer the primary. It handles the cases in which none of the client's work is at stake, and leaves all others to package failover.

// ServerLost implements backend.Holder.
func (f *Frontend) ServerLost(e *pgerr.Error) {
	b := f.lease.Backend
	clientAwaitsOutcome := f.phase == phase.Active && !b.Farewell() || f.ownQuery.hasPurpose(relay.ForReplay)
	switch {
	case f.terminated && b.Conversation().CannotMatchAnswers(): // the server has closed the connection for the client's Terminate
		f.checkIn(pool.Broken)
		f.vanish(nil)
	case b.Garbled() && clientAwaitsOutcome: // nobody can say what was answered, so nothing can be replayed
		f.checkIn(pool.Broken)
		f.fail(e)
	case b.Silent():
		f.loseConnection("The standby does not answer: " + e.Detail + ".")
	case b.WasClosedForUnelectedWrite():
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
	case m.Backend.ClosedWithoutWarningAt() != 0: // Nothing can pass any more, and ServerLost follows.
	case m.Obsolete:
		f.endAfterTransaction(pgerr.DatabaseChanged(), false)
	case f.ReadMode == reads.ModeFresh && f.lease.standbyRead.CanFallBackNow(): // the client has not asked for this standby
		f.lease.standbyRead.FallBackToPrimary(reads.StandbyConnectionLost, pool.Broken)
	case m.Closing && f.lease.Server.OnlyStreamsReplication(): // the server ends a stream itself, after it has sent its last WAL
	case m.Closing && f.canMoveNow():
		f.loseConnection("Its server, " + m.Why + ", is shutting down.")
	case m.Closing:
		f.endAfterTransaction(pgerr.ServerClosing(m.Why), false)
	case m.Promoted:
		f.endAfterTransaction(pgerr.StandbyPromoted(m.Why), false)
	case m.AtBoundary:
		f.endAfterTransaction(pgerr.Superseded(m.Why), false)
	default:
		f.loseConnection("Its server is no longer the primary: " + m.Why + ".")
	}
}

// canMoveNow reports whether this is an idle session of session mode that failover_replay_session_state lets move to another connection.
func (f *Frontend) canMoveNow() bool {
	isFollowed := f.session.InSessionMode && f.Mode != shared.SessionMode
	isIdle := f.phase == phase.Active && f.isIdleWithBackend()
	return isFollowed && isIdle && f.session.Pins == 0
}

// loseConnection ends the lease. why is a sentence for the client.
func (f *Frontend) loseConnection(why string) {
	l := f.lease
	b := l.Backend
	b.Receipts.Abandon()
	if l.standbyRead.EndedByRecoveryConflict() && l.standbyRead.HandleRecoveryConflict(f.canRepeatTransaction) {
		return
	}
	switch {
	case f.phase == phase.Asking && !f.ownQuery.hasPurpose(relay.ForReplay):
		f.lostDuringOwnQuery(why)
	case l.standbyRead.CanFallBackNow() && !failover.RequestCrashedServer(&f.Client, b.Host(), b.ClosedWithoutWarningAt()):
		l.standbyRead.FallBackToPrimary(cmp.Or(b.LastStandbyError().FallbackReason, reads.StandbyConnectionLost), pool.Broken)
	case f.phase == phase.Active && b.Farewell(): // the client has got a FATAL error about its own session
		f.checkIn(pool.Broken)
		f.close(nil, "server ended the connection: "+b.LastCode(), false)
	default:
		b.Statements().Drop()                            // the client's statements are as before its unanswered messages
		if b.BeginIsUnanswered() && b.LastCode() != "" { // the server has ended before it came to the request
			f.retryAfterFailedPrelude(pool.Broken)
		} else {
			f.follow(f.failover.ConnectionLost(failoverSession{f}, why))
		}
	}
}

// canRepeatTransaction reports whether failover_replay_transactions may still spare the client the error.
func (f *Frontend) canRepeatTransaction() bool {
	if !f.Route.Failover.Transactions || f.lease.Journal.ParameterReported() {
		return false
	}
	return f.failover.ActionIfLost(failoverSession{f}.Snapshot()) == replay.FailBlock
}

// lostDuringOwnQuery is for a client that has no unanswered request at the server.
func (f *Frontend) lostDuringOwnQuery(why string) {
	l := f.lease
	switch f.ownQuery.Purpose {
	case relay.BeforeRequest:
		f.retry(unusableConnection, pool.Broken)
	case relay.AfterAnswerStateless:
		f.discardBackend()
	case relay.ListenHandover:
		f.checkIn(pool.Broken)
		f.fail(pgerr.NotificationsMissed(errors.New(why)))
	default:
		if l.standbyRead.LeavesNoSessionState() { // a read has left nothing that its client relies on
			f.discardBackend()
			return
		}
		wasInTransaction := l.InTransaction()
		f.checkIn(pool.Broken)
		f.fail(failover.RecordLossBeforeInspection(&f.Client, why, wasInTransaction))
	}
}
