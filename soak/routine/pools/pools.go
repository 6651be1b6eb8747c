// Package pools runs one small application on each of six real connection pools. The application checks a connection out, runs
// one request and returns the connection. It never retries.
//
// Each pool has its defaults, or also the one line of configuration that lets it leave a lingering member (docs/fleet.md).
package pools

import (
	"context"
	"time"
)

// Schema creates the table that the application reads. It writes to ledger.Table.
const Schema = "CREATE TABLE item AS SELECT id, 'item ' || id AS name FROM generate_series(1, 100) id"

// workTime is how long an application holds a connection before its first statement. Without it, connections would almost always be
// in their pools, and a process that simply exits would seldom hit a request.
const workTime = 100 * time.Millisecond

// Action is what a request does.
type Action string

// These are the actions.
const (
	Read        Action = "read"        // one SELECT
	Write       Action = "write"       // one INSERT in autocommit mode
	Transaction Action = "transaction" // both in one transaction
)

// Request is one use of a pooled connection. Client and N are the row that it writes. N is unique among a pool's requests.
type Request struct {
	Action    Action
	Client, N int
}

// Pool is a running application. It is safe for concurrent use.
type Pool interface {
	// Serve blocks until the request or ctx ends, and returns how long the checkout took. An error that has a SQLSTATE is a
	// *pgconn.PgError.
	Serve(ctx context.Context, r Request) (checkout time.Duration, err error)
	// Close ends the application.
	Close()
}

// Config says how to start an application.
type Config struct {
	Login
	Configured bool          // whether the pool has its one line
	Lifetime   time.Duration // in whole seconds, for a pool whose line limits the age of a connection
	Dir        string        // an existing folder for the application's source
}

// Kind is a pool's library.
type Kind struct {
	Name       string
	ListsHosts bool // whether its driver accepts more than one address
	// Open starts the application, which need not have connected yet. The first call may download the library.
	Open func(Config) (Pool, error)
}

// Pgxpool is the pool that is cheapest to start many times.
var Pgxpool = Kind{"pgxpool", true, openPgxpool}

// Kinds are all six.
var Kinds = []Kind{
	{"HikariCP", true, openHikariCP},
	Pgxpool,
	{"database/sql", true, openDatabaseSQL},
	{"psycopg_pool", true, openPython("psycopg_pool")},
	{"SQLAlchemy", true, openPython("sqlalchemy")},
	{"node-postgres", false, openNodePostgres},
}
