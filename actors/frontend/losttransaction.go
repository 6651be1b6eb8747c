package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// When a connection is lost inside a transaction that has certainly not committed, the session stays, in phase Doomed and without a
// connection. If the transaction has only read, it may be repeated on another server when the client sends its next request. Otherwise
// the client sees what PostgreSQL shows in a failed transaction: errors, until it rolls back.

// repeatedParameters keeps a client informed of its parameters across the repetition of its transaction.
type repeatedParameters struct {
	// heard are the values of backend.Reports that the client knows. Unlike the others, these do not follow it to another connection.
	heard backend.Params
	// areInDoubt is set if a parameter has changed in the lost transaction, until the proof shows that none of its statements can have
	// done that. Before then nobody knows which value the session would have after a rollback, so it cannot go on without the repetition.
	areInDoubt bool
}

// loseTransaction ends the lease of a lost transaction. history is nil if that cannot be repeated, and reason then says why.
func (f *Frontend) loseTransaction(lost *loss, history *replay.History, reason replay.Reason) {
	l := f.lease
	lost.transaction.Failed = l.Server.Status() == wire.TxFailed
	lost.transaction.AwaitsBegin = !l.InTransaction()
	lost.parameters = repeatedParameters{heard: l.Backend.Reports(), areInDoubt: l.Journal.ParameterReported()}
	if l.Backend.HasPrelude() { // the reports of a request with a prelude are held back until its end
		lost.parameters.heard = f.session.Reports
	}
	f.giveBack(pool.Broken)
	f.loss = lost
	if history == nil {
		f.failTransaction(lost.failed(reason, ""))
		return
	}
	lost.repetition = &recovery.Plan{History: history}
	f.failTransaction(lost.outcome.Tell(lost.why)) // it is not recorded yet, because the client may never see this error
}

// failTransaction begins to answer for the client's lost transaction. e is the error for the first request that is refused.
func (f *Frontend) failTransaction(e *pgerr.Error) {
	f.loss.moveTo(aborted)
	f.loss.transaction.Lost = e
	f.enter(phase.Doomed)
	if f.ending != nil {
		f.fail(e)
	}
}

// answerInLostTransaction takes the message m, which p begins with. It returns the bytes to go on with, and has stashed any others.
func (f *Frontend) answerInLostTransaction(m request.Message, p []byte) []byte {
	lost := f.loss
	if lost.transaction.Over && m.Type != wire.MsgSync { // the batch goes on after its ROLLBACK
		f.becomeIdle()
		return p
	}
	if lost.repetition != nil {
		if f.replayClient().Classify(p, len(p), true).Kind != replay.Rollback {
			f.repeatTransaction()
			return p
		}
		if lost.parameters.areInDoubt {
			f.fail(lost.failed(replay.SessionState, ""))
			return nil
		}
		// A ROLLBACK needs no repetition, and its client has not noticed the loss.
		lost.repetition = nil
		lost.survived()
	}

	answer, e := lost.transaction.Answer(m, f.offlineStatements())
	if e != nil || answer == nil {
		f.Conn.Stash(p)
		if e != nil {
			f.refuse(e)
		}
		return nil
	}
	f.Conn.Write(answer)
	if lost.transaction.Over && m.Type != wire.MsgExecute { // after an Execute, its Sync is still to be answered
		f.becomeIdle()
	}
	return p[m.Len():]
}

// repeatTransaction asks for another connection, on which a Recovery opens the transaction again.
func (f *Frontend) repeatTransaction() {
	f.checkOut(f.replayDeadline(0))
	f.spawnRecovery(*f.loss.repetition)
}

// reportParameters sends the client the reports of parameters among the answers to a repeated request. It gets nothing else of them.
func (f *Frontend) reportParameters(answers []byte) {
	b, parameters := f.lease.Backend, &f.loss.parameters
	var reports []byte
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgParameterStatus {
			reports = append(reports, m.Whole...)
		}
	}
	// A server reports only its own changes, and not where it differs from the lost one. A value that is sent twice does no harm.
	heard := backend.Told{Params: f.session.Params, Reports: parameters.heard}
	reports = append(reports, f.Deps.Names.Tell(heard, b.Told())...)
	if len(reports) > 0 {
		f.Conn.Write(reports)
	}
	f.session.Params = b.Params()
	parameters.heard = b.Reports()
}
