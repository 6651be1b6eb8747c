package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/seldom"
	"fencepost/internal/state"
)

// This file has the rule for giving a server connection back after the client's work is done. Between the client's last answer and the
// checkin there may be several steps, most of which ask the server something. proceed takes the first one that is due, and each comes
// back to proceed when it is over.
//
// session.changes is what the client's statements may have changed in the session, and nil if that is nothing. An inspection is the
// query that finds out what they did change. A pin is state, such as a temporary table, that ties a client to its connection.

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
	return f.lease.backend.Conversation().AtRest() && f.scanner.AtBoundary()
}

// finishTransaction takes the next step after a transaction on a shared connection.
func (f *Frontend) finishTransaction() {
	l, session := f.lease, &f.session
	if c := f.checkout; c != nil && c.refusedText != nil {
		l.rememberRefusal(c)
	}
	// An unnamed statement that was too long to copy exists only on this connection, and most of the queries below would replace it
	// before the client has bound it. Still, changes must be inspected, and a read's connection to a standby is never kept.
	mayPutOffQueries := !l.longUnnamed.wasBound && session.changes == nil && !l.standby.isActive
	if l.longUnnamed.awaitsBind && mayPutOffQueries && l.continueUnnamedHold() {
		return
	}
	if l.needsInspection() {
		f.inspect()
		return
	}
	if l.lacksStartupSettings && (session.keepsConnection() || l.sequence.isWanted()) {
		f.restoreStartupSettings()
		return
	}
	if session.pins&state.Channels != 0 { // the inspection has found a LISTEN inside a function, which has no command tag
		session.pins &^= state.Channels
		f.listening = f.listening.noteListen(l)
	}
	if f.listening != nil && f.listening.needsHandover() {
		// Fencepost's shared connection takes over the channels, so that the client need not keep this one.
		f.beginHandover()
		return
	}
	if session.keepsConnection() && l.backend.ForeignResidue().Has(backend.SequenceValues) {
		// Other clients' values of currval() were left in place, because this client's request did not call that function. Now the
		// client stays and may call it later, so DISCARD SEQUENCES removes them. PostgreSQL cannot remove only some: what this client
		// got from nextval() in the same transaction goes too, and currval() then fails instead of showing another client's value.
		l.backend.NoteRemoved(backend.SequenceValues)
		f.ask(ownSQL(afterAnswer, ownsql.ReadCommitted+";"+state.DiscardNumbers, (*Frontend).resumeUnlessFailed))
		return
	}
	if l.ddl.wasPublished || session.keepsConnection() { // otherwise the next lease does this
		f.requestCatalogIfDue()
	}
	f.settle()
}

// resume goes on after a query of Fencepost's own.
func (f *Frontend) resume() {
	f.enter(phase.Active)
	f.proceed()
}

// resumeUnlessFailed is resume after a query without which the session cannot go on.
func (f *Frontend) resumeUnlessFailed(answers []byte) {
	if e := firstError(answers); e != nil {
		f.fail(e)
		return
	}
	f.lease.awaitsAnswers = false // the client's next message may have been kept back for this query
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
		// is shared only between sessions whose settings, such as search_path, give it the same meaning. After a rollback they must
		// also distrust what was parsed under a setting that the rollback has undone.
		b.Statements().NoteSettingsAreKnown()
		b.Statements().NoteTransactionsEnded(!l.rolledBack)
	}
	switch {
	case session.keepsConnection():
		l.sequence = sequenceHold{} // it needs no short hold for currval() any more
		return
	case l.standby.isActive:
		l.endStandbyRead()
	case l.holdsForSequence() || l.holdsForLongUnnamedStatement(): // the client keeps the connection for a short time, and Woken ends that
		return
	}
	if session.names != nil && f.sessions.statementLimit() == 0 { // max_prepared_statements = 0: they do not follow their client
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
	case session.pins == state.Unknown && l.standby.leavesNoState():
		// The inspection has failed, but a read on a standby has left nothing that its client relies on.
		session.pins = 0
		session.inspectionFailed = false
		f.dropConnection()
		return false
	case l.standby.isActive:
		f.fail(pgerr.PinnedToStandby(session.pins.String()))
		return false
	case b.Pins() == 0:
		f.root.Send(f.lane, &lane.Kept{Backend: b}) // the pool's actor must now tell this client when its session has to end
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

// Woken implements backend.Sleeper. The short hold after a transaction has expired, or the time to resolve a commit.
func (f *Frontend) Woken() {
	f.lease.endSequenceHold()
	switch {
	case f.loss.resolves():
		f.giveUpReplay(replay.NotProved, "")
	case f.phase == phase.Active:
		f.proceed()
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
