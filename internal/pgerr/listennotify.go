package pgerr

import (
	"fmt"
	"strings"
)

// NotificationsMissed ends a listening session because the server connection that listened on its behalf is gone. Notifications that were
// sent since then are lost. The argument is the reason for the loss of the connection.
func NotificationsMissed(why error) *Error {
	return (&Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: notifications may have been missed",
		Detail: "The server connection that listens to the client's channels is gone: " + why.Error() + ".",
		Hint:   "Reconnect, LISTEN again, and then check what has changed in the meantime."}).WithCause(why)
}

// NoConnectionForListen ends a session whose LISTEN would take one of the last server connections that a limit allows. The argument is the
// name of that limit.
func NoConnectionForListen(limit string) *Error {
	return &Error{Severity: SeverityFatal, Code: TooManyConnections, Message: "no server connection is left for LISTEN",
		Detail: "Each pool whose clients listen needs a server connection of its own. The last ones under " + limit + " are kept for queries.",
		Hint:   "Raise " + limit + ", or listen in fewer databases or as fewer users."}
}

// ListenFailedAfterCommit ends a session whose LISTEN was refused with the error e after its transaction had committed. It replaces the
// SQLSTATE of e, which would tell the application to repeat that transaction.
func ListenFailedAfterCommit(e *Error) *Error {
	const hint = "Do not repeat the transaction with the LISTEN. Any later request has not run. Reconnect, and run LISTEN on its own."
	return &Error{Severity: SeverityFatal, Code: ObjectNotInPrerequisite, Message: "LISTEN failed after its transaction had committed: " + e.Message,
		Detail: e.Detail, Hint: strings.TrimSpace(hint + " " + e.Hint)}
}

// NotificationBacklogFull ends a listening session whose undelivered notifications exceed limit bytes.
func NotificationBacklogFull(limit int) *Error {
	return &Error{Severity: SeverityFatal, Code: ProgramLimitExceeded, Message: "terminating connection: too many notifications wait for the client",
		Detail: fmt.Sprintf("More than %d bytes were sent to its channels while it did not read, or was in a transaction.", limit),
		Hint:   "Read notifications as they come, and keep transactions of sessions that LISTEN short."}
}

// NotificationUntranslatable ends a session for which a notification or a channel name cannot be converted to another encoding. PostgreSQL
// ends such a session too.
func NotificationUntranslatable(why error) *Error {
	return &Error{Severity: SeverityFatal, Code: UntranslatableCharacter, Message: "terminating connection: a notification or its channel cannot be converted",
		Detail: "The cause: " + why.Error() + ".", Hint: "In sessions that use LISTEN, set client_encoding to the database's encoding."}
}
