// Package cleanup makes a server connection fit for its next client after the last client has left. It is pure.
//
//	draining ----> rollingBack ----> resetting ----> checking ----> Connection.OnCleaned
//	    |               |                |               |
//	    +---------------+----------------+---------------+--------> the connection is closed
//
// While draining, the answers to the last client are dropped. A request that still runs is cancelled, or is left to finish if the options
// or a safety check require that (cancelabandoned.go). Then an open transaction is rolled back, and the reset query runs. Last, the server
// is asked for state that no reset removes. A step that has nothing to do is skipped.
//
// The invariant is that OnCleaned is called only when the server has answered everything, no transaction is open, the reset query has
// succeeded, and no cancel can still arrive. If any of these conditions cannot be met, the connection is closed. A cleanup never commits
// work that the client has not asked to commit.
package cleanup

import (
	"time"

	"fencepost/internal/catalog"
)

// InternalQueryTimeout is how long a pooled connection may take to answer an internal query before the connection is closed. It is long
// because a slow server often has no free connection slots, and another program would take the slot of the closed connection
// (docs/dev/decisions/0070-own-queries-ignore-defaults.md).
const InternalQueryTimeout = 30 * time.Second

// Options are the pool's instructions for one cleanup.
type Options struct {
	// ResetQuery is the SQL that resets the session. If it is empty, the cleanup only removes the state that the last client has left.
	ResetQuery string
	// ResetAlways says that ResetQuery runs after the removal of the last client's state, and not instead of it
	// (server_reset_query_always).
	ResetAlways bool
	// CancelTimeout is how long a cancelled statement may take to end. A statement that is left running has no time limit, but may keep
	// sending rows only for this long.
	CancelTimeout time.Duration
	// LetStatementFinish says that a running statement is not cancelled, unless its client has requested a cancel or ForceCancel is set.
	LetStatementFinish bool
	// ForceCancel says that a running statement is cancelled, whatever cancel_on_disconnect says. Connection.CheckBeforeCancel can still
	// forbid the cancel.
	ForceCancel bool
	// CloseAfterDrain says that the connection cannot be used again, and is closed as soon as the server has answered.
	CloseAfterDrain bool
}

// ConnState describes the connection at the start of a cleanup.
type ConnState struct {
	Unanswered UnansweredRequests
	// CancelsOnDisconnect is the setting cancel_on_disconnect.
	CancelsOnDisconnect bool
	// ClientHasCancelled says that a cancel was requested for requests that are still unanswered, by the client or for query_timeout.
	ClientHasCancelled bool
	// NeedsNoCancel says that the request is a read on a standby that has already failed, been given up for the primary, or been cancelled.
	// The cleanup only waits for it to end, for at most CancelTimeout.
	NeedsNoCancel bool
	// AnswerIsHeld says that a standby's answer was left unread while it waited for the primary's confirmation.
	AnswerIsHeld bool
	// ChecksBeforeCancel says that Connection.CheckBeforeCancel is able to query the server.
	ChecksBeforeCancel bool
	// HasSQLPreparedStatements says that the session may have statements from a PREPARE.
	HasSQLPreparedStatements bool
	// HiddenStateCheck has statements that return a row if the session has state which no reset removes. It is empty if there can be none.
	HiddenStateCheck []string
	// IsBehindPooler says that another pooler may send two queries of this connection to different sessions.
	IsBehindPooler bool
}

// UnansweredRequests describes the requests that the server has not answered. A cleanup uses it to decide whether they may be cancelled.
type UnansweredRequests struct {
	// MayCommit says that the requests may commit something. The other fields are valid only if it is set.
	MayCommit bool
	// CommitsInSteps says that a cancel could leave a request half done, for example by leaving an invalid index.
	CommitsInSteps bool
	// Access says whether the requests can write.
	Access catalog.WriteVerdict
	// Deadline is when the requests exceed query_timeout. It is zero if there is no such limit.
	Deadline time.Time
}

// Connection is what a Cleaner needs from the backend.
type Connection interface {
	// Write sends messages to the server, and Queued counts the bytes that the kernel has not taken yet.
	Write(messages []byte)
	Queued() int
	// Cancel sends a CancelRequest for the running statement. The backend calls Cleaner.OnCancelEnded when the cancel is no longer in flight.
	Cancel()
	// CheckBeforeCancel finds out whether a cancel could expose a commit that no synchronous standby has. It calls the function then
	// exactly once, with the verdict.
	CheckBeforeCancel(check CancelSafetyCheckParams, then func(CancelVerdict))
	// LeavePool lets the pool replace the connection, which stays open. isSpared says that CheckBeforeCancel has forbidden the cancel.
	// Otherwise the request is left running because it commits in steps.
	LeavePool(isSpared bool)

	// Each of the following methods ends the cleanup. The methods that close the connection must call Cleaner.Stop.

	// OnCleaned says that the connection may be granted again.
	OnCleaned()
	// Close closes the connection. If saysGoodbye is set, the server gets a Terminate first.
	Close(why error, saysGoodbye bool)
	// CloseUncleanable closes a connection that the cleanup could not make idle.
	CloseUncleanable(why error)
}

// CancelTracker reports on the cancels that were sent for a Cleaner's connection, including the last client's own cancels.
type CancelTracker interface {
	// InFlight counts the cancels whose connection the server has not closed yet.
	InFlight() int
	// HasUnconfirmedCancel reports whether a cancel was not confirmed, so that it may still arrive at any time.
	HasUnconfirmedCancel() bool
	// IsSafetyCheckRunning reports whether a CheckBeforeCancel is under way. AbandonSafetyCheck makes that check end with StaleVerdict.
	IsSafetyCheckRunning() bool
	AbandonSafetyCheck()
}

// CancelSafetyCheckParams holds the parameters of Connection.CheckBeforeCancel, which finds out whether a cancel could expose a commit that no
// synchronous standby has.
type CancelSafetyCheckParams struct {
	// Delay is the pause before the server is queried.
	Delay  time.Duration
	Access catalog.WriteVerdict
	// IsTimedOut says that the request will have exceeded query_timeout by the end of Delay.
	IsTimedOut bool
	// MayOutlastSlowLogin says that nobody waits for the verdict, so the check gets extra time to log in to a slow server.
	MayOutlastSlowLogin bool
}

// CancelVerdict says whether the running request may be cancelled. It is the result of Connection.CheckBeforeCancel.
type CancelVerdict uint8

// The verdicts.
const (
	// StaleVerdict says that the check was abandoned, for example because the server has answered a request or the connection is gone.
	StaleVerdict CancelVerdict = iota
	MayCancel
	MustNotCancel
)

// Clock provides a Cleaner with the current time and with timers.
type Clock interface {
	Now() time.Time
	// NewTimer returns a timer that is not armed. The timer must call fire directly when it expires, because a message could arrive after
	// the step for which the timer was set.
	NewTimer(fire func()) Timer
}

// Timer is a timer of the connection's event loop.
type Timer interface {
	// Set arms the timer, or reschedules it if it is already armed.
	Set(after time.Duration)
	Stop()
	Armed() bool
}
