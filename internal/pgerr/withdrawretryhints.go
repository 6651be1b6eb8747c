package pgerr

import "strings"

// safeToRetry is the phrase that the methods below replace in a hint. A hint that invites a retry in other words stays unchanged.
const safeToRetry = ", so it is safe to retry"

// WithAbortedTxnHint adapts the retry hint of e to a request inside a transaction that is not open on any server, for example because its
// BEGIN was deferred. The error aborts that transaction, so the client must not repeat the request alone.
func (e *Error) WithAbortedTxnHint() *Error {
	const advice = ", but the transaction is aborted. Send ROLLBACK or reconnect, and repeat it from its beginning"
	return e.WithHint(strings.Replace(e.Hint, safeToRetry, advice, 1))
}

// AsFatalForLoneSync makes e fatal, for a request that consists only of a Sync. PostgreSQL never fails a lone Sync, and drivers lose track
// of their transactions if the session continues after such an error. The work before the Sync may have committed, so the hint is changed
// not to invite a retry.
func (e *Error) AsFatalForLoneSync() *Error {
	const advice = " for this Sync, and what has committed before it stays committed. Reconnect"
	return e.WithHint(strings.Replace(e.Hint, safeToRetry, advice, 1)).Fatal()
}
