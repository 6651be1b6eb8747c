package pgerr

import "fmt"

// The errors in this file concern calls of pg_cancel_backend() and pg_terminate_backend() with the process ID of one of Fencepost's
// clients.

// TerminatedByOtherClient ends a session that is the target of pg_terminate_backend().
func TerminatedByOtherClient() *Error {
	return &Error{Severity: SeverityFatal, Code: AdminShutdown, Message: "terminating connection due to administrator command",
		Hint: "A client of the same user has called pg_terminate_backend(). Reconnect."}
}

// SignalDenied is for a caller that may not cancel or terminate the client with the given process ID.
func SignalDenied(id uint32) *Error {
	return &Error{Severity: SeverityError, Code: InsufficientPrivilege,
		Message: "permission denied to cancel or terminate a client of Fencepost",
		Detail:  fmt.Sprintf("The process ID is %d.", id),
		Hint:    "Log in to the same shard as the same user, and do not change the role. That user needs EXECUTE on the function."}
}

// SignalAmbiguous is for a process ID that belongs to more than one client.
func SignalAmbiguous(id uint32) *Error {
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "several clients of Fencepost have this process ID",
		Detail:  fmt.Sprintf("The process ID is %d. None of them was affected.", id),
		Hint:    "Use the driver's cancel function, or KILL_CLIENT on the console."}
}

// SignalUnconfirmed is for a call of pg_cancel_backend() or pg_terminate_backend() that may not have reached the target client.
func SignalUnconfirmed(id uint32) *Error {
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "could not confirm that the client was cancelled or terminated",
		Detail:  fmt.Sprintf("The process ID is %d. Its Fencepost process or its server did not answer.", id),
		Hint:    "Its statement may still run and commit. Use the driver's cancel function, or check pg_stat_activity."}
}

// NotTerminatedInTime is the warning for the timeout of pg_terminate_backend().
func NotTerminatedInTime(id uint32) *Error {
	return &Error{Severity: SeverityWarning, Code: Warning, Message: fmt.Sprintf("backend with PID %d did not terminate in time", id)}
}

const serverProcessHint = "Use the driver's cancel function, or the process ID that the driver reports. " +
	"Or find the process in pg_stat_activity in this session, and repeat the call."

// ServerProcessAmbiguous is for the ID of a server process that may be serving another client than the caller means. id is 0 if the
// statement computes the ID.
func ServerProcessAmbiguous(id uint32) *Error {
	detail := "The statement does not take its process IDs from pg_stat_activity alone, so they may be from pg_backend_pid()."
	if id != 0 {
		detail = fmt.Sprintf("pg_backend_pid() has reported the ID %d to a client that is not using that process now.", id)
	}
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "cannot signal a server process that several clients of Fencepost share",
		Detail:  detail,
		Hint:    serverProcessHint}
}

// ServerProcessUnchecked is for the ID of a server process that a silent Fencepost process may be sharing among its clients.
func ServerProcessUnchecked() *Error {
	return &Error{Severity: SeverityError, Code: ObjectNotInPrerequisite,
		Message: "could not check which client the server process is serving",
		Detail:  "Another Fencepost process did not answer. No signal was sent.",
		Hint:    serverProcessHint}
}
