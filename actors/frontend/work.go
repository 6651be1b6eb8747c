package frontend

import (
	"time"

	"fencepost/actors/frontend/ending"
	"fencepost/actors/frontend/phase"
)

// This file tells a process that stops without a successor what its clients are still doing.

const (
	// longTransaction is the age from which a transaction is not expected to end while all other clients wait for it.
	longTransaction = time.Second
	// lastingTransaction is the age from which it is not expected to end while any other client waits for it.
	lastingTransaction = 10 * time.Second
)

// Work sums up what sessions are doing.
type Work struct {
	// IsRunning is set if a transaction is open. Under HoldAllButHolders, a holder counts too.
	IsRunning bool
	// IsLong is set if a transaction has been open for a second, or if a session has the mark of MarkWork.
	IsLong bool
	// IsLasting is set if a transaction has been open for ten seconds, or if marked work outlasts transactions, as an advisory lock does.
	IsLasting bool
	// LongestHold is for how long the oldest held request has waited.
	LongestHold time.Duration
}

// Add includes the work of other sessions.
func (w *Work) Add(other Work) {
	w.IsRunning = w.IsRunning || other.IsRunning
	w.IsLong = w.IsLong || other.IsLong
	w.IsLasting = w.IsLasting || other.IsLasting
	w.LongestHold = max(w.LongestHold, other.LongestHold)
}

func (s *Sessions) describeWork() (all Work) {
	for f := s.first; f != nil; f = f.next {
		all.Add(f.work())
	}
	return all
}

func (f *Frontend) work() Work {
	if f.isHeld {
		return Work{LongestHold: f.Now().Sub(f.requested)}
	}
	departure := &f.sessions.departure
	age := f.transactionAge()
	isSparedHolder := departure.heldClients == HoldAllButHolders && f.isIdle() && f.verdictOfHold() != ending.End
	runsLaterTransaction := age > 0 && f.txBegan > departure.markedAt
	markOutlastsTransaction := f.hasMarkedWork && (f.isIdle() || runsLaterTransaction)
	return Work{
		IsRunning: f.runsTransaction() || isSparedHolder,
		IsLong:    f.hasMarkedWork || age >= longTransaction,
		IsLasting: markOutlastsTransaction || age >= lastingTransaction,
	}
}

// runsTransaction is false for a request that has been refused, and for a transaction that was lost with its server connection.
func (f *Frontend) runsTransaction() bool {
	hasFailed := f.phase == phase.Skipping || f.phase == phase.Doomed || f.phase == phase.Ended
	return !hasFailed && !f.atTransactionBoundary()
}

// transactionAge is 0 without a transaction, and while only a query of Fencepost's own is running.
func (f *Frontend) transactionAge() time.Duration {
	hasBegun := f.phase == phase.Active || f.opening != nil
	if !hasBegun || !f.runsTransaction() {
		return 0
	}
	return f.Now().Sub(f.txBegan)
}

func (s *Sessions) markWork() {
	s.departure.markedAt = s.place.Now()
	s.forEach(func(f *Frontend) {
		if f.startup == nil {
			f.hasMarkedWork = true
			f.endTurn()
		}
	})
}

// reviewMarkedWork is called at the end of each turn. The work is done at the first moment at which a drain would end the session, so a
// client that takes one lock after another does not keep the process.
func (f *Frontend) reviewMarkedWork() {
	switch verdict := f.verdict(ending.Drain); {
	case verdict == ending.Stay, f.outlastsDrain():
	case verdict == ending.CheckPins:
		f.checkPins()
	default:
		f.hasMarkedWork = false
	}
}
