package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/replay"
	"fencepost/internal/seldom"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file has the rule for giving a server connection back after the client's work is done. Between the client's last answer and the
// checkin there may be several steps, most of which ask the server something. proceed takes the first one that is due, and each comes
// back to proceed when it is over.
//
// session.Changes is what the client's statements may have changed in the session, and nil if that is nothing. An inspection is the
// query that finds out what they did change. A pin is state, such as a temporary table, that ties a client to its connection.

// proceed is called in phase Active whenever the client's work may have come to an end.
func (f *Frontend) proceed() {
	l := f.lease
	switch {
	case l.Backend.LastCode() != "": // the server has sent a FATAL error, and ServerLost will follow
	case f.terminated:
		f.endIfAnswered()
	case !f.nothingIsUnderWay(): // proceed is called again when more has arrived
	case l.Server.MayOweReady():
		f.ask(relay.OwnMessages(relay.AfterAnswer, harmlessRequest), (*Frontend).passSurplusReadies)
	case f.loss.is(guarded): // a read was repeated after a lost connection, in a read-only transaction that must now end
		f.closeGuard()
	case len(l.Features) > 0 && f.runsQueryOfFeature(relay.Feature.AtRest):
	case l.InTransaction(), f.Mode == shared.Session: // the client keeps the connection
	default:
		f.finishTransaction()
	}
}

// harmlessRequest changes nothing, and is allowed in a failed transaction.
var harmlessRequest = wire.AppendSync(wire.AppendClose(nil, wire.ObjectPortal, state.OwnPrefix+"none"))

// passSurplusReadies gives the client what the server has still said to the Syncs of a failed COPY, before it came to the harmlessRequest.
func (f *Frontend) passSurplusReadies(answers []byte) {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgCloseComplete {
			break
		}
		if m.Type == wire.MsgReadyForQuery {
			f.Conn.Write(m.Whole)
		}
	}
	f.resume()
}

// runsQueryOfFeature sends the first query that a feature has for this moment, and reports whether there was one.
func (f *Frontend) runsQueryOfFeature(moment func(relay.Feature) *relay.OwnQuery) bool {
	for _, feature := range f.lease.Features {
		if q := moment(feature); q != nil {
			f.askForFeature(q, (*Frontend).resume)
			return true
		}
	}
	return false
}

// nothingIsUnderWay reports whether the server has answered everything, both directions are between two messages, and all that was
// written has left for the server.
func (f *Frontend) nothingIsUnderWay() bool {
	b := f.lease.Backend
	return f.isBetweenRequests() && b.AtBoundary() && b.Queued() == 0
}

// isBetweenRequests reports whether the server has answered all requests, and the client has not begun another.
func (f *Frontend) isBetweenRequests() bool {
	return f.lease.Server.AtRest() && f.scanner.AtBoundary()
}

// finishTransaction takes the next step after a transaction on a shared connection.
func (f *Frontend) finishTransaction() {
	l, session := f.lease, &f.session
	l.WhyUnplanned = reads.Pinned // This matters only if the client keeps its connection.
	if a := f.attempt; a != nil && a.standby.RefusedText != nil {
		if !l.RolledBack && l.standby == nil {
			f.planner().RememberRefusal()
		}
		a.standby.RefusedText = nil
	}
	if l.MayPutOffQueries() && l.standby == nil && l.HoldsForLongUnnamedStatement() { // a read's connection to a standby is never kept
		return
	}
	if restoresFirst := l.ReviewNewCode(); restoresFirst && f.restoresInheritedSetting() {
		return
	}
	if l.NeedsInspection() {
		f.inspect()
		return
	}
	if l.Backend.HasInheritedSettings() && f.restoresInheritedSetting() {
		return
	}
	if l.LacksStartupSettings && (session.KeepsConnection() || l.sequence.IsWanted()) {
		f.restoreStartupSettings()
		return
	}
	if session.Pins&state.Channels != 0 { // the inspection has found a LISTEN inside a function, which has no command tag
		session.Pins &^= state.Channels
		f.noteListen()
	}
	if len(l.Features) > 0 && f.runsQueryOfFeature(relay.Feature.AfterTransaction) {
		return
	}
	if session.KeepsConnection() && l.Backend.ForeignResidue().Has(backend.SequenceValues) {
		// Other clients' values of currval() were left in place, because this client's request did not call that function. Now the
		// client stays and may call it later, so DISCARD SEQUENCES removes them. PostgreSQL cannot remove only some: what this client
		// got from nextval() in the same transaction goes too, and currval() then fails instead of showing another client's value.
		l.Backend.NoteRemoved(backend.SequenceValues)
		discard := l.QueryAfterAnswer(ownsql.ReadCommitted, state.DiscardNumbers)
		discard.Then = relay.FirstError
		f.askForFeature(discard, (*Frontend).resume)
		return
	}
	if l.DDL.WasPublished || session.KeepsConnection() { // otherwise the next lease does this
		f.requestCatalogIfDue()
	}
	f.settle()
}

