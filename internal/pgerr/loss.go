package pgerr

import "fmt"

// The errors for a client whose server connection was lost or superseded. They depend on what the client had sent; why, a sentence,
// says what became of the server.

// LostSession ends a session between transactions whose state cannot move to another server connection.
func LostSession(why string) *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: its server connection was lost", Detail: why,
		Hint: "Reconnect. No transaction was open; settings and other session state on the old server are lost."}
}

// LostTransaction is for a transaction block that certainly was not committed.
func LostTransaction(why string) *Error {
	return &Error{Severity: SeverityError, Code: AdminShutdown, Message: "the transaction was lost with its server connection",
		Detail: "The open transaction was not committed: it is rolled back. " + why,
		Hint:   "Send ROLLBACK or reconnect. It is safe to repeat the transaction from its beginning."}
}

// LostWithoutEffect is for a request that was not sent, or that changes nothing.
func LostWithoutEffect(why string) *Error {
	return &Error{Severity: SeverityError, Code: ConnectionFailure, Message: "the server connection was lost", Detail: why,
		Hint: "Nothing that writes was sent, so it is safe to retry."}
}

// LostUnanswered is for a request that was sent, was not answered, and may have been committed.
func LostUnanswered(why string) *Error {
	return &Error{Severity: SeverityError, Code: TransactionOutcomeUnknown, Message: "the server connection was lost before the answer",
		Detail: "The request was sent and not answered: it may or may not have taken effect. " + why,
		Hint:   "Check whether the change was made before you repeat it, for example by a unique key that it wrote."}
}

// AfterCrash changes the error of a lost request whose server process has died. A retry could crash the server again.
func AfterCrash(lost *Error) *Error {
	e := *lost
	e.Detail += " Its server process died, and PostgreSQL restarted all sessions."
	e.Hint = "The request may have caused that, for example by using too much memory. Read the server's log before you repeat it."
	if e.Code == TransactionOutcomeUnknown {
		e.Hint += " " + lost.Hint
	}
	return &e
}

// ReplayDiffers fails a block whose reads gave other results on the new server connection.
func ReplayDiffers(why string) *Error {
	e := LostTransaction(why)
	e.Code, e.Message = SerializationFailure, "could not move the transaction to another server connection: its results have changed"
	return e
}

// TransactionAborted refuses a statement in a lost block. PostgreSQL's text.
func TransactionAborted() *Error {
	return &Error{Severity: SeverityError, Code: InFailedTransaction,
		Message: "current transaction is aborted, commands ignored until end of transaction block", Hint: "Send ROLLBACK."}
}

// CommitNotFound is for a transaction that was about to commit, and is known not to have. The client is outside a transaction afterwards.
func CommitNotFound(why string) *Error {
	return &Error{Severity: SeverityError, Code: SerializationFailure, Message: "the transaction was lost before it committed",
		Detail: "The transaction was not committed: it is rolled back. " + why,
		Hint:   "It is safe to repeat the transaction from its beginning. As after any rollback, what it did through dblink is not undone."}
}

// WriteStopped is CommitNotFound for a transaction whose server process may have been terminated on purpose.
func WriteStopped(why string) *Error {
	return &Error{Severity: SeverityError, Code: AdminShutdown, Message: "the transaction was lost before it committed",
		Detail: "The transaction was not committed: it is rolled back. " + why,
		Hint:   "An administrator may have terminated its server process, so Fencepost has not repeated it. Repeat it if it is still wanted."}
}

// CommitNotResolved is LostUnanswered with resolve_commits. obstacle says why the outcome stays unknown. id is 0 without a receipt.
func CommitNotResolved(why, obstacle string, id uint64, position string, timeline uint32) *Error {
	e := LostUnanswered(why + " Its outcome could not be resolved: " + obstacle + ".")
	if id != 0 {
		e.Detail += fmt.Sprintf(" The transaction ID is %d. Its commit record, if there is one, is at or after WAL position %s on timeline %d.",
			id, position, timeline)
	}
	return e
}
