// Package failover takes a session from the loss of its server connection back to normal operation.
//
// It keeps two rules. A request that may have committed is never sent again, and the client is not told more than is known for certain.
// docs/limits.md has the exception to the second rule: a BEGIN that fails on the server.
//
// connectionlost.go gathers the facts, and internal/replay decides. These are the main cases:
//
//	unanswered when the connection was lost       what follows
//	nothing, and no transaction is open           the client notices nothing
//	a request outside a block that runs no code   it is sent again (driverecoveryactor.go)
//	a SELECT outside a transaction block          it is sent again once a server has confirmed that it only reads (readonlyreplay.go)
//	a COMMIT, or a write outside a block          SQLSTATE 08007, the outcome is unknown
//	anything else inside a transaction block      SQLSTATE 57P01, the transaction is rolled back (losttransaction.go)
//
// Two things can spare the client these errors. With resolve_commits, the primary is asked whether a COMMIT or a write has committed
// (resolvecommit.go). If it has, the client gets its answer. A write that has certainly not committed may run again. Second, a lost
// transaction is opened again if it has only read and failover_replay_transactions is on, or if its deferred BEGIN had not been answered
// yet.
//
// After an error the session goes on, unless it cannot do so unchanged. It ends if the client had state on the connection, which is assumed
// in session mode without failover_replay_session_state. It ends if the client has received a part of the answer, or if the request is too
// long to keep or cannot be classified. It also ends if failover_enabled is off.
//
// A Handler changes the session only through the Session interface. Its entry points return a NextAction for the session to carry out.
package failover

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/receipts"
	"fencepost/actors/frontend/recovery"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
)

// Session is what a Handler needs from the client's session.
type Session interface {
	// Snapshot describes the session as it is now.
	Snapshot() SessionSnapshot
	// Statements returns the client's prepared statements, for use while the client has no server connection.
	Statements() replay.OfflineStatementStore
	// RestashUnanswered puts unanswered bytes back in front of the client's stash. The session must have a lease.
	RestashUnanswered(sent []byte)

	// DiscardBackend ends the lease, and has its connection closed.
	DiscardBackend()
	// CheckInBackend ends a lease in which only internal queries have run. The pool cancels them and keeps the connection.
	CheckInBackend()
	// RequeueCheckout sends the request's Checkout again, so that the request keeps its place in the queue. It closes the current
	// connection, if there is one.
	RequeueCheckout()
	// CheckOut asks for a connection for a request that has not had a connection yet.
	CheckOut(deadline monotime.Time)

	// SpawnRecovery starts a recovery.Recovery as the session's child.
	SpawnRecovery(plan recovery.Plan) (*actor.PID, error)
	// RunInternalQuery sends an internal query, and passes the answers to the callback. With a nil callback and a query without messages,
	// the session only waits in phase Asking.
	RunInternalQuery(query *relay.InternalQuery, then func(answers []byte) NextAction)
}

// SessionSnapshot is the state of a session that a Handler works with, at one moment.
type SessionSnapshot struct {
	*client.Client
	// State is the session state that PostgreSQL would keep for the client on a direct connection.
	State *client.SessionState
	// Buffers are the buffers of the client's socket.
	Buffers ClientBuffers
	// PreparedText returns the text of one of the client's prepared statements, or nil.
	PreparedText func(name []byte) []byte
	// Checkout is the checkout of the current request. The Handler changes its target and its times before it calls RequeueCheckout.
	Checkout *lane.Checkout

	// Lease is nil if the session has no server connection. The three fields after it are then zero.
	Lease       *relay.Lease
	LeaseNumber uint64
	// Receipts is nil unless the lease takes receipts for resolve_commits.
	Receipts *receipts.Collector
	// CheckoutWait is how long the present transaction has waited for the connection.
	CheckoutWait time.Duration

	// RequestedAt is when the oldest unanswered request arrived, and TransactionBegan when its transaction began.
	RequestedAt, TransactionBegan monotime.Time

	// RequestIsMidMessage says that the client's last bytes end inside a message. AnswerIsMidMessage says the same of the last bytes that
	// were sent to the client.
	RequestIsMidMessage, AnswerIsMidMessage bool
	// ClientHasTerminated says that the client has sent Terminate, and ClientHasLeft that it has closed its socket.
	ClientHasTerminated, ClientHasLeft bool
	// IsEnding says that the session ends at its next transaction boundary.
	IsEnding bool
	// HasUnfinishedReset says that a RESET of the client's is being rewritten (package resetrewrite).
	HasUnfinishedReset bool
	// IsRecoveryConflict says that a standby has closed the connection because the client's read conflicted with recovery.
	IsRecoveryConflict bool
	// InternalQueryHasAnswers says that the server has begun to answer an internal query.
	InternalQueryHasAnswers bool
}

