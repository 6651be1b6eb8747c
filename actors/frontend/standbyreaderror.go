package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// failStandbyRead ends the lease of a standby's connection, and fails the client's current request with e. A client that is idle in a
// transaction gets e for its next request.
func (f *Frontend) failStandbyRead(e *pgerr.Error) {
	l := f.lease
	server := l.Server
	sent, kept := l.Journal.CurrentRequest()
	isUnanswered := l.InTransaction() && kept && !l.Journal.AnswerHasBegun()
	isInsideRequest := !f.isBetweenRequests()

	l.Backend.Statements().Drop()
	if isInsideRequest && isUnanswered { // The request may be a COMMIT or ROLLBACK, which the failover handler can answer in the aborted transaction.
		f.restashUnanswered(sent)
		isInsideRequest = false
	}
	l.standbyRead.RestoreSessionSettings()
	if f.reset != nil {
		f.reset.ForgetUnansweredMessages()
	}
	f.checkIn(pool.Broken)
	if l.standbyRead.IsTransaction {
		clientHadError := isInsideRequest || server.TxStatus() == wire.TxFailed
		f.follow(f.failover.EmulateFailedTransaction(failoverSession{f}, e, clientHadError))
	}
	switch {
	case f.phase == phase.Ended:
	case isInsideRequest:
		if !server.SkipsUntilSync() { // A server that skips until Sync has already sent an error for this request.
			f.LogError(e)
			f.NoteError(e)
			f.Conn.Write(wire.AppendError(nil, e))
		}
		f.enter(phase.Skipping)
		f.skipping = skippedRequest{isBatch: server.NeedsSync()}
		if server.OwesReadyForQuery() && f.scanner.AtBoundary() { // The client has sent all of the request.
			f.finishSkippedRequest()
		}
	case !l.standbyRead.IsTransaction:
		f.becomeIdle()
	}
}
