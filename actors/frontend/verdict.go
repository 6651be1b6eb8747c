package frontend

import (
	"time"

	"fencepost/actors/frontend/ending"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/replay"
	"fencepost/internal/state"
)

// This file gathers the state by which package ending decides whether a session may be ended now.

// minPooledAge spares a health check that connects, pings and leaves. No pool would hide its failure.
const minPooledAge = time.Second

// verdict needs a server connection if the reason is a pause.
func (f *Frontend) verdict(reason ending.Reason) ending.Verdict {
	session := ending.Session{
		IsAtBoundary:     f.atTransactionBoundary(),
		IsIdle:           f.isIdle(),
		IsNew:            f.Now().Sub(f.connected) < minPooledAge,
		Listens:          f.listening != nil,
		Pins:             f.possiblePins(),
		PinsAreUnchecked: f.mustCheckPins(),
	}
	if reason == ending.Pause || reason == ending.ForcedPause {
		isBetweenTransactions := f.phase == phase.Active && f.lease.Server.Idle() && f.scanner.AtBoundary()
		session.RunsNothing = isBetweenTransactions && !f.loss.resolves()
		session.Replicates = f.Replicates()
		session.OnlyStreams = f.Route.Pool.Physical() || f.lease.Server.OnlyStreams()
		session.CanMove = f.canBeRestored()
	}
	return ending.Decide(reason, session)
}

// isIdle reports whether the client is between two transactions, and waits for no answer.
func (f *Frontend) isIdle() bool {
	switch f.phase {
	case phase.Idle:
		return f.opening == nil && f.scanner.AtBoundary()
	case phase.Active:
		return f.isIdleOnConnection() && !f.loss.resolves()
	}
	return false
}

// atTransactionBoundary reports whether a session that is to end may end now.
func (f *Frontend) atTransactionBoundary() bool {
	if f.loss.resolves() {
		return false
	}
	switch f.phase {
	case phase.Active:
		return f.isIdleOnConnection() || f.isStreamingWAL() // a stream has no end to wait for
	case phase.Doomed:
		return f.loss != nil // otherwise the error waits for the client's next message
	}
	hasNoServer := f.phase <= phase.Waiting
	return hasNoServer && f.opening == nil
}

// isStreamingWAL reports whether a replication client with a server connection has begun to stream.
func (f *Frontend) isStreamingWAL() bool {
	return f.Replicates() && f.lease.Server.HasLostTrack()
}

// possiblePins is the state that an idle client would lose with its server connection.
func (f *Frontend) possiblePins() state.Pins {
	if inspectionIsPutOff := f.lease != nil && f.session.Changes != nil; inspectionIsPutOff {
		return state.Unknown
	}
	if f.hasServerInSessionMode() {
		return f.lease.checkedPins
	}
	return f.session.Pins
}

// mustCheckPins is true for an idle client in session mode, whose state is not followed, until checkPins has run. A replication
// connection does not take that query.
func (f *Frontend) mustCheckPins() bool {
	return f.hasServerInSessionMode() && !f.lease.pinsAreChecked && !f.Replicates()
}

func (f *Frontend) hasServerInSessionMode() bool { return f.Mode == shared.Session && f.lease != nil }

// canBeRestored reports whether the session would lose only the values of currval() and lastval() with its connection now.
func (f *Frontend) canBeRestored() bool {
	if !f.canMoveNow() || f.loss != nil || f.lease.AwaitsBindOfLongUnnamed() {
		return false
	}
	facts, _ := f.factsOfLoss()
	return replay.Decide(facts).Action == replay.Move
}
