package frontend

import (
	"fencepost/actors/frontend/endpolicy"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/wire"
)

// A process that stops without a successor needs a moment at which no transaction is running. This file holds new transactions back until
// that moment comes, or until the process gives up and resumes normal service (docs/dev/decisions/0097-leaving.md). A held request stays in
// the stash of its client's socket, so no server has seen any of it.

// NewTransactionHoldScope says which clients have their new transactions held back by a Hold message during a shutdown. Each value includes
// the clients of the values before it. A client that was busy when the MarkWork message arrived is never held until it has finished that
// work.
type NewTransactionHoldScope uint8

const (
	// HoldNobody ends the hold.
	HoldNobody NewTransactionHoldScope = iota
	// HoldAfterLongTransaction holds the clients whose last transaction was long, because their next one may be long too. It spares those
	// that have an advisory lock or a held cursor.
	HoldAfterLongTransaction
	// HoldAllButLockHolders holds all clients except those that have an advisory lock or a held cursor.
	HoldAllButLockHolders
	// HoldEverybody holds all clients except those that have not finished the work that MarkWork found.
	HoldEverybody
)

func (s *Sessions) holdNewTransactions(clients NewTransactionHoldScope) {
	s.departure.heldClients = clients
	s.onOrdersChanged()
	s.forEach(func(f *Frontend) {
		if f.isHeld && f.shutdownHoldVerdict() != endpolicy.EndSession {
			f.releaseHeldRequest()
		}
		f.endTurn()
	})
}

func (s *Sessions) releaseHeldRequests() {
	s.forEach(func(f *Frontend) {
		if f.isHeld {
			f.followsLongTransaction = false
			f.releaseHeldRequest()
			f.endTurn()
		}
	})
}

// releaseHeldRequest stops holding back the request that a shutdown has delayed. The session gets its bytes again at the end of the turn.
func (f *Frontend) releaseHeldRequest() {
	f.isHeld = false
	f.stashPending = true
}

// shutdownHoldVerdict decides whether a session between two transactions may begin another. It returns endpolicy.EndSession if the next
// transaction must be held back, although the session does not end yet.
func (f *Frontend) shutdownHoldVerdict() endpolicy.Verdict {
	switch clients := f.sessions.departure.heldClients; {
	case clients == HoldNobody, f.hasMarkedWork:
		return endpolicy.KeepSession
	case clients == HoldAfterLongTransaction && !f.followsLongTransaction:
		return endpolicy.KeepSession
	case clients == HoldEverybody, f.lease == nil:
		return endpolicy.EndSession
	}
	return f.endVerdict(endpolicy.Drain)
}

// tryHoldRequest holds back the client's bytes p if they begin a transaction that a Hold applies to. It returns false if the bytes are to
// be served as usual.
func (f *Frontend) tryHoldRequest(p []byte) bool {
	if !f.isIdle() || p[0] == wire.MsgTerminate {
		return false
	}
	switch verdict := f.shutdownHoldVerdict(); {
	case verdict == endpolicy.KeepSession, f.continuesPreviousRequest(p):
		return false
	case f.endsPipeline(p):
		f.answerEndOfPipeline(p)
	case verdict == endpolicy.CheckPins:
		f.Conn.Stash(p) // The request is delivered to this function again after the check.
		f.checkPins()
	default:
		f.Conn.Stash(p)
		f.isHeld = true
		f.requested = f.Now()
	}
	return true
}

// continuesPreviousRequest reports whether the request p depends on the previous request, as a call of lastval() does. The client keeps its
// server connection for such a request only briefly.
func (f *Frontend) continuesPreviousRequest(p []byte) bool {
	return f.lease != nil && (f.lease.sequenceHold.RequestNeedsRecentNextval(p) || f.lease.AwaitsBindOfLongUnnamed())
}

// mustHoldQueuedRequest reports whether a request must return the backend that it was just granted, and be held back for the shutdown. This
// concerns requests that were in their pool's queue before the Hold message. Otherwise a long queue would keep the servers busy for the
// whole hold.
func (f *Frontend) mustHoldQueuedRequest() bool {
	return f.sessions.departure.heldClients >= HoldAllButLockHolders && f.beginsHeldTransaction()
}

func (f *Frontend) beginsHeldTransaction() bool {
	beginsTransaction := f.opening == nil && f.isAtOrdinaryWork() && !f.attempt.isRetry
	return beginsTransaction && f.shutdownHoldVerdict() == endpolicy.EndSession
}

// checkForLocksAndCursors asks the server whether an idle client in session mode has locks or cursors, because only the server knows that
// for such a client. It is called at the end of each turn while a shutdown holds back new transactions with HoldAllButLockHolders.
func (f *Frontend) checkForLocksAndCursors() {
	if f.phase == phase.Active && f.endVerdict(endpolicy.Drain) == endpolicy.CheckPins {
		f.checkPins()
	}
}

// serveHeldRequest processes at once the request that a shutdown has held back. The handling of a cancel calls it first, and then finds the
// request where any other would be: in the pool's queue, or on the client's server connection.
func (f *Frontend) serveHeldRequest() {
	f.releaseHeldRequest()
	if f.phase == phase.Active {
		f.activeData(f.Conn.Stashed())
	} else {
		f.idleData(f.Conn.Stashed())
	}
}
