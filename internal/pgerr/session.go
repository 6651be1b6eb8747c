package pgerr

import (
	"fmt"
	"strings"
	"time"
)

// QueryWaitTimeout is for a client that waited query_wait_timeout for a server connection while the pool was busy.
func QueryWaitTimeout(waited time.Duration) *Error {
	return &Error{bounced: true, full: true, Severity: SeverityError, Code: TooManyConnections, Message: "query_wait_timeout",
		Detail: fmt.Sprintf("No server connection became free within %s.", waited.Round(time.Millisecond)),
		Hint: "Nothing was sent, so it is safe to retry. Shorten transactions, or raise the pool's size (pool_size or default_pool_size) " +
			"or query_wait_timeout. SHOW HOLDERS shows who is using the pool."}
}

// QueryWaitTimeoutAt is QueryWaitTimeout for a pool that could not grow because of a limit that it shares with others.
func QueryWaitTimeoutAt(limit string, waited time.Duration) *Error {
	e := QueryWaitTimeout(waited)
	e.Detail += " The pool is limited by " + limit + "."
	e.Hint = "Nothing was sent, so it is safe to retry. Shorten transactions, or raise " + limit + " or query_wait_timeout. " +
		"SHOW HOLDERS shows who is using the connections."
	return e
}

// PoolFull reports whether e is a QueryWaitTimeout.
func (e *Error) PoolFull() bool { return e.full }

// WithHolders is a QueryWaitTimeout with the counts of the pool's holders by state; a client learns no more of other clients. Two of the
// states are news to who comes from PgBouncer, and are explained.
func (e *Error) WithHolders(counts string, pinned, withoutSync bool) *Error {
	c := *e
	c.Detail += " The pool's connections are in use: " + counts + "."
	if pinned {
		c.Detail += " A pinned client keeps its connection between transactions, for state in its session such as a temporary table or an advisory lock."
	}
	if withoutSync {
		c.Detail += " A client without sync keeps its connection because it has prepared or run a statement and has sent no Sync since."
	}
	return &c
}

// Queued tells a client that waits for a server connection that it does. PgBouncer's text.
func Queued() *Error {
	return &Error{Severity: SeverityNotice, Code: SuccessfulCompletion, Message: "No server connection available in postgres backend, client being queued"}
}

// Paused is for a client that waited query_wait_timeout while its database was paused from the console.
func Paused(database string, waited time.Duration) *Error {
	return &Error{bounced: true, Severity: SeverityError, Code: CannotConnectNow,
		Message: fmt.Sprintf("query_wait_timeout: database %q is paused", database),
		Detail:  fmt.Sprintf("The request waited %s.", waited.Round(time.Millisecond)),
		Hint:    "Nothing was sent, so it is safe to retry after RESUME."}
}

// CannotConnect is for work that waited for a server that could not be reached or did not let us in. cause becomes the
// detail (nil for none); it must not hold secrets. A server's own refusal goes on with FromServer instead.
func CannotConnect(cause error) *Error {
	e := &Error{Severity: SeverityError, Code: CannotConnectNow, Message: "cannot connect to server",
		Hint: "Nothing was sent, so it is safe to retry. Check that the server runs and can be reached from here; " +
			"SHOW SERVERS shows its connections."}
	if cause != nil {
		e.Detail = cause.Error()
	}
	return e
}

// LoginRefused is for work that waited for a server connection while the server refused every login: the server's own error,
// which ends the request and not the session.
func LoginRefused(e *Error) *Error {
	c := *e
	c.Severity = SeverityError
	if c.Detail == "" {
		c.Detail = "Fencepost asked the server for another connection, and this was the answer."
	}
	if c.Hint == "" {
		c.Hint = "Nothing was sent, so it is safe to retry when the server lets Fencepost's user in again."
	}
	return &c
}

