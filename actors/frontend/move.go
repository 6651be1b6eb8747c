package frontend

import (
	"bytes"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A READ ONLY transaction that has left its standby is like one with a deferred BEGIN (begin.go). Its client is idle and has no server
// connection. A plain COMMIT or ROLLBACK needs none. Before any other request, this file opens the transaction again on the primary.

// movedTransaction is such a transaction between the two servers.
type movedTransaction struct {
	// setup has the requests that rebuild it, and status is the transaction status that they must lead to.
	setup       []byte
	status      byte
	hasSettings bool
	// heard are the parameters as the client knows them, with the values of SET LOCAL. The session has those from before the transaction.
	heard backend.Told
}

const (
	// takeSnapshot makes the server refuse a later change of the transaction's modes, as it does after any query.
	takeSnapshot = "SELECT"
	// failOnPurpose names a savepoint that does not exist. The name explains the error in the server's log.
	failOnPurpose = `RELEASE "fencepost continues a failed transaction"`
)

// transactionToMove describes the lease's transaction as far as the client has had answers.
func (l *lease) transactionToMove() *movedTransaction {
	t := l.standby.transaction
	moved := &movedTransaction{
		setup:       bytes.Clone(t.setup[:t.answered.setupLen]),
		status:      l.backend.Conversation().Status(),
		hasSettings: t.answered.hasSettings,
		heard:       backend.Told{Params: l.session.Params, Reports: l.backend.Reports()},
	}
	switch {
	case moved.status == wire.TxFailed:
		moved.setup = wire.AppendQuery(moved.setup, failOnPurpose)
	case t.answered.hasSnapshot:
		moved.setup = wire.AppendQuery(moved.setup, takeSnapshot)
	}
	return moved
}

// beginMove ends the lease in the middle of its transaction. An unanswered request must be back in the stash.
func (f *Frontend) beginMove(condition pool.Condition, wasCancelled bool) {
	l := f.lease
	f.moved = l.transactionToMove()
	f.giveBack(condition)
	if l.standby.awaitsBarrier { // the barrier still uses that memory
		f.checkout = nil
		f.req++
	}
	f.session.Params = l.standby.paramsBefore
	f.session.changes = nil
	if wasCancelled {
		f.failDeferredTransaction(pgerr.Canceled())
		return
	}
	f.deferredBegin = backend.QueryBegin
	f.enter(phase.Idle)
	if len(f.conn.Stashed()) > 0 { // the client is not idle in its transaction
		f.requested = f.now()
	}
}

// rebuildTransaction is called when the primary's connection has the settings of the client's session.
func (f *Frontend) rebuildTransaction() {
	f.lease.beforeFirstRequest()
	f.ask(&ownQuery{purpose: beforeRequest, messages: f.moved.setup, limit: maxAnswers, then: (*Frontend).transactionRebuilt})
}

// transactionRebuilt sends the stashed request.
func (f *Frontend) transactionRebuilt(answers []byte) {
	l := f.lease
	b := l.backend
	if b.Conversation().Status() != f.moved.status { // for example, its role has been dropped
		e := firstError(answers)
		if e == nil {
			e = pgerr.Internal(errFailed)
		}
		f.giveBack(pool.Dirty)
		f.refuse(e)
		return
	}
	if f.moved.hasSettings {
		b.Statements().NoteChangeOfMeaning()
		l.conversions.mayHaveOtherFormats = true
	}
	if b.Params() != f.session.Params {
		f.session.Params = b.Params()
		l.journal.NoteParameter()
	}
	f.endMove(b.Told())
	f.deferredBegin = backend.NoBegin
	f.enter(phase.Active)
	l.timesTransaction = true
	f.relayStash()
}

// endMove forgets the moved transaction, if there is one, and tells the client of the parameters that have other values from here on.
func (f *Frontend) endMove(present backend.Told) {
	if f.moved == nil {
		return
	}
	heard := f.moved.heard
	f.moved = nil
	heard.Reports = heard.Reports.As(present.Reports, backend.ReadOnly) // the client has never heard the standby's value
	if heard != present {
		f.conn.Write(f.deps.Names.Tell(heard, present))
	}
}
