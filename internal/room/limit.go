package room

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/pgerr"
)

// Login says where and as whom a connection logs in.
type Login struct{ Host, User, Database string }

// Limit is one of a server's limits on connections: that of a role if User is set, that of a database if Database is, and
// otherwise max_connections.
type Limit Login

// Counts reports whether a connection counts towards the limit.
func (l Limit) Counts(login Login) bool {
	sameUser := l.User == "" || l.User == login.User
	sameDatabase := l.Database == "" || l.Database == login.Database
	return l.Host == login.Host && sameUser && sameDatabase
}

// LimitOf returns the limit that a login has met, if err says so. All limits have one SQLSTATE, and the message may be translated. The
// name of the function that has raised the error tells them apart.
func LimitOf(login Login, err error) (_ Limit, isFull bool) {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	if !refused || refusal.Code != pgerr.TooManyConnections {
		return Limit{}, false
	}
	switch refusal.Routine {
	case "InitializeSessionUserId":
		return Limit{Host: login.Host, User: login.User}, true
	case "CheckMyDatabase":
		return Limit{Host: login.Host, Database: login.Database}, true
	}
	return Limit{Host: login.Host}, true
}

// IsRefusal reports whether a login has failed because the server is full.
func IsRefusal(err error) bool {
	_, isFull := LimitOf(Login{}, err)
	return isFull
}