// ServerLost is for a server connection that broke while a client held it. outstanding: a request had been sent and
// was not fully answered, so that its outcome is unknown.
func ServerLost(outstanding bool) *Error {
	if outstanding {
		return &Error{Severity: SeverityFatal, Code: TransactionOutcomeUnknown, Message: "server conn crashed?",
			Detail: "The server connection was lost before the server answered: the request may or may not have taken effect.",
			Hint:   "Reconnect, and check whether the change was made before you repeat it."}
	}
	return &Error{Severity: SeverityFatal, Code: ConnectionFailure, Message: "server conn crashed?",
		Detail: "The server connection was lost after every request had been answered.",
		Hint:   "Reconnect. An open transaction is rolled back; it is safe to repeat it from its beginning."}
}

// Canceled is for a request that was cancelled while it waited for a server connection.
func Canceled() *Error {
	return &Error{isRequested: true, Severity: SeverityError, Code: QueryCanceled, Message: "canceling statement due to user request"}
}

// StatementMode is for a transaction block in a pool of mode statement.
func StatementMode() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "transaction blocks not allowed in statement pooling mode",
		Hint:    "Use autocommit, or pool_mode = \"transaction\" for this database."}
}

// PinRefused is for a client that has left something in its session, which reason names, where pin = "refuse".
func PinRefused(reason string) *Error {
	return &Error{Severity: SeverityFatal, Code: FeatureUnsupported,
		Message: "session state that needs a server connection of its own is refused for this database",
		Detail:  "The session has: " + reason + ".",
		Hint:    "Use pool_mode = \"session\" or pin = \"allow\" for this database."}
}

// StatementPins is for a statement that would leave something in its session, where pin = "refuse". It is not carried out.
func StatementPins() *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported,
		Message: "a statement that needs a server connection of its own is refused for this database",
		Hint:    "Use state that ends with the transaction (ON COMMIT DROP, pg_advisory_xact_lock), or pool_mode = \"session\" or pin = \"allow\" for this database."}
}

// NumbersNotKept is for a statement that calls currval or lastval on a server connection that has another client's numbers. It is not carried out.
func NumbersNotKept() *Error {
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "currval and lastval are not defined on this shared server connection",
		Hint: "Retry the transaction, but do not repeat an INSERT that has already committed. " +
			"Fencepost keeps sequence values for as long as clients ask for them."}
}

// ResetNeedsOtherConnection is for a statement whose code can reset a setting of the client's connection string, on a server connection
// that has logged in without that setting. The statement is not carried out.
func ResetNeedsOtherConnection(setting string) *Error {
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "cannot run code that resets \"" + setting + "\" on this shared server connection",
		Detail:  "The reset would restore the server's default instead of the value from the connection string.",
		Hint: "Retry the transaction, and reconnect if it fails again. " +
			"From now on, clients with these settings get server connections that have logged in with them."}
}

// TooManyLoginSettings takes the place of ResetNeedsOtherConnection if the pool has no room for one more set of login settings.
func TooManyLoginSettings(setting string) *Error {
	e := ResetNeedsOtherConnection(setting)
	e.Hint = "Too many different connection strings in this pool need server connections of their own. " +
		"Give the function a SET clause instead of SET and RESET, or raise pool_size."
	return e
}

// LoginSettingsNotPassedOn takes the place of ResetNeedsOtherConnection if a proxy keeps the client's settings out of the server's login.
func LoginSettingsNotPassedOn(setting string) *Error {
	e := ResetNeedsOtherConnection(setting)
	e.Hint = "A proxy between Fencepost and the server does not pass on startup parameters. " +
		"Give the function a SET clause instead of SET and RESET, or connect Fencepost directly to the server."
	return e
}

// Shutdown ends a session because the pooler stops.
func Shutdown() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "server shutting down", Hint: "Reconnect."}
}

// ShutdownLogin refuses a login because the pooler stops. Its code is the only one after which libpq and asyncpg try their next host.
func ShutdownLogin() *Error {
	return &Error{Severity: SeverityFatal, Code: CannotConnectNow, Message: "pooler is shutting down", Hint: "Reconnect."}
}

// AdminDisconnect ends a session from the console.
func AdminDisconnect() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "admin forced disconnect", Hint: "Reconnect."}
}

