package connreserve

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

// Login says where and as whom a connection logs in.
type Login struct{ Host, User, Database string }

// ConnectionLimit identifies one of a server's limits on connections. It is a role's limit if User is set, a database's limit if Database
// is set, and otherwise max_connections.
type ConnectionLimit Login

// AppliesTo reports whether a connection counts towards the limit.
func (l ConnectionLimit) AppliesTo(login Login) bool {
	sameUser := l.User == "" || l.User == login.User
	sameDatabase := l.Database == "" || l.Database == login.Database
	return l.Host == login.Host && sameUser && sameDatabase
}

// ExceededLimit returns the connection limit that caused a login to fail with err. isFull is false for any other error. All limits share
// one SQLSTATE, and the message may be translated, so the limits are told apart by the name of the server function that raised the error.
func ExceededLimit(login Login, err error) (_ ConnectionLimit, isFull bool) {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	if !refused || refusal.Code != pgerr.TooManyConnections {
		return ConnectionLimit{}, false
	}
	switch refusal.Routine {
	case "InitializeSessionUserId":
		return ConnectionLimit{Host: login.Host, User: login.User}, true
	case "CheckMyDatabase":
		return ConnectionLimit{Host: login.Host, Database: login.Database}, true
	}
	return ConnectionLimit{Host: login.Host}, true
}

// IsTooManyConnections reports whether a login has failed because the server is full.
func IsTooManyConnections(err error) bool {
	_, isFull := ExceededLimit(Login{}, err)
	return isFull
}
