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
	beginsRequestInHold := l.sequence != nil && l.sequence.IsHeld() && f.scanner.AtBoundary()
	switch {
	case beginsRequestInHold && !l.sequence.Serves(p):
		f.Conn.Stash(p)
		if !l.sequence.IsWanted() {
			f.stashPending = true
			f.proceed()
		}
	case l.OnlyPrepares:
		f.relayPreparing(p)
	case f.readFollowsUnsyncedParse(p):
		f.Conn.Stash(p)
		f.syncBeforeRead()
	case l.HasForeignTempBuffers() && f.movesForTempBuffers(p):
	default:
		f.Conn.Stash(f.relay(p))
	}
}

// relay forwards the client's bytes to its server connection, and notes each message on the way. It returns the bytes that must wait,
// for the caller to stash.
func (f *Frontend) relay(p []byte) (unsent []byte) {
	l := f.lease
	if f.isBetweenRequests() {
		if l.standby != nil && !f.admitToStandby(p) {
			return p
		}
		// A new request begins. The journal keeps a copy, so that it can be repeated if the connection is lost.
		l.Journal.Begin(&f.Route.Failover, l.InTransaction(), f.session.Changes != nil)
		l.CountRequest()
	}
	if !l.Server.Running() && f.loss == nil { // a replay keeps the time of the first attempt
		f.requested = f.Now()
		l.timeout.flushSent = false
		if l.Server.Idle() {
			f.txBegan = f.requested
		}
	}
	if !l.InTransaction() { // outside a transaction block, every request ends in a commit
		l.Commits.NoteOutside(p)
	}

	pass := &f.sessions.pass
	pass.Begin(&l.Lease, &f.scanner, p, f.takeFirstText())
	pass.IsSecondRun = f.loss != nil
	e := pass.Run()
	unsent = pass.Rest()
	switch {
	case e != nil:
		f.fail(e)
		return nil
	case pass.Replacement != nil:
		return f.relay(pass.Replacement)
	case pass.SaidTerminate:
		f.terminate()
		return nil
	case l.BytesSent == 0 && len(unsent) > 0: // The lease has begun before its first message was whole, and must wait for the rest.
	case l.Server.Outstanding() == 0 && f.phase == phase.Active: // a late CopyData may have been all that kept the lease
		f.proceed()
	}
	return unsent
}

// takeFirstText returns, once, the text of the first message if that was read to choose a server.
func (f *Frontend) takeFirstText() *request.Text {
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
		n = len(l.Backend.PrecededRequest())
	}
	if l.OnlyPrepares {
		n = standby.PreparingLen(f.Reader, stashed[:n])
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
