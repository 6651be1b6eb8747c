package frontend

import (
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file has the rule for giving a server connection back after the client's work is done. Between the client's last answer and the
// checkin there may be several steps, most of which query the server. advanceAfterAnswer takes the first step that is due, and each step
// calls advanceAfterAnswer again when it is over.
//
// session.UninspectedChanges is what the client's statements may have changed in the session, and nil if they have changed nothing. An
// inspection is the query that finds out what they did change. A pin is state, such as a temporary table, that ties a client to its
// connection.

// advanceAfterAnswer takes the next step towards the end of the lease, if a step is due. It is called in phase Active whenever the client's
// work may have come to an end.
func (f *Frontend) advanceAfterAnswer() {
	l := f.lease
	switch {
	case l.Backend.LastCode() != "": // the server has announced the end of the connection, and ServerLost will follow
	case f.terminated:
		f.endIfAnswered()
	case !f.hasNothingInFlight(): // advanceAfterAnswer is called again when more has arrived
	case l.Server.MaySendExtraReadyForQuery():
		f.runInternalQuery(relay.NewInternalBatch(relay.AfterAnswerStateful, noOpRequest), (*Frontend).forwardExtraReadyForQuery)
	case f.failover.RunsReadOnlyReplay(): // a read was repeated after a lost connection, in a read-only transaction that must now end
		f.failover.EndReadOnlyReplay()
	case len(l.Features) > 0 && f.tryRunFeatureQuery(relay.Feature.QueryWhenAllAnswered):
	case l.InTransaction(): // the client keeps the connection
	case f.Mode == shared.SessionMode:
		if l.DDL.WasPublished || l.NeedsCurrentCatalog() {
			f.requestCatalogIfDue()
		}
	default:
		f.finishTransaction()
	}
}

// noOpRequest is a request that changes nothing, and that is allowed in a failed transaction.
var noOpRequest = wire.AppendSync(wire.AppendClose(nil, wire.ObjectPortal, state.InternalStatementPrefix+"none"))

// forwardExtraReadyForQuery sends the client each ReadyForQuery that precedes the answer to noOpRequest. These messages are the server's
// late answers to the Syncs of a failed COPY.
func (f *Frontend) forwardExtraReadyForQuery(answers []byte) {
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgCloseComplete {
			break
		}
		if m.Type == wire.MsgReadyForQuery {
			f.Conn.Write(m.Whole)
		}
	}
	f.resumeAfterInternalQuery()
}

// tryRunFeatureQuery calls the given method of relay.Feature on the lease's features in turn, until one returns a query, and sends that
// query. It reports whether there was a query.
func (f *Frontend) tryRunFeatureQuery(moment func(relay.Feature) *relay.InternalQuery) bool {
	for _, feature := range f.lease.Features {
		if q := moment(feature); q != nil {
			f.runFeatureQuery(q, (*Frontend).resumeAfterInternalQuery)
			return true
		}
	}
	return false
}

// hasNothingInFlight reports whether the server has answered everything, both directions are at a message boundary, and no output is queued
// for the server.
func (f *Frontend) hasNothingInFlight() bool {
	b := f.lease.Backend
	return f.isBetweenRequests() && b.AtBoundary() && b.Queued() == 0
}

// isBetweenRequests reports whether the server has answered all requests, and the client has not begun another.
func (f *Frontend) isBetweenRequests() bool {
	return f.lease.Server.IsBetweenRequests() && f.scanner.AtBoundary()
}

// finishTransaction takes the next step after a transaction on a shared connection.
func (f *Frontend) finishTransaction() {
	l, session := f.lease, &f.session
	l.UnroutedReadReason = reads.ClientPinned // This matters only if the client keeps its connection.
	if a := f.attempt; a != nil && a.standbyPlan.SQLFailedOnStandby != nil {
		if !l.HadErrorOrRollback && l.standbyRead == nil {
			f.standbyRouter().RememberStandbyOnlyFailure()
		}
		a.standbyPlan.SQLFailedOnStandby = nil
	}
	if l.MayDeferQueriesUntilBind() && l.standbyRead == nil && l.KeepBackendForUnnamedBind() { // a read's connection to a standby is never kept
		return
	}
	if l.SendGuardIfDue() {
		f.awaitGuard()
		return
	}
	l.ApplyGuardVerdict()
	if l.NeedsInspection() {
		f.inspect()
		return
	}
	if l.LacksStartupSettings && (session.KeepsBackendBetweenTxns() || l.sequenceHold.IsActiveOrPending()) {
		f.restoreStartupSettings()
		return
	}
	if session.Pins&state.PinListen != 0 { // the inspection has found a LISTEN inside a function, which has no command tag
		session.Pins &^= state.PinListen
		f.noteListen()
	}
	if len(l.Features) > 0 && f.tryRunFeatureQuery(relay.Feature.QueryAfterTransaction) {
		return
	}
	if l.DDL.WasPublished || session.KeepsBackendBetweenTxns() { // otherwise the next lease requests the catalog
		f.requestCatalogIfDue()
	}
	f.keepOrCheckInBackend()
}

