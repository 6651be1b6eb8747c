package frontend

import (
	"time"

	"fencepost/actors/frontend/endpolicy"
	"fencepost/actors/frontend/phase"
)

// This file reports what clients are still doing, for a process that stops without a successor.

const (
	// longTransactionAge is the age from which a transaction is not expected to end while all other clients wait for it.
	longTransactionAge = time.Second
	// veryLongTransactionAge is the age from which a transaction is not expected to end while any other client waits for it.
	veryLongTransactionAge = 10 * time.Second
)

// SessionActivitySummary sums up what sessions are doing.
type SessionActivitySummary struct {
	// IsRunning is set if a transaction is open. Under HoldAllButLockHolders, an idle client with an advisory lock or a held cursor counts
	// too.
	IsRunning bool
	// IsLong is set if a transaction has been open for a second, or if a session has not finished the work that MarkWork found.
	IsLong bool
	// IsVeryLong is set if a transaction has been open for ten seconds, or if the work that MarkWork found outlasts a transaction, as an
	// advisory lock does.
	IsVeryLong bool
	// LongestHeldWait is how long the oldest held request has waited.
	LongestHeldWait time.Duration
}

// Add includes the work of other sessions.
func (w *SessionActivitySummary) Add(other SessionActivitySummary) {
	w.IsRunning = w.IsRunning || other.IsRunning
	w.IsLong = w.IsLong || other.IsLong
	w.IsVeryLong = w.IsVeryLong || other.IsVeryLong
	w.LongestHeldWait = max(w.LongestHeldWait, other.LongestHeldWait)
}

func (s *Sessions) unfinishedWork() (all SessionActivitySummary) {
	for f := s.first; f != nil; f = f.next {
		all.Add(f.unfinishedWork())
	}
	return all
}

func (f *Frontend) unfinishedWork() SessionActivitySummary {
	if f.isHeld {
		return SessionActivitySummary{LongestHeldWait: f.Now().Sub(f.requested)}
	}
	departure := &f.sessions.departure
	age := f.transactionAge()
	isSparedHolder := departure.heldClients == HoldAllButLockHolders && f.isIdle() && f.shutdownHoldVerdict() != endpolicy.EndSession
	runsLaterTransaction := age > 0 && f.txBegan > departure.workMarkedAt
	markOutlastsTransaction := f.hasMarkedWork && (f.isIdle() || runsLaterTransaction)
	return SessionActivitySummary{
		IsRunning:  f.runsTransaction() || isSparedHolder,
		IsLong:     f.hasMarkedWork || age >= longTransactionAge,
		IsVeryLong: markOutlastsTransaction || age >= veryLongTransactionAge,
	}
}

// runsTransaction reports whether the session is in the middle of a transaction. It is false for a request that has been refused, and for a
// transaction that was lost with its server connection.
func (f *Frontend) runsTransaction() bool {
	hasFailed := f.phase == phase.Skipping || f.phase == phase.TransactionLost || f.phase == phase.Ended
	return !hasFailed && !f.atTransactionBoundary()
}

// transactionAge returns how long the client's transaction has been open. It is 0 without a transaction, and while only an internal query
// is running.
func (f *Frontend) transactionAge() time.Duration {
	hasBegun := f.phase == phase.Active || f.opening != nil
	if !hasBegun || !f.runsTransaction() {
		return 0
	}
	return f.Now().Sub(f.txBegan)
}

func (s *Sessions) markWorkToAwait() {
	s.departure.workMarkedAt = s.place.Now()
	s.forEach(func(f *Frontend) {
		if f.startup == nil {
			f.hasMarkedWork = true
			f.endTurn()
		}
	})
}

// unmarkWorkIfDone ends a stopping process's wait for what this client was doing (hasMarkedWork), at the first moment at which a drain
// would end the session. So a client that takes one lock after another does not keep the process from stopping. It is called at the end of
// each turn while hasMarkedWork is set.
func (f *Frontend) unmarkWorkIfDone() {
	switch verdict := f.endVerdict(endpolicy.Drain); {
	case verdict == endpolicy.KeepSession, f.isExemptFromDrain():
	case verdict == endpolicy.CheckPins:
		f.checkPins()
	default:
		f.hasMarkedWork = false
	}
}