// ReconnectOrdered ends a session between transactions for RECONNECT_CLIENTS.
func ReconnectOrdered() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: an administrator asks clients to reconnect",
		Hint: "Reconnect. No transaction was open, so it is safe to retry."}
}

// PlannedWork ends a session between transactions whose server connection is in the way of SWITCHOVER or PAUSE.
func PlannedWork() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection for a planned switchover or pause",
		Hint: "Reconnect. No transaction was open; advisory locks and other session state are lost."}
}

// DatabaseChanged ends a session whose database the reloaded settings define otherwise or no longer have.
func DatabaseChanged() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "database configuration changed",
		Hint: "Reconnect."}
}

// Internal is for a failure of our own. The client is not told of err, which is wrapped for the log.
func Internal(err error) *Error {
	return &Error{Severity: SeverityFatal, Code: SystemError, Message: "internal error in the pooler", cause: err,
		Hint: "Reconnect. Fencepost's log has the details; please report them."}
}

// FeatureNotSupported is for a request that the pooler understands and does not serve. msg is the whole message.
func FeatureNotSupported(msg string) *Error {
	return &Error{Severity: SeverityError, Code: FeatureUnsupported, Message: msg}
}

// QueryTimeout is for a request that waited for a server connection for longer than query_timeout. PgBouncer's text.
func QueryTimeout() *Error {
	return &Error{bounced: true, Severity: SeverityError, Code: QueryCanceled, Message: "query_timeout",
		Hint: "Nothing was sent, so it is safe to retry. SHOW POOLS shows the queues."}
}

// QueryNotCanceled is for a request that took longer than query_timeout and whose server did not take the cancel. PgBouncer's text.
func QueryNotCanceled() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: QueryCanceled, Message: "query timeout",
		Hint: "The request took longer than query_timeout, and the server did not end it in time."}
}

// IdleTransactionTimeout is for a client that sent nothing for longer than idle_transaction_timeout inside a transaction. PgBouncer's text.
func IdleTransactionTimeout() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: IdleInTransactionTimeout, Message: "idle transaction timeout",
		Detail: "The transaction is rolled back.", Hint: "End transactions sooner, or raise idle_transaction_timeout."}
}

// TransactionTimeLimit is for a transaction that took longer than transaction_timeout. PgBouncer's text.
func TransactionTimeLimit() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: TransactionTimeout, Message: "transaction timeout",
		Detail: "The transaction is rolled back.", Hint: "End transactions sooner, or raise transaction_timeout."}
}

// ClientIdleTimeout is for a client that asked for nothing for longer than client_idle_timeout. PgBouncer's text.
func ClientIdleTimeout() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: IdleSessionTimeout, Message: "client_idle_timeout",
		Hint: "Let the application close connections that it does not use, or raise client_idle_timeout."}
}

// CommitWaits is for a request whose commit still waits for a synchronous standby when query_timeout is over, or may do so.
func CommitWaits() *Error {
	return &Error{Severity: SeverityFatal, Code: TransactionOutcomeUnknown, Message: "query timeout",
		Detail: "The request was not cancelled, since its commit may be waiting for a synchronous standby: it may or may not take effect.",
		Hint:   checkFirst + " Look at pg_stat_replication on the primary."}
}

// CancelledTooLate takes the place of a success that followed the cancel for query_timeout.
func CancelledTooLate() *Error {
	return &Error{Severity: SeverityFatal, Code: TransactionOutcomeUnknown, Message: "query timeout",
		Detail: "The request was cancelled but finished anyway. If it has committed, a synchronous standby may lack it.",
		Hint:   checkFirst}
}

const checkFirst = "Check whether the change was made before you repeat it."

// OutcomeUnknown returns e as it is told to a client whose last request was sent to the server and not answered.
func (e *Error) OutcomeUnknown() *Error {
	if e.Code == TransactionOutcomeUnknown {
		return e
	}
	c := *e
	c.Code = TransactionOutcomeUnknown
	c.Detail = "The server had not answered yet: the request may or may not have taken effect."
	c.Hint = strings.TrimSpace(checkFirst + " " + e.Hint)
	return &c
}
