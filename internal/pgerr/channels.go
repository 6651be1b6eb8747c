package pgerr

import (
	"fmt"
	"strings"
)

// NotificationsMissed ends a session that listens to channels: the server connection that listened for it is gone, and what was
// sent since cannot be had any more. why is how it went.
func NotificationsMissed(why error) *Error {
	return (&Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection: notifications may have been missed",
		Detail: "The server connection that listens to the client's channels is gone: " + why.Error() + ".",
		Hint:   "Reconnect, LISTEN again, and then check what has changed in the meantime."}).WithCause(why)
}

// NoRoomToListen ends a session whose LISTEN would take one of the last server connections under a limit.
func NoRoomToListen(limit string) *Error {
	return &Error{Severity: SeverityFatal, Code: TooManyConnections, Message: "no server connection is left for LISTEN",
		Detail: "Each pool whose clients listen needs a server connection of its own. The last ones under " + limit + " are kept for queries.",
		Hint:   "Raise " + limit + ", or listen in fewer databases or as fewer users."}
}

// ListenFailedAfterCommit ends a session whose LISTEN was refused with e when its transaction had committed. The code of e would tell
// the application to repeat that transaction.
func ListenFailedAfterCommit(e *Error) *Error {
	const hint = "Do not repeat the transaction with the LISTEN. Any later request has not run. Reconnect, and run LISTEN on its own."
	return &Error{Severity: SeverityFatal, Code: ObjectNotInPrerequisite, Message: "LISTEN failed after its transaction had committed: " + e.Message,
		Detail: e.Detail, Hint: strings.TrimSpace(hint + " " + e.Hint)}
}

// NotificationsUnread ends a session that listens to channels and does not take what is sent to them.
func NotificationsUnread(limit int) *Error {
	return &Error{Severity: SeverityFatal, Code: ProgramLimitExceeded, Message: "terminating connection: too many notifications wait for the client",
		Detail: fmt.Sprintf("More than %d bytes were sent to its channels while it did not read, or was in a transaction.", limit),
		Hint:   "Read notifications as they come, and keep transactions of sessions that LISTEN short."}
}

// NotificationUntranslatable ends a session whose notification or channel cannot be had in another encoding, as PostgreSQL does.
func NotificationUntranslatable(why error) *Error {
	return &Error{Severity: SeverityFatal, Code: UntranslatableCharacter, Message: "terminating connection: a notification or its channel cannot be converted",
		Detail: "The cause: " + why.Error() + ".", Hint: "In sessions that use LISTEN, set client_encoding to the database's encoding."}
}
