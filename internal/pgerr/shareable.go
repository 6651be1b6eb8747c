package pgerr

import "slices"

// MayQuoteData reports whether the message or the hint can contain a client's statement or its values. A server's own words can, unless
// they refuse a connection: a trigger may raise any text, and an error about damaged data may quote it.
func (e *Error) MayQuoteData() bool {
	refusesConnection := MayBeFailedLogin(e.Code) || slices.Contains([]string{TooManyConnections, AdminShutdown, CrashShutdown}, e.Code)
	return e.quotesServer || e.isFromServer && !refusesConnection
}

// WithoutData returns a message and advice that stand in for those of an error that MayQuoteData.
func WithoutData(code string) (message, advice string) {
	return "the server reports SQLSTATE " + code, "Run fencepost explain on this member, which has the server's own words."
}

// MayBeFailedLogin reports whether a client can get this code because its pool cannot log in to the server.
func MayBeFailedLogin(code string) bool {
	return slices.Contains([]string{InvalidAuthorization, InvalidPassword, InvalidCatalogName, CannotConnectNow}, code)
}
