package catalogs

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/eventloop"
)

// Read asks for a read of a catalog. Nothing answers it: the result goes to the ticket's watch.
type Read struct {
	Ticket watch.Ticket
	// Server is where a connection of the reader's own logs in.
	Server backend.Target
	// Pool lends a connection for a short check, if the server has no room for another, or if MustBorrow is set.
	Pool       Pool
	MustBorrow bool
}

// Pool says how to get a connection from a pool.
type Pool struct {
	Lane   *actor.PID
	Loop   eventloop.Loop // the lane's
	Target lane.Target
}

// Vacate ends the reads in some databases, so that they do not stand in the way of DROP DATABASE.
type Vacate struct{ Which func(database string) bool }

// The reader's messages to its borrower. The borrower answers its own start and each wantBytes with one delivery.
type (
	sendQuery []byte
	wantBytes struct{}
	giveBack  struct{}
)

type delivery struct {
	bytes []byte
	err   error
}