// resumeAfterInternalQuery returns to phase Active after an internal query, and takes the next step.
func (f *Frontend) resumeAfterInternalQuery() {
	f.enter(phase.Active)
	f.advanceAfterAnswer()
}

// keepOrCheckInBackend is the last step after a transaction, when it is known what state the transaction has left. The client keeps its
// connection or gives it back.
func (f *Frontend) keepOrCheckInBackend() {
	l, session := f.lease, &f.session
	b := l.Backend
	if session.Pins != 0 && !f.tryPinBackend() {
		return
	}
	b.SetPinReasons(session.Pins)
	if session.UninspectedChanges == nil {
		// No change of the session is left unchecked. The connection's statement cache needs to know that, because a statement is shared
		// only between sessions whose settings, such as search_path, give it the same meaning. After a rollback the cache must also
		// invalidate the statements that were parsed under a setting which the rollback has undone.
		b.Statements().NoteSettingsAreKnown()
		b.Statements().NoteTransactionsEnded(!l.HadErrorOrRollback)
	}
	switch {
	case session.KeepsBackendBetweenTxns():
		if l.sequenceHold != nil {
			l.sequenceHold.DropForPinnedClient()
		}
		return
	case l.standbyRead != nil:
		l.standbyRead.RevertReloadedParameters()
	case l.sequenceHold != nil && l.sequenceHold.HoldAfterTransaction(), l.KeepBackendForUnnamedBind():
		// OnWakeTimer ends either of these short holds.
		l.isTimingTransaction = true
		return
	}
	// With max_prepared_statements = 0, statements do not follow their client to the next connection.
	if session.PreparedNames != nil && f.MaxPreparedStatements() == 0 {
		session.PreparedNames.Cleared()
	}
	if b.Session.EarlierClientLeftovers().Has(serversession.IrremovableState) {
		f.discardBackend()
		return
	}
	f.checkIn(pool.Clean)
	f.becomeIdle()
}

// tryPinBackend pins the connection to a client whose session state requires that. It reports false if the lease has ended instead.
func (f *Frontend) tryPinBackend() bool {
	l, session := f.lease, &f.session
	b := l.Backend
	hasNewPins := session.Pins&^b.PinReasons() != 0
	switch {
	case hasNewPins && f.Route.RefusePins:
		f.fail(pgerr.PinRefused(session.Pins.String()))
		return false
	case session.Pins == state.PinInspectionFailed && l.standbyRead.LeavesNoSessionState():
		// The inspection has failed, but a read on a standby has left nothing that its client relies on.
		session.Pins = 0
		session.InspectionFailed = false
		f.discardBackend()
		return false
	case l.standbyRead != nil:
		f.fail(pgerr.PinnedToStandby(session.Pins.String()))
		return false
	case b.PinReasons() == 0:
		f.leaseLane().Send(f.Root, &lane.Kept{Backend: b}) // From here on the lane must notify this client when its session has to end.
		f.sessions.pins.logPinnedClient(&f.Client, session.Pins)
	}
	return true
}

// discardBackend returns the connection to the lane to be closed. The client must already have its answer, and must have no state on that
// connection.
func (f *Frontend) discardBackend() {
	f.checkIn(pool.Broken)
	f.session.UninspectedChanges = nil
	f.becomeIdle()
}

// OnWakeTimer implements backend.WakeableHolder. It is called when the time for keeping the connection after a nextval() (lastval_wait) or
// for a Bind of the unnamed statement may be over, or when the time to find out a commit's outcome has run out.
func (f *Frontend) OnWakeTimer() {
	if hold := f.lease.sequenceHold; hold != nil {
		hold.Expire()
	}
	switch {
	case f.failover.IsResolvingCommit():
		f.follow(f.failover.OnCommitCheckTimeout())
	case f.phase == phase.Active:
		f.advanceAfterAnswer()
	}
	f.endTurn()
}

// pinLog logs that pinned clients keep their connections, at most once a minute.
type pinLog struct{ line loglimit.Limiter }

func (l *pinLog) logPinnedClient(c *client.Client, pins state.Pins) {
	if count, due := l.line.ShouldLog(c.Loop.Now()); due {
		c.AddLogFields(c.Deps.Log.Info()).Str("reason", pins.String()).Int("clients", count).Msg("clients keep their server connections between transactions")
	}
}

// isIdleWithBackend reports whether the client has a server connection, and neither a transaction nor a message is under way on it.
func (f *Frontend) isIdleWithBackend() bool {
	if f.lease == nil {
		return false
	}
	b := f.lease.Backend
	return f.lease.Server.Idle() && b.AtBoundary() && f.scanner.AtBoundary()
}
