package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// A READ ONLY transaction that has left its standby is like one with a deferred BEGIN (begin.go). Its client is idle and has no server
// connection. A plain COMMIT or ROLLBACK needs none. Before any other request, this file opens the transaction again on the primary.

// beginMove ends the lease in the middle of its transaction. An unanswered request must be back in the stash.
func (f *Frontend) beginMove(condition pool.Condition, wasCancelled bool) {
	l := f.lease
	f.opening = &opening{moved: l.standby.TransactionToMove()}
	f.giveBack(condition)
	if l.standby.AwaitsBarrier { // the barrier still uses that memory
		f.attempt = nil
		f.req++
	}
	f.session.Params = l.ParamsBefore
	f.session.Changes = nil
	if wasCancelled {
		f.failDeferredTransaction(pgerr.Canceled())
		return
	}
	f.enter(phase.Idle)
	if len(f.Conn.Stashed()) > 0 { // the client is not idle in its transaction
		f.requested = f.Now()
	}
}

// rebuildTransaction is called when the primary's connection has the settings of the client's session.
func (f *Frontend) rebuildTransaction() {
	f.lease.BeforeFirstRequest()
	f.ask(relay.OwnMessages(relay.BeforeRequest, f.opening.moved.Setup), (*Frontend).transactionRebuilt)
}

// transactionRebuilt sends the stashed request.
func (f *Frontend) transactionRebuilt(answers []byte) {
	l := f.lease
	b := l.Backend
	if l.Server.Status() != f.opening.moved.Status { // for example, its role has been dropped
		e := relay.FirstError(answers)
		if e == nil {
			e = pgerr.Internal(errFailed)
		}
		f.giveBack(pool.Dirty)
		f.refuse(e)
		return
	}
	if f.opening.moved.HasSettings {
		b.Statements().NoteChangeOfMeaning()
		l.Conversions.MayHaveOtherFormats = true
	}
	if b.Params() != f.session.Params {
		f.session.Params = b.Params()
		l.Journal.NoteParameter()
	}
	f.endOpening(b.Told())
	f.enter(phase.Active)
	l.timesTransaction = true
	f.relayStash()
}

// endOpening forgets the opening, if there is one. After a move it tells the client of the parameters that have other values from here on.
func (f *Frontend) endOpening(present backend.Told) {
	opening := f.opening
	f.opening = nil
	if opening == nil || opening.moved == nil {
		return
	}
	heard := opening.moved.Heard
	heard.Reports = heard.Reports.As(present.Reports, backend.ReadOnly) // the client has never heard the standby's value
	if heard != present {
		f.Conn.Write(f.Deps.Names.Tell(heard, present))
	}
}
