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

// This file has the one rule for giving a server connection back. Between the client's last answer and the checkin there may be several
// steps, most of which ask the server something. proceed takes the first one that is due, and each comes back to proceed when it is over.

// proceed is called in phase Active whenever the client's work may have come to an end.
func (f *Frontend) proceed() {
	l := f.lease
	switch {
	case l.backend.LastCode() != "": // the server has announced its end, and ServerLost will follow
	case f.terminated:
		f.endIfAnswered()
	case !f.nothingIsUnderWay():
	case f.loss.is(guarded):
		f.closeGuard()
	case l.needsRespelling():
		f.ask(ownSQL(afterAnswer, l.respellingSQL(), (*Frontend).resumeUnlessFailed))
	case l.inTransaction(), f.mode == Session:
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
	if l.needsInspection() {
		f.stats.Inspections++
		f.ask(&ownQuery{purpose: afterAnswer, messages: l.inspectionMessages(), limit: maxAnswers, then: (*Frontend).inspected})
		return
	}
	if session.pins&state.Channels != 0 { // the inspection has found a LISTEN inside a function, which has no command tag
		session.pins &^= state.Channels
		f.listening = f.listening.listens(l)
	}
	if f.listening.moves() {
		f.ask(ownSQL(channelHandover, f.listening.question(), (*Frontend).channelsKnown))
		return
	}
	if session.keepsConnection() && l.backend.ForeignResidue().Has(backend.SequenceValues) {
		// Other clients' values were left in place for what looked like a short lease. This client may call currval() later.
		l.backend.NoteSettings(l.backend.Settings(), backend.SequenceValues)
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
		b.Statements().ReadingIsKnown()
		b.Statements().Committed(!l.rolledBack)
	}
	switch {
	case session.keepsConnection():
		l.sequence = sequenceHold{}
		return
	case l.standby.isActive:
		l.endStandbyRead()
	case l.holdsForSequence() || l.holdsForLongUnnamed():
		return
	}
	if session.names != nil && f.sessions.statementLimit() == 0 {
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

// dropConnection has the connection closed when the client has its answer and nothing to lose there.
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
