package pgerr

import "slices"

// MayContainClientData reports whether the message or the hint can contain a client's statement or its values. Any text from a server can,
// because a trigger may raise any text, and an error about damaged data may quote the data. The exceptions are the SQLSTATEs for a refused
// login and for a shutdown.
func (e *Error) MayContainClientData() bool {
	refusesConnection := MayBeServerLoginFailure(e.Code) || slices.Contains([]string{TooManyConnections, AdminShutdown, CrashShutdown}, e.Code)
	return e.quotesServer || e.isFromServer && !refusesConnection
}

// RedactedMessage returns a replacement message and advice for an error for which MayContainClientData is true.
func RedactedMessage(code string) (message, advice string) {
	return "the server reports SQLSTATE " + code, "Run fencepost explain on this member, which has the server's own words."
}

// MayBeServerLoginFailure reports whether a client can get this code because its pool cannot log in to the server.
func MayBeServerLoginFailure(code string) bool {
	return slices.Contains([]string{InvalidAuthorization, InvalidPassword, InvalidCatalogName, CannotConnectNow}, code)
}
