package pgerr

// LikePgBouncer is e as PgBouncer reports it: its limits end the session with 08P01. An unknown outcome keeps its code, which
// tells a client not to repeat blindly.
func (e *Error) LikePgBouncer() *Error {
	if !e.bounced || e.Code == TransactionOutcomeUnknown {
		return e
	}
	c := *e
	c.native = e.Native()
	c.Severity, c.Code = SeverityFatal, ProtocolViolated
	if e.theirs != "" {
		c.Message, c.Detail, c.theirs = e.theirs, e.Message+". "+e.Detail, ""
	}
	return &c
}

// Native is e as it was before LikePgBouncer, whose single SQLSTATE hides the cause.
func (e *Error) Native() *Error {
	if e.native != nil {
		return e.native
	}
	return e
}

// AtLoginTimeout is e for a login that has waited for a server until client_login_timeout, for which LikePgBouncer has a text.
func (e *Error) AtLoginTimeout() *Error {
	c := *e
	c.bounced, c.theirs = true, "client_login_timeout (server down)"
	return &c
}

// SASLFailed is LoginFailed in PgBouncer's words, for SCRAM.
func SASLFailed() *Error {
	return &Error{Severity: SeverityFatal, Code: InvalidPassword, Message: "SASL authentication failed",
		Hint: "Check the user, the password and the database name; Fencepost's log has the reason."}
}

// NotListed refuses an unknown user under trust_listed_only. lookedUp: auth_query was asked, too.
func NotListed(lookedUp bool) *Error {
	e := &Error{Severity: SeverityFatal, Code: InvalidAuthorization, Message: `"trust" authentication failed`, Hint: "Add the user to auth_file."}
	if lookedUp {
		e.Message = "no such user"
	}
	return e
}

// SimpleQueryDisabled ends a session under disable_pqexec.
func SimpleQueryDisabled() *Error {
	return &Error{bounced: true, Severity: SeverityFatal, Code: FeatureUnsupported, Message: "PQexec disallowed",
		Hint: "Use the extended query protocol, or turn disable_pqexec off."}
}

// PacketTooLarge ends a session whose message exceeds max_packet_size.
func PacketTooLarge() *Error {
	return &Error{Severity: SeverityFatal, Code: ProtocolViolated, Message: "bad packet header",
		Detail: "The message is longer than max_packet_size.", Hint: "Send less at once, or raise max_packet_size."}
}

// AuthDatabaseDisabled refuses a login whose auth_query would run in a database under DISABLE.
func AuthDatabaseDisabled(name string) *Error {
	e := DatabaseDisabled(name)
	e.Message = "authentication " + e.Message
	return e
}
