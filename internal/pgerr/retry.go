package pgerr

import "strings"

// safeToRetry is how each hint says that a request may simply be sent again.
const safeToRetry = ", so it is safe to retry"

// InTransaction is e for a request inside a transaction that no server has, such as one with a deferred BEGIN. The error aborts that
// transaction, so the request alone must not be repeated.
func (e *Error) InTransaction() *Error {
	const advice = ", but the transaction is aborted. Send ROLLBACK or reconnect, and repeat it from its beginning"
	return e.WithHint(strings.Replace(e.Hint, safeToRetry, advice, 1))
}

// ForLoneSync is e for a request that has nothing but a Sync. PostgreSQL never fails one, and drivers lose track of their transactions if
// the session goes on after that. The work before it may have committed, so the hint must not invite the client to repeat that.
func (e *Error) ForLoneSync() *Error {
	const advice = " for this Sync, and what has committed before it stays committed. Reconnect"
	return e.WithHint(strings.Replace(e.Hint, safeToRetry, advice, 1)).Fatal()
}