// ClientBuffers is the part of the client's socket that a Handler uses. The stash has the bytes that the session has yet to deal with.
type ClientBuffers interface {
	Stashed() []byte
	Stash(p []byte)
	Write(p []byte) bool
}

// NextAction is what the session must do when a method of Handler returns. The zero value has the kind Wait.
type NextAction struct {
	Kind ActionKind
	// Err is set for FailRequest and the kinds that are declared after it.
	Err *pgerr.Error
}

// ActionKind is one of the ways in which a session goes on.
type ActionKind uint8

// The kinds of actions.
const (
	// Wait leaves the session as it is.
	Wait ActionKind = iota
	// BecomeIdle makes the session idle, which ends the handling of the loss. The client has neither a connection nor a transaction.
	BecomeIdle
	// DiscardBackend is BecomeIdle for a client that still has a connection, which is closed.
	DiscardBackend
	// SendRequest sends the stashed request as usual.
	SendRequest
	// SendReadOnlyReplay sends the read in Lease.Replay.UnsentBytes, and passes its answers to the client.
	SendReadOnlyReplay
	// SendRepeatedRequest sends the request in Lease.Replay.UnsentBytes. Its answers go to the callback that was passed to
	// Session.RunInternalQuery.
	SendRepeatedRequest
	// FinishRequest goes on as after any request that the server has answered.
	FinishRequest

	// FailRequest answers the stashed request with Err. The session goes on, unless Err is fatal.
	FailRequest
	// FailTransaction has the client's messages go to AnswerInLostTransaction, until it has ended its transaction.
	FailTransaction
	// EndSession ends the session with Err.
	EndSession
	// EndAtNextMessage ends the session with Err when the client sends its next message. If the error were sent earlier, the client would
	// take it for the answer to that message anyway.
	EndAtNextMessage
	// EndAfterCommit is BecomeIdle followed by EndAtNextMessage. If the error directly followed the answer to the commit, some drivers
	// would take it for the result of the commit.
	EndAfterCommit
)

// Handler deals with the lost connections of one session. It takes one word of memory while there is no loss. The zero value is ready to
// use.
type Handler struct{ loss *connectionLoss }

// IsHandlingLoss reports whether the session has lost a connection or a transaction, and is not back to normal operation yet.
func (h *Handler) IsHandlingLoss() bool { return h.loss != nil }

// IsRecovering reports whether the client's request waits for a replacement connection, or for the Recovery to finish its work on that
// connection.
func (h *Handler) IsRecovering() bool { return h.loss.isInState(recovering) }

// IsResolvingCommit reports whether the session is recovering in order to find out whether a transaction has committed.
func (h *Handler) IsResolvingCommit() bool { return h.IsRecovering() && h.loss.commit != nil }

// RunsReadOnlyReplay reports whether the client's read is being replayed inside a READ ONLY transaction that Fencepost has opened.
func (h *Handler) RunsReadOnlyReplay() bool { return h.loss.isInState(replayingReadOnly) }

// HasLostTransaction reports whether the client is still in a transaction that was lost on the server. Its messages must then go to
// AnswerInLostTransaction.
func (h *Handler) HasLostTransaction() bool { return h.loss.isInState(transactionLost) }

// ForgetLoss ends the handling of the loss, if there is one. It is called when the client becomes idle.
func (h *Handler) ForgetLoss() { h.loss = nil }

// OnSessionEnd is called when the session ends with e, which may be nil. It records the loss, if there is one, as failed. It returns the
// error to send to the client in place of e.
func (h *Handler) OnSessionEnd(e *pgerr.Error) *pgerr.Error {
	lost := h.loss
	if lost == nil {
		return e
	}
	h.loss = nil
	ofLoss := lost.recordFailure(replay.Ending, "")
	if e != nil && lost.outcome == replay.Unknown { // the request may have committed, so the client must not think that it has failed
		return ofLoss.Fatal()
	}
	return e
}
