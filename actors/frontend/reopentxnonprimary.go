package frontend

import (
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// A READ ONLY transaction that has left its standby is treated like a transaction with a deferred BEGIN (deferredbegin.go). Its client is
// idle and has no server connection. A plain COMMIT or ROLLBACK needs no connection. Before any other request, this file opens the
// transaction again on the primary. It does the same for a transaction that has left its connection because of temp_buffers
// (tempbuffersswapbackend.go).

// beginMoveToPrimary ends the lease of a standby's connection in the middle of a transaction. The caller must have put any unanswered
// request back into the stash.
func (f *Frontend) beginMoveToPrimary(condition pool.Condition, wasCancelled bool) {
	l := f.lease
	f.opening = &pendingBegin{moved: l.standbyRead.TransactionToMove()}
	f.checkIn(condition)
	if l.standbyRead.AwaitsBarrier() { // the barrier still uses the attempt's memory
		f.attempt = nil
		f.req++
	}
	f.session.Tracked = l.ParamsBeforeLease
	f.session.UninspectedChanges = nil
	if wasCancelled {
		f.failDeferredTransaction(pgerr.Canceled())
		return
	}
	f.enter(phase.Idle)
	if len(f.Conn.Stashed()) > 0 { // the client is not idle in its transaction
		f.requested = f.Now()
	}
}

// reopenMovedTransaction opens the moved transaction on the new connection. It is called when that connection has the settings of the
// client's session.
func (f *Frontend) reopenMovedTransaction() {
	f.lease.RecordParamsBeforeFirstRequest()
	f.runInternalQuery(relay.NewInternalBatch(relay.BeforeRequest, f.opening.moved.SetupRequests), (*Frontend).onTransactionReopened)
}

// onTransactionReopened handles the primary's answers to the SQL that reopens a transaction moved from a standby. If the transaction has
// its old status again, it sends the client's waiting request. Otherwise it refuses that request.
func (f *Frontend) onTransactionReopened(answers []byte) {
	l := f.lease
	b := l.Backend
	if l.Server.TxStatus() != f.opening.moved.TxStatus { // for example, the transaction's role has been dropped
		e := relay.FirstError(answers)
		if e == nil {
			e = pgerr.Internal(errFailed)
		}
		f.checkIn(pool.Dirty)
		f.refuseRequest(e)
		return
	}
	if f.opening.moved.HasSettings {
		b.Statements().NoteParseContextChange()
		l.FormatPlans.FormatsMayHaveChanged = true
		l.MayPlanDifferently = true
	}
	if b.Session.TrackedParams() != f.session.Tracked {
		f.session.Tracked = b.Session.TrackedParams()
		l.Journal.NoteParameterStatus()
	}
	f.clearPendingBegin(b.Session.ReportedParams())
	f.enter(phase.Active)
	l.isTimingTransaction = true
	f.relayStash()
}

// clearPendingBegin forgets the transaction that was waiting to be opened on a server (f.opening). present holds the server's current
// parameters. If the transaction was moved from a standby, the client gets a ParameterStatus for each of them that differs from the value
// that it knows.
func (f *Frontend) clearPendingBegin(present serversession.ReportedParams) {
	opening := f.opening
	f.opening = nil
	if opening == nil || opening.moved == nil {
		return
	}
	knownToClient := opening.moved.ReportedParams
	knownToClient.Untracked = knownToClient.Untracked.WithValueFrom(present.Untracked, serversession.ReadOnlyIndex) // the client was never sent the standby's value
	if knownToClient != present {
		f.Conn.Write(f.Deps.TrackedParams.ParameterStatusDiff(knownToClient, present))
	}
}
