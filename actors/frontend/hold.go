package frontend

import (
	"fencepost/actors/frontend/ending"
	"fencepost/actors/frontend/phase"
	"fencepost/internal/wire"
)

// A process that stops without a successor needs a moment at which no transaction is running. This file holds new transactions back
// until that moment comes, or until the process gives up and serves on (docs/dev/decisions/0097-leaving.md). A held request stays in the
// stash of its client's socket, so no server has seen any of it.

// HeldClients says whose new transactions a Hold keeps back. Each value includes the clients of those before it.
type HeldClients uint8

const (
	// HoldNobody ends the hold.
	HoldNobody HeldClients = iota
	// HoldAfterLongTransaction holds the clients whose last transaction was long, because their next one may be long too.
	HoldAfterLongTransaction
	// HoldAllButHolders spares only the clients that have an advisory lock or a held cursor.
	HoldAllButHolders
	// HoldEverybody spares only the work that MarkWork has marked.
	HoldEverybody
)

func (s *Sessions) hold(clients HeldClients) {
	s.departure.heldClients = clients
	s.watchOrders()
	s.forEach(func(f *Frontend) {
		if f.isHeld && f.verdictOfHold() != ending.End {
			f.releaseRequest()
		}
		f.endTurn()
	})
}

func (s *Sessions) releaseHeld() {
	s.forEach(func(f *Frontend) {
		if f.isHeld {
			f.followsLongTransaction = false
			f.releaseRequest()
			f.endTurn()
		}
	})
}

// releaseRequest has the held request delivered again at the end of the turn.
func (f *Frontend) releaseRequest() {
	f.isHeld = false
	f.stashPending = true
}

// verdictOfHold is for a session between two transactions. It returns End if the next transaction must wait for the end of the process.
func (f *Frontend) verdictOfHold() ending.Verdict {
	switch clients := f.sessions.departure.heldClients; {
	case clients == HoldNobody, f.hasMarkedWork:
		return ending.Stay
	case clients == HoldAfterLongTransaction && !f.followsLongTransaction:
		return ending.Stay
	case clients == HoldEverybody, f.lease == nil:
		return ending.End
	}
	return f.verdict(ending.Drain)
}

// holdsRequest takes the client's bytes p during a Hold. It reports false if they are to be served as usual.
func (f *Frontend) holdsRequest(p []byte) bool {
	if !f.isIdle() || p[0] == wire.MsgTerminate {
		return false
	}
	switch verdict := f.verdictOfHold(); {
	case verdict == ending.Stay, f.needsItsConnectionNow(p):
		return false
	case f.endsPipeline(p):
		f.answerEndOfPipeline(p)
	case verdict == ending.CheckPins:
		f.Conn.Stash(p) // It comes here again after the check.
		f.checkPins()
	default:
		f.Conn.Stash(p)
		f.isHeld = true
		f.requested = f.Now()
	}
	return true
}

// needsItsConnectionNow reports whether the request p, such as a call of lastval(), continues the one before it. The client keeps its
// server connection for that only briefly.
func (f *Frontend) needsItsConnectionNow(p []byte) bool {
	return f.lease != nil && (f.lease.sequence.NeedsFreshValue(p) || f.lease.AwaitsBindOfLongUnnamed())
}

// holdsQueuedRequest reports whether a request that was in its pool's queue before the Hold must give its grant back. Otherwise a long
// queue would keep the servers busy for the whole hold.
func (f *Frontend) holdsQueuedRequest() bool {
	return f.sessions.departure.heldClients >= HoldAllButHolders && f.beginsHeldTransaction()
}

func (f *Frontend) beginsHeldTransaction() bool {
	beginsTransaction := f.opening == nil && f.isAtOrdinaryWork() && !f.attempt.isRetry
	return beginsTransaction && f.verdictOfHold() == ending.End
}

// findOutIfHolder is called at the end of each turn under HoldAllButHolders. Only the server knows the locks of a client in session mode.
func (f *Frontend) findOutIfHolder() {
	if f.phase == phase.Active && f.verdict(ending.Drain) == ending.CheckPins {
		f.checkPins()
	}
}

// serveHeldRequest lets a cancel find the held request where it finds any other: in the pool's queue, or on the client's own connection.
func (f *Frontend) serveHeldRequest() {
	f.releaseRequest()
	if f.phase == phase.Active {
		f.activeData(f.Conn.Stashed())
	} else {
		f.idleData(f.Conn.Stashed())
	}
}
