// Package pools runs one small application on each of six real connection pools. The application checks a connection out, runs
// one request and returns the connection. It never retries.
//
// Each pool has its defaults, or also the one line of configuration that lets it leave a lingering member (docs/applications.md).
package pools

import (
	"context"
	"time"
)

// Schema creates the table that the application reads. It writes to ledger.Table.
const Schema = "CREATE TABLE item AS SELECT id, 'item ' || id AS name FROM generate_series(1, 100) id"

// Action is what a request does.
type Action string

// These are the actions.
const (
	Read        Action = "read"        // one SELECT
	Write       Action = "write"       // one INSERT in autocommit mode
	Transaction Action = "transaction" // both in one transaction
	Health      Action = "health"      // SELECT 1, which only HealthRoute knows
	Check       Action = "check"       // pool.check(), which only PsycopgPool knows

	Slow            Action = "slow"             // Config.SlowSQL in autocommit mode
	SlowTransaction Action = "slow-transaction" // the same in a transaction
)

// Request is one use of a pooled connection. Client and N are the row that it writes. N is unique among a pool's requests.
type Request struct {
	Action    Action
	Client, N int
}

// Pool is a running application. It is safe for concurrent use.
type Pool interface {
	// Serve blocks until the request or ctx ends. An error that has a SQLSTATE is a *pgconn.PgError.
	Serve(ctx context.Context, r Request) error
	// Close ends the application.
	Close()
}

// Config says how to start an application.
type Config struct {
	Login
	Configured bool          // whether the pool has its one line
	Lifetime   time.Duration // in whole seconds, for a pool whose line limits the age of a connection
	Dir        string        // an existing folder for the application's source
	WorkTime   time.Duration // how long a request holds its connection before its first statement
	SlowSQL    string        // a statement without parameters, for the slow actions
}

// Kind is a pool's library.
type Kind struct {
	Name       string
	ListsHosts bool // whether its driver accepts more than one address
	// Open starts the application, which need not have connected yet. The first call may download the library.
	Open func(Config) (Pool, error)
}

var (
	// HikariCP runs in Java.
	HikariCP = Kind{"HikariCP", true, openHikariCP}
	// Pgxpool is the pool that is cheapest to start many times.
	Pgxpool = Kind{"pgxpool", true, openPgxpool}
	// PsycopgPool pings at each checkout if it is configured.
	PsycopgPool = Kind{"psycopg_pool", true, openPython("psycopg_pool")}
	// SQLAlchemyOnPsycopg3 does so too. Its ping is an empty statement, while that with psycopg2 is SELECT 1.
	SQLAlchemyOnPsycopg3 = Kind{"SQLAlchemy, psycopg 3", true, openPython("sqlalchemy", "DRIVER=psycopg")}
	// HealthRoute has pools with a lifetime that never check a connection, as TypeORM's and Kysely's do.
	HealthRoute = Kind{"health route", true, openHealthRoute}
	// Unpooled logs in for each request, as a PHP script does. It uses libpq, and finds the addresses under FleetName.
	Unpooled = Kind{"login per request", true, openUnpooled}
)

// Kinds are the six common pools.
var Kinds = []Kind{
	HikariCP,
	Pgxpool,
	{"database/sql", true, openDatabaseSQL},
	PsycopgPool,
	{"SQLAlchemy", true, openPython("sqlalchemy", "DRIVER=psycopg2")},
	{"node-postgres", false, openNodePostgres},
}
