package room

import "github.com/jackc/pgx/v5/pgconn"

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

// limitOf returns the limit that a login has met. All limits have one SQLSTATE, and the message may be translated. The name of the
// function that has raised the error tells them apart.
func limitOf(login Login, refusal *pgconn.PgError) Limit {
	switch refusal.Routine {
	case "InitializeSessionUserId":
		return Limit{Host: login.Host, User: login.User}
	case "CheckMyDatabase":
		return Limit{Host: login.Host, Database: login.Database}
	}
	return Limit{Host: login.Host}
}
