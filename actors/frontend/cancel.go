package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
)

// cancelQuery carries out a client's cancel request. It cancels the client's request, whether that is running or waiting. An idle client
// has nothing to cancel.
func (f *Frontend) cancelQuery(m *cancelkey.CancelQuery) {
	if f.isHeld {
		f.serveHeldRequest()
	}
	switch {
	case f.responder != nil && f.responder.CancelHeldStatement():
	case f.standbyRead().AwaitsBarrier():
		f.Stats.QueueCancels++
		f.beginMoveToPrimary(f.lease.UninspectedCheckinCondition(), true)
	case f.standbyRead().HoldsAnswer():
		f.lease.standbyRead.CancelHeldAnswer()
	case f.phase == phase.Active:
		if f.lease.noteCancel() {
			cancel := &backend.Cancel{Holder: f, Done: m.Done, Failed: m.Failed}
			f.leaseLane().Send(f.Root, &lane.CancelLease{Backend: f.lease.Backend, Cancel: cancel})
			return // the backend calls Done
		}
	case f.waitsWithLoneSync():
		f.Stats.IdleCancels++
	case f.phase == phase.Waiting: // the request is still in the pool's queue
		f.TraceCheckoutWait(f.requested, nil, pgerr.Canceled())
		f.Stats.QueueCancels++
		f.abandonCheckout(pgerr.Canceled())
	case f.ownQuery.hasPurpose(relay.BeforeRequest):
		// The request waits for an internal query, such as the query that applies the client's settings. Nobody will read that query's
		// answers, so the state of the connection is unknown, and the connection must be reset before its next use.
		f.Stats.QueueCancels++
		f.lease.Leftovers.NeedsReset = true
		f.checkIn(pool.Dirty)
		f.refuseRequest(pgerr.Canceled())
	case f.failover.IsRecovering(): // the request's connection was lost, and the request has not been repeated yet
		f.refuseRequest(pgerr.Canceled())
	case f.ownQuery.hasPurpose(relay.ForReplay):
		// A repeated read has run to its end, and only its transaction is being closed. The cancel comes too late, as it may on a server.
	case f.Stats != nil: // the client has logged in
		f.Stats.IdleCancels++
	}
	m.Done()
}

// noteCancel notes that the present request is to be cancelled, so that it is not repeated if the connection is lost. It reports
// false if the server has nothing to cancel.
func (l *lease) noteCancel() bool {
	l.Journal.NoteCancel()
	if l.Server.PendingCount() == 0 {
		l.Stats.IdleCancels++
		return false
	}
	return true
}

// cancelForQueryTimeout cancels the running request because it has exceeded query_timeout. If a standby has answered, and its answer is
// held back until the primary shows the same commits, it cancels only that answer. Otherwise it sends the backend an Interrupt. The
// client's further requests wait until the backend has answered, because the cancel could hit their commit.
//
// If a cancel hits a commit that waits for a synchronous standby, the commit becomes visible although no standby has it. So the Interrupt
// says whether the request may commit and whether it may write, and the backend decides whether a cancel is safe.
func (f *Frontend) cancelForQueryTimeout() {
	if f.standbyRead().HoldsAnswer() {
		f.lease.standbyRead.CancelHeldAnswer()
		return
	}
	l := f.lease
	interrupt := &backend.Interrupt{Holder: f, ReplyTo: f.Self, Lease: l.number, MayCommit: f.mayHaveCommitted(), Access: f.pendingRequestAccess()}
	if l.noteCancel() {
		l.timeout.cancelIsUnderWay = true
		f.leaseLane().Send(f.Root, &lane.InterruptLease{Backend: l.Backend, Interrupt: interrupt})
	}
}

// onTimeoutCancelDone handles the backend's answer to the Interrupt from cancelForQueryTimeout.
func (f *Frontend) onTimeoutCancelDone(m *backend.Interrupted) {
	l := f.lease
	switch {
	case l == nil || l.number != m.Lease: // the request has ended, and its lease too
	case m.Spared && f.phase == phase.Active && !l.Server.AllAnswered():
		// No cancel was sent, because the request may be waiting in its commit. The client must not wait beyond its time limit, and
		// cannot be told that the request has failed. So its session ends with an error that says that the outcome is unknown.
		f.kill(pgerr.CommitWaits())
	case l.Backend.Cancels.HasUnconfirmedCancel(): // the cancel may yet arrive at any time, and hit another request
		f.kill(pgerr.QueryNotCanceled())
	default:
		l.timeout.cancelIsUnderWay = false
	}
}

// mayHaveCommitted reports whether a request that the server has not answered has committed or may still commit.
func (f *Frontend) mayHaveCommitted() bool {
	if f.phase != phase.Active || f.lease == nil || f.serverWaitsForClient() || f.lease.Server.OnlyStreamsReplication() {
		return false
	}
	return f.failover.MayHaveCommitted(failoverSession{f}.Snapshot())
}

// pendingRequestAccess says whether the requests that the server has not answered can write. It reads their texts from the journal, so it is
// meant for the rare moment before a cancel.
func (f *Frontend) pendingRequestAccess() catalog.WriteVerdict {
	l := f.lease
	sent := l.UnansweredRequest()
	// Inside a transaction, a request can commit earlier writes, or execute a portal whose text is no longer known.
	if len(sent) == 0 || l.InTransaction() {
		return catalog.MayWrite
	}
	watch := l.CatalogWatch()
	isCurrent := watch.CurrentCatalog(f.requested) != nil
	// After a Parse, a statement's name may refer to another text than it did at the time of the Bind.
	namesAreReliable := request.CountParses(sent) == 0

	judge := watch.LatestCatalog().NewWriteChecker(isCurrent)
	for len(sent) > 0 {
		r := l.AnalyseRequest(sent)
		if !r.IsCompleteAndWellFormed() {
			return catalog.MayWrite
		}
		for i := range r.Statements {
			statement := &r.Statements[i]
			text := f.Reader.StatementText(statement)
			wasFoundByName := statement.Text == nil
			if len(text) == 0 || (wasFoundByName && !namesAreReliable) {
				return catalog.MayWrite
			}
			judge.AddStatements(text)
		}
		sent = sent[r.Len:]
	}
	return judge.Verdict()
}
