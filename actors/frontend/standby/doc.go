// Package standby lets a standby serve a read of a client that has asked for the primary (docs/dev/decisions/0060-detours.md).
//
//	request --Router--> barrier --ReadReleased--> lane --Granted--> standby --> answer
//	   |                   |                        |                  |
//	   +-------------------+------------------------+------------------+--(a reason)--> primary
//
// A Router decides whether a request is a read that a standby may serve, and routes its checkout (routecheckout.go). For reads = "fresh",
// the barrier is the actor that waits until a standby has every commit that the client could know of. A RoutedRead is the feature of the
// lease that serves the request.
//
// The invariant is that a request moves to the primary only while the client cannot notice the move. The client must have received no part
// of that request's answer, and no result that ties its transaction to the standby (primaryfallback.go). After that, the read fails
// instead.
package standby

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane/pool"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
)

// ClientSession is the interface through which a Router and a RoutedRead act on the client's session.
type ClientSession interface {
	// Status describes the session as it is now.
	Status() SessionStatus
	// SendCheckout sends the Router's Checkout to the lane.
	SendCheckout()
	// BeginBarrierWait notes that a request inside a transaction has arrived, and returns the request number for its wait at the barrier.
	BeginBarrierWait() uint64
	// RequestCatalog requests a read of the catalog on the lease's server, if a read is due.
	RequestCatalog()

	// ReleaseBackend ends the lease.
	ReleaseBackend(condition pool.Condition)
	// CancelAtCheckin makes the pool cancel any statement that the server is still running when the lease ends.
	CancelAtCheckin()
	// MoveToPrimary ends the lease, and has the primary serve the unanswered request or the rest of the transaction.
	MoveToPrimary(condition pool.Condition)
	// FailRead ends the lease, and fails the present request with e. The session goes on.
	FailRead(e *pgerr.Error)
	// EndSession ends the session with e.
	EndSession(e *pgerr.Error)
	// EndTurn must be called after a callback of the backend has ended the lease or the session through one of the methods above.
	EndTurn()
}

// SessionStatus is a snapshot of a client session's phase and of its place in the protocol.
type SessionStatus struct {
	Phase phase.Phase
	// InternalQueryPurpose is the purpose of the internal query that is running, or 0 if there is none.
	InternalQueryPurpose relay.InternalQueryStakes
	// RequestIsMidMessage says that the client's last bytes end inside a message, and AnswerIsMidMessage says so of the server's.
	RequestIsMidMessage, AnswerIsMidMessage bool
	// ClientHasTerminated says that the client has sent Terminate.
	ClientHasTerminated bool
	// IsLoggingIn says that the checkout is only for checking the settings of the client's startup packet.
	IsLoggingIn bool
	// RetriesWithParse says that the session sends the request again if the server finds its prepared statement out of date.
	RetriesWithParse bool
	// OldestRequestAt is when the oldest unanswered request arrived.
	OldestRequestAt monotime.Time
}
