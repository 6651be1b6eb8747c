package pgerr

import "bytes"

// IsNotAllowedInTxnBlock reports whether a server's error says that its statement can only run outside a transaction block.
func IsNotAllowedInTxnBlock(code, message []byte) bool {
	// The extension set_user has no SQLSTATE for this, and does not translate its messages.
	isFromSetUser := bytes.Contains(message, []byte("not allowed within transaction block"))
	return string(code) == ActiveTransaction || isFromSetUser
}

// AlreadyInTransaction is PostgreSQL's warning for a BEGIN inside a transaction block.
func AlreadyInTransaction() *Error {
	return &Error{Severity: SeverityWarning, Code: ActiveTransaction, Message: "there is already a transaction in progress"}
}
