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
	"fencepost/internal/replay"
	"fencepost/internal/request"
)

// cancelQuery carries out a client's cancel request. It cancels what the client runs or waits for. An idle client has nothing to cancel.
func (f *Frontend) cancelQuery(m *cancelkey.CancelQuery) {
	if f.isHeld {
		f.serveHeldRequest()
	}
	switch {
	case f.responder != nil && f.responder.Cancel():
	case f.awaitsBarrier():
		f.Stats.QueueCancels++
		f.beginMove(f.lease.ConditionWithoutInspection(), true)
	case f.holdsAnswer():
		f.cancelHeldAnswer()
	case f.phase == phase.Active:
		if f.lease.noteCancel() {
			f.lane.Send(f.Root, &lane.CancelLease{Backend: f.lease.Backend, Cancel: &backend.Cancel{Holder: f, Done: m.Done, Failed: m.Failed}})
			return // the backend calls Done
		}
	case f.waitsWithLoneSync():
		f.Stats.IdleCancels++
	case f.phase == phase.Waiting: // the request is still in the pool's queue
		f.TraceWait(f.requested, nil, pgerr.Canceled())
		f.Stats.QueueCancels++
		f.takeBack(pgerr.Canceled())
	case f.ownQuery.isFor(relay.BeforeRequest):
		// The request waits for a query of Fencepost's own, such as the one that applies the client's settings. Nobody will read that
		// query's answers, so the state of the connection is unknown, and it must be reset before its next use.
		f.Stats.QueueCancels++
		f.lease.Leftovers.NeedsReset = true
		f.giveBack(pool.Dirty)
		f.refuse(pgerr.Canceled())
	case f.loss.is(recovering): // the request's connection was lost, and it has not been repeated on another yet
		f.refuse(pgerr.Canceled())
	case f.ownQuery.isFor(relay.ForReplay):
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
	if l.Server.Outstanding() == 0 {
		l.Stats.IdleCancels++
		return false
	}
	return true
}

// interrupt cancels what runs, for query_timeout. The client's further requests wait until the backend has answered, because the cancel
// could hit their commit.
//
// A cancel that hits a commit while it waits for a synchronous standby makes that commit visible although no standby has it. So the
// backend is told whether the request may commit and whether it may write, and it decides whether a cancel is safe.
func (f *Frontend) interrupt() {
	if f.holdsAnswer() {
		f.cancelHeldAnswer()
		return
	}
	l := f.lease
	interrupt := &backend.Interrupt{Holder: f, ReplyTo: f.Self, Lease: l.number, MayCommit: f.mayHaveCommitted(), Access: f.unansweredAccess()}
	if l.noteCancel() {
		l.timeout.cancelIsUnderWay = true
		f.lane.Send(f.Root, &lane.InterruptLease{Backend: l.Backend, Interrupt: interrupt})
	}
}

// interrupted takes the backend's answer to interrupt.
func (f *Frontend) interrupted(m *backend.Interrupted) {
	l := f.lease
	switch {
	case l == nil || l.number != m.Lease: // the request has ended, and its lease too
	case m.Spared && f.phase == phase.Active && !l.Server.Answered():
		// No cancel was sent, because the request may be waiting in its commit. The client must not wait beyond its time limit, and
		// cannot be told that the request has failed. So its session ends with an error that says that the outcome is unknown.
		f.kill(pgerr.CommitWaits())
	case l.Backend.Spoiled(): // the cancel may yet arrive at any time, and hit another request
		f.kill(pgerr.QueryNotCanceled())
	default:
		l.timeout.cancelIsUnderWay = false
	}
}

// mayHaveCommitted reports whether a request that the server has not answered has committed or may still commit. It asks whether the
// outcome would be unknown if the connection were lost now. A read that is being repeated after a lost connection cannot commit
// anything: it runs in a read-only transaction of Fencepost's own, which is called its guard.
func (f *Frontend) mayHaveCommitted() bool {
	if f.phase != phase.Active || f.lease == nil {
		return false
	}
	if f.serverOnlyWaits() || f.lease.Server.OnlyStreams() || f.loss.is(guarded) {
		return false
	}
	facts, _ := f.factsOfLoss()
	facts.Unsent = false   // this connection lives on, so bytes that have not left for the server yet will still be sent
	facts.Cancelled = true // the end of the session may cancel them
	return replay.Decide(facts).Outcome == replay.Unknown
}

// unansweredAccess says whether the requests that the server has not answered can write. It reads their texts from the journal, so it is
// meant for the rare moment before a cancel.
func (f *Frontend) unansweredAccess() catalog.Access {
	l := f.lease
	sent := l.UnansweredRequest()
	// Inside a transaction, a request can commit earlier writes, or execute a portal whose text is no longer known.
	if len(sent) == 0 || l.InTransaction() {
		return catalog.MayWrite
	}
	watch := l.CatalogWatch()
	isCurrent := watch.Known(f.requested) != nil
	// After a Parse, a statement's name may stand for another text than it did when it was bound.
	namesAreReliable := request.CountParses(sent) == 0

	judge := watch.Last().JudgeAccess(isCurrent)
	for len(sent) > 0 {
		r := l.ReadRequest(sent)
		if !r.IsRegular() {
			return catalog.MayWrite
		}
		for i := range r.Statements {
			statement := &r.Statements[i]
			text := f.Reader.StatementText(statement)
			wasFoundByName := statement.Text == nil
			if len(text) == 0 || (wasFoundByName && !namesAreReliable) {
				return catalog.MayWrite
			}
			judge.Add(text)
		}
		sent = sent[r.Len:]
	}
	return judge.Access()
}
