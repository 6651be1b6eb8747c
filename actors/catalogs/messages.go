package catalogs

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/eventloop"
)

// ReadRequest asks for a read of a database's catalog. There is no reply: the result goes to the catalogcache.Watch that Ticket belongs to.
type ReadRequest struct {
	Ticket catalogcache.FetchPermit
	// Server is where the reader logs in if it opens its own connection.
	Server backend.Target
	// Pool lends the reader a connection in three cases: for a short check, if the server refuses a further connection, and if MustBorrow
	// is set.
	Pool       PoolRef
	MustBorrow bool
}

// PoolRef says how to get a connection from a pool.
type PoolRef struct {
	Lane   *actor.PID
	Loop   eventloop.Loop // the lane's event loop
	Target lane.Target
}

// CancelCatalogReads cancels the reads in the matching databases, so that their connections do not block DROP DATABASE.
type CancelCatalogReads struct{ MatchesDatabase func(database string) bool }

// These are the reader's messages to its poolBorrower. The borrower sends one delivery with the result of its checkout, and one for each
// requestBytes.
type (
	sendQuery     []byte
	requestBytes  struct{}
	returnBackend struct{}
)

type delivery struct {
	bytes []byte
	err   error
}
