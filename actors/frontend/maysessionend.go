package frontend

import (
	"time"

	"fencepost/actors/frontend/endpolicy"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/replay"
	"fencepost/internal/state"
)

// This file gathers the session state from which package endpolicy decides whether a session may be ended now.

// minPooledAge is the age from which a session is assumed to belong to an application's pool. A younger session may be a health check that
// connects, pings and leaves. Its ping is served, because no pool would hide the failure.
const minPooledAge = time.Second

// endVerdict asks package endpolicy whether the session may be ended now for this reason. If the reason is a pause, the session must have a
// lease.
func (f *Frontend) endVerdict(reason endpolicy.Reason) endpolicy.Verdict {
	session := endpolicy.SessionState{
		IsBetweenTransactions: f.atTransactionBoundary(),
		IsIdle:                f.isIdle(),
		JustConnected:         f.Now().Sub(f.connected) < minPooledAge,
		Listens:               f.listening != nil,
		Pins:                  f.possiblePins(),
		PinsAreUnchecked:      f.mustCheckPins(),
	}
	if reason == endpolicy.Pause || reason == endpolicy.ForcedPause {
		isBetweenTransactions := f.phase == phase.Active && f.lease.Server.Idle() && f.scanner.AtBoundary()
		session.RunsNothing = isBetweenTransactions && !f.failover.IsResolvingCommit()
		session.IsReplication = f.IsReplication()
		session.OnlyStreamsWAL = f.Route.Pool.Physical() || f.lease.Server.OnlyStreamsReplication()
		session.CanChangeBackend = f.canMoveToOtherBackend()
	}
	return endpolicy.Decide(reason, session)
}

// isIdle reports whether the client is between two transactions, and waits for no answer.
func (f *Frontend) isIdle() bool {
	switch f.phase {
	case phase.Idle:
		return f.opening == nil && f.scanner.AtBoundary()
	case phase.Active:
		return f.isIdleWithBackend() && !f.failover.IsResolvingCommit()
	}
	return false
}

// atTransactionBoundary reports whether the session can end now without interrupting a transaction.
func (f *Frontend) atTransactionBoundary() bool {
	if f.failover.IsResolvingCommit() {
		return false
	}
	switch f.phase {
	case phase.Active:
		return f.isIdleWithBackend() || f.isStreamingWAL() // a WAL stream has no end to wait for
	case phase.TransactionLost:
		// A lost transaction is already over. But if f.failover handles no loss, this phase means that the error in f.ending must wait for
		// the client's next message, so the session cannot end yet.
		return f.failover.IsHandlingLoss()
	}
	hasNoServer := f.phase <= phase.Waiting
	return hasNoServer && f.opening == nil
}

// isStreamingWAL reports whether a replication client with a server connection has begun to stream.
func (f *Frontend) isStreamingWAL() bool {
	return f.IsReplication() && f.lease.Server.CannotMatchAnswers()
}

// possiblePins returns the session state that an idle client would lose with its server connection. While the query that inspects the
// session is postponed, that state is unknown, and the result is PinInspectionFailed. In session mode, it is the last result of checkPins.
func (f *Frontend) possiblePins() state.Pins {
	if inspectionIsPutOff := f.lease != nil && f.session.UninspectedChanges != nil; inspectionIsPutOff {
		return state.PinInspectionFailed
	}
	if f.hasServerInSessionMode() {
		return f.lease.checkedPins
	}
	return f.session.Pins
}

// mustCheckPins reports whether the client's pins are unknown until checkPins has run. This is the case in session mode, where Fencepost
// does not track session state. A replication connection is exempt, because it does not accept the query of checkPins.
func (f *Frontend) mustCheckPins() bool {
	return f.hasServerInSessionMode() && !f.lease.pinsAreChecked && !f.IsReplication()
}

func (f *Frontend) hasServerInSessionMode() bool {
	return f.Mode == shared.SessionMode && f.lease != nil
}

// canMoveToOtherBackend reports whether the session could give up its server connection now, and lose nothing but the values of currval()
// and lastval(). It can be true only in session mode, with failover_replay_session_state.
func (f *Frontend) canMoveToOtherBackend() bool {
	if !f.canMoveNow() || f.failover.IsHandlingLoss() || f.lease.AwaitsBindOfLongUnnamed() {
		return false
	}
	return f.failover.ActionIfLost(failoverSession{f}.Snapshot()) == replay.Move
}
