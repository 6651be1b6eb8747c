package frontend

import (
	"slices"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/standby"
	"fencepost/internal/request"
)

// activeData takes bytes of a client that has a server connection. As a rule they go there.
func (f *Frontend) activeData(p []byte) {
	l := f.lease
	// The server can refuse a COPY while the client is in the middle of a message, whose rest is no new request.
	beginsRequestInHold := l.sequenceHold != nil && l.sequenceHold.IsHoldingIdleBackend() && f.scanner.AtBoundary()
	switch {
	case beginsRequestInHold && !l.sequenceHold.TryServeOnHeldBackend(p):
		f.Conn.Stash(p)
		if !l.sequenceHold.IsActiveOrPending() {
			f.stashPending = true
			f.advanceAfterAnswer()
		}
	case l.HasUncheckedInsert() && f.tryCheckInsertBefore(p):
	case l.HasStaleSequenceValues() && f.mustDiscardSequencesBefore(p):
		f.Conn.Stash(p)
		f.discardSequences()
	case l.IsPrepareOnlyStandby:
		f.relayParseOnly(p)
	case f.readFollowsUnsyncedParse(p):
		f.Conn.Stash(p)
		f.syncBeforeRead()
	case l.OtherClientFixedTempBuffers() && f.tryMoveForTempBuffers(p):
	case len(l.Backend.Session.CustomSettings()) > 0 && f.tryMoveForCustomSetting(p):
	case len(f.session.CustomSettings.Existing) > 0 && f.tryCreateEmptySettingsBefore(p):
	default:
		f.Conn.Stash(f.relay(p))
	}
}

// relay forwards the client's bytes to its server connection, and notes each message on the way. It returns the bytes that must wait,
// for the caller to stash.
func (f *Frontend) relay(p []byte) (unsent []byte) {
	l := f.lease
	if f.isBetweenRequests() {
		if l.standbyRead != nil && !l.standbyRead.AdmitRequest(p) {
			return p
		}
		// A new request begins. The journal keeps a copy, so that it can be repeated if the connection is lost.
		l.Journal.BeginRequest(&f.Route.Failover, l.InTransaction(), f.session.UninspectedChanges != nil)
		l.BeginRequestStats()
	}
	if !l.Server.IsRunningStatement() && !f.failover.IsHandlingLoss() { // a replay keeps the time of the first attempt
		f.requested = f.Now()
		l.timeout.flushSent = false
		if l.Server.Idle() {
			f.txBegan = f.requested
		}
	}
	if !l.InTransaction() { // outside a transaction block, every request ends in a commit
		l.CommitTracker.NoteSentOutsideTransaction(p)
	}

	pass := &f.sessions.pass
	pass.Begin(&l.Lease, &f.scanner, p, f.takeFirstText())
	pass.IsRetryAfterLoss = f.failover.IsHandlingLoss()
	e := pass.Run()
	unsent = pass.RestOfChunk()
	switch {
	case e != nil:
		f.fail(e)
		return nil
	case pass.ReplacementMessages != nil:
		return f.relay(pass.ReplacementMessages)
	case pass.SawTerminate:
		f.onClientTerminate()
		return nil
	case l.BytesSent == 0 && len(unsent) > 0: // The lease has begun before its first message was whole, and must wait for the rest.
	case l.Server.PendingCount() == 0 && f.phase == phase.Active: // a late CopyData may have been all that kept the lease
		f.advanceAfterAnswer()
	}
	return unsent
}

// takeFirstText returns, once, the text of the first message if that was read to choose a server.
func (f *Frontend) takeFirstText() *request.AnalysedSQL {
	if f.attempt == nil {
		return nil
	}
	text := f.attempt.firstText()
	f.attempt.hasText = false
	return text
}

// relayStash relays the stashed bytes. After a prelude only the first request may follow, because the server may skip it.
func (f *Frontend) relayStash() {
	l := f.lease
	stashed := f.Conn.Stashed()
	n := len(stashed)
	if l.Backend.HasPrelude() {
		n = len(l.Backend.RequestAfterPrelude())
	}
	if l.IsPrepareOnlyStandby {
		n = standby.PrepareOnlyPrefixLen(f.Reader, stashed[:n])
	}
	unsent := f.relay(stashed[:n])
	switch {
	case f.phase == phase.Ended:
	case len(unsent) == 0:
		f.Conn.Stash(stashed[n:])
	default:
		l.unsentAfterPrelude = len(unsent)
		f.Conn.Stash(slices.Concat(unsent, stashed[n:]))
	}
}
