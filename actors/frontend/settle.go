package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/seldom"
	"fencepost/internal/state"
)

// This file has the rule for giving a server connection back after the client's work is done. Between the client's last answer and the
// checkin there may be several steps, most of which ask the server something. proceed takes the first one that is due, and each comes
// back to proceed when it is over.

// proceed is called in phase Active whenever the client's work may have come to an end.
func (f *Frontend) proceed() {
	l := f.lease
	switch {
	case l.backend.LastCode() != "": // the server has sent a FATAL error, and ServerLost will follow
	case f.terminated:
		f.endIfAnswered()
	case !f.nothingIsUnderWay(): // proceed is called again when more has arrived
	case f.loss.is(guarded): // a read was repeated after a lost connection, in a read-only transaction that must now end
		f.closeGuard()
	case f.session.reset != nil && l.needsRespelling():
		// The client has reset a list such as search_path. It has the right value again, but SHOW would print it with other quotes
		// and spaces than the client's startup packet had. This query restores the client's spelling.
		f.ask(ownSQL(afterAnswer, l.respellingSQL(), (*Frontend).resumeUnlessFailed))
	case l.inTransaction(), f.mode == Session: // the client keeps the connection
	default:
		f.finishTransaction()
	}
}

// nothingIsUnderWay reports whether the server has answered everything, both directions are between two messages, and all that was
// written has left for the server.
func (f *Frontend) nothingIsUnderWay() bool {
	b := f.lease.backend
	return f.isBetweenRequests() && b.AtBoundary() && b.Queued() == 0
}

// isBetweenRequests reports whether the server has answered all requests, and the client has not begun another.
func (f *Frontend) isBetweenRequests() bool {
	return f.lease.backend.Tracker().AtRest() && f.scanner.AtBoundary()
}

// finishTransaction takes the next step after a transaction on a shared connection.
func (f *Frontend) finishTransaction() {
	l, session := f.lease, &f.session
	if session.changes == nil && !l.standby.isActive && l.holdsForLongUnnamed() {
		return // any of the queries below would replace the statement that the client is about to bind
	}
	if l.needsInspection() {
		f.stats.Inspections++
		f.ask(&ownQuery{purpose: afterAnswer, messages: l.inspectionMessages(), limit: maxAnswers, then: (*Frontend).inspected})
		return
	}
	if session.pins&state.Channels != 0 { // the inspection has found a LISTEN inside a function, which has no command tag
		session.pins &^= state.Channels
		f.listening = f.listening.listens(l)
	}
	if f.listening != nil && f.listening.moves() {
		f.ask(ownSQL(channelHandover, f.listening.question(), (*Frontend).channelsKnown))
		return
	}
	if session.keepsConnection() && l.backend.ForeignResidue().Has(backend.SequenceValues) {
		// Other clients' values of currval() were left in place, because this lease looked short and did not ask for any. Now the
		// client stays and may ask later, so DISCARD SEQUENCES removes them. PostgreSQL cannot remove only some: a value that this
		// client drew in the same transaction goes too, and currval() then fails instead of showing another client's.
		l.backend.NoteRemoved(backend.SequenceValues)
		f.ask(ownSQL(afterAnswer, ownsql.ReadCommitted+";"+state.DiscardNumbers, (*Frontend).resumeUnlessFailed))
		return
	}
	if f.refreshCatalogAfterTransaction() {
		return
	}
	f.settle()
}

// resume goes on after a query of Fencepost's own.
func (f *Frontend) resume() {
	f.enter(phase.Active)
	f.proceed()
}

func (f *Frontend) inspected(answers []byte) {
	f.lease.readInspection(answers)
	f.resume()
}

// resumeUnlessFailed is resume after a query without which the session cannot go on.
func (f *Frontend) resumeUnlessFailed(answers []byte) {
	if e := firstError(answers); e != nil {
		f.fail(e)
		return
	}
	f.lease.awaitsAnswers = false
	f.resume()
}

// settle is the last step, when it is known what the transaction has left. The client keeps its connection or gives it back.
func (f *Frontend) settle() {
	l, session := f.lease, &f.session
	b := l.backend
	if session.pins != 0 && !f.acceptPins() {
		return
	}
	b.NotePins(session.pins)
	if session.changes == nil {
		// No change of the session is left unchecked. The connection's prepared statements need to know that, because a statement
		// is shared only between sessions whose settings, such as search_path, give it the same meaning.
		b.Statements().ReadingIsKnown()
		b.Statements().Committed(!l.rolledBack)
	}
	switch {
	case session.keepsConnection():
		l.sequence = sequenceHold{} // it needs no short hold for currval() any more
		return
	case l.standby.isActive:
		l.endStandbyRead()
	case l.holdsForSequence() || l.holdsForLongUnnamed(): // the client keeps the connection for a short time, and Woken ends that
		return
	}
	if session.names != nil && f.sessions.statementLimit() == 0 { // prepared statements do not follow their client
		session.names.Cleared()
	}
	f.giveBack(pool.Clean)
	f.becomeIdle()
}

// acceptPins deals with a client whose state ties it to its connection. It reports false if that has ended the lease.
func (f *Frontend) acceptPins() bool {
	l, session := f.lease, &f.session
	b := l.backend
	hasNewPins := session.pins&^b.Pins() != 0
	switch {
	case hasNewPins && f.route.RefusePins:
		f.fail(pgerr.PinRefused(session.pins.String()))
		return false
	case session.pins == state.Unknown && l.standby.isSingleRead():
		// The inspection has failed, but a read on a standby has left nothing that its client relies on.
		session.pins = 0
		session.inspectionFailed = false
		f.dropConnection()
		return false
	case l.standby.isActive:
		f.fail(pgerr.PinnedToStandby(session.pins.String()))
		return false
	case b.Pins() == 0:
		f.root.Send(f.lane, &lane.Kept{Backend: b})
		f.sessions.pins.report(&f.client, session.pins)
	}
	return true
}

// dropConnection has the connection closed. The client must have its answer already, and have no state on that connection.
func (f *Frontend) dropConnection() {
	f.giveBack(pool.Broken)
	f.session.changes = nil
	f.becomeIdle()
}

// Woken implements backend.Sleeper. Either the session waits for the catalog, or the time is over for which it has kept its connection
// after a transaction.
func (f *Frontend) Woken() {
	if f.awaitsCatalog() {
		f.carryWhenCatalogIsRead()
	} else {
		f.lease.endSequenceHold()
		if f.phase == phase.Active {
			f.proceed()
		}
	}
	f.endTurn()
}

// pinLog says in the log that clients keep their connections, at most once a minute.
type pinLog struct{ line seldom.Line }

func (l *pinLog) report(c *client, pins state.Pins) {
	if count, due := l.line.Due(c.loop.Now()); due {
		c.about(c.deps.Log.Info()).Str("reason", pins.String()).Int("clients", count).Msg("clients keep their server connections between transactions")
	}
}
