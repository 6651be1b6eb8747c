package pgerr

import "fmt"

// SessionNotRestored ends a session whose role or settings the server has refused on another connection. It keeps the server's SQLSTATE.
// role is the name of the session's role, or empty.
func SessionNotRestored(refusal *Error, role string) *Error {
	e := &Error{Severity: SeverityFatal, Code: refusal.Code, quotesServer: true,
		Message: "cannot restore the session's role and settings on a server connection: " + refusal.Message,
		Detail:  refusal.Detail,
		Hint:    "A privilege may have been revoked, or a role dropped, since the session set them. The request was not sent. Reconnect."}
	if role != "" && e.Detail == "" {
		e.Detail = fmt.Sprintf("The session's role is %+q.", role)
	}
	return e
}

// RoleDroppedAndRecreated ends a session that would otherwise continue as a different role with the same name.
func RoleDroppedAndRecreated() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidAuthorization,
		Message: "the role that this session began with was renamed or dropped, and another role has its name",
		Hint:    "The request was not sent. Reconnect."}
}
