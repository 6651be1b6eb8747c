package pgerr

// WithUnknownUserDetail returns a copy of e, a login refusal under the method peer or cert, with a detail that says that the user is
// unknown. The client has proved its identity, so it may learn the cause.
func (e *Error) WithUnknownUserDetail() *Error {
	explained := *e
	explained.Detail = "Fencepost does not know this user."
	explained.Hint = "List the user in auth_file, or let auth_query find it."
	return &explained
}

// WithConsoleHBAConflictDetail returns a copy of e, a login refusal by the HBA rules, with an explanation for a console client. It is for the
// case that the rules for the console's two database names, fencepost and pgbouncer, would check that client's password with different
// services.
func (e *Error) WithConsoleHBAConflictDetail() *Error {
	explained := *e
	explained.Detail = "The rules for the console's two names check the password with different services."
	explained.Hint = `Write one rule for "fencepost,pgbouncer" in auth_hba_file.`
	return &explained
}