// resume goes on after a query of Fencepost's own.
func (f *Frontend) resume() {
	f.enter(phase.Active)
	f.proceed()
}

// settle is the last step, when it is known what the transaction has left. The client keeps its connection or gives it back.
func (f *Frontend) settle() {
	l, session := f.lease, &f.session
	b := l.Backend
	if session.Pins != 0 && !f.acceptPins() {
		return
	}
	b.NotePins(session.Pins)
	if session.Changes == nil {
		// No change of the session is left unchecked. The connection's prepared statements need to know that, because a statement
		// is shared only between sessions whose settings, such as search_path, give it the same meaning. After a rollback they must
		// also distrust what was parsed under a setting that the rollback has undone.
		b.Statements().NoteSettingsAreKnown()
		b.Statements().NoteTransactionsEnded(!l.RolledBack)
	}
	switch {
	case session.KeepsConnection():
		if l.sequence != nil {
			l.sequence.Drop()
		}
		return
	case l.standby != nil:
		l.standby.TakeBackReloadedValues()
	case l.sequence != nil && l.sequence.KeepsConnection(), l.HoldsForLongUnnamedStatement(): // Woken ends such a short hold.
		l.timesTransaction = true
		return
	}
	if session.Names != nil && f.StatementLimit() == 0 { // max_prepared_statements = 0: they do not follow their client
		session.Names.Cleared()
	}
	if b.ForeignResidue().Has(backend.Irremovable) {
		f.dropConnection()
		return
	}
	f.giveBack(pool.Clean)
	f.becomeIdle()
}

// acceptPins deals with a client whose state ties it to its connection. It reports false if that has ended the lease.
func (f *Frontend) acceptPins() bool {
	l, session := f.lease, &f.session
	b := l.Backend
	hasNewPins := session.Pins&^b.Pins() != 0
	switch {
	case hasNewPins && f.Route.RefusePins:
		f.fail(pgerr.PinRefused(session.Pins.String()))
		return false
	case session.Pins == state.Unknown && l.standby.LeavesNoState():
		// The inspection has failed, but a read on a standby has left nothing that its client relies on.
		session.Pins = 0
		session.InspectionFailed = false
		f.dropConnection()
		return false
	case l.standby != nil:
		f.fail(pgerr.PinnedToStandby(session.Pins.String()))
		return false
	case b.Pins() == 0:
		f.lane.Send(f.Root, &lane.Kept{Backend: b}) // the pool's actor must now tell this client when its session has to end
		f.sessions.pins.report(&f.Client, session.Pins)
	}
	return true
}

// dropConnection has the connection closed. The client must have its answer already, and have no state on that connection.
func (f *Frontend) dropConnection() {
	f.giveBack(pool.Broken)
	f.session.Changes = nil
	f.becomeIdle()
}

// Woken implements backend.Sleeper. The short hold after a transaction has expired, or the time to resolve a commit.
// The lane also wakes a pinned client when the catalog shows new code.
func (f *Frontend) Woken() {
	if hold := f.lease.sequence; hold != nil {
		hold.Expire()
	}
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

func (l *pinLog) report(c *client.Client, pins state.Pins) {
	if count, due := l.line.Due(c.Loop.Now()); due {
		c.About(c.Deps.Log.Info()).Str("reason", pins.String()).Int("clients", count).Msg("clients keep their server connections between transactions")
	}
}

// isIdleOnConnection reports whether the client has a server connection, and neither a transaction nor a message is under way on it.
func (f *Frontend) isIdleOnConnection() bool {
	if f.lease == nil {
		return false
	}
	b := f.lease.Backend
	return f.lease.Server.Idle() && b.AtBoundary() && f.scanner.AtBoundary()
}
