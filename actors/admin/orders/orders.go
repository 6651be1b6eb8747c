// Package orders carries out the commands that change what a process or its whole fleet does: PAUSE, SWITCHOVER, FORGET and the like.
//
// The console parses a statement and calls a method of Command. If the command is for the fleet, that method sends an operation to every
// member, whose console passes it to Orders.Perform. The tests in package admin run both sides through the console.
package orders

import (
	"context"
	"slices"
	"sync"

	"github.com/rs/zerolog"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard/known"
	"fencepost/internal/pgerr"
)

// Process is what orders need of the process. It is safe for any goroutine.
type Process interface {
	ask.Process
	// Others are the other processes on this one's port. A notice for a shard, if not nil, is passed to each; that blocks until they have
	// answered, ctx ends or two seconds are over.
	Others(ctx context.Context, name string, notice *known.Notice) []Other
	// ShareKnowledge exchanges the shards' records with those processes, and lists them. It blocks for two seconds at most.
	ShareKnowledge(ctx context.Context) []Other
}

// RunStatement runs a console statement that the member from has given to the whole fleet, as a part of an order.
type RunStatement func(ctx context.Context, from, text, order string) error

// Orders keeps the orders that are in force in one process. It is safe for any goroutine.
type Orders struct {
	ops       Process
	log       zerolog.Logger
	statement RunStatement

	// mu guards what follows. Messages to loops that must arrive in the order of these changes are sent while it is held;
	// nothing that can block is done then.
	mu        sync.Mutex
	paused    map[string]*pause // by database, "" = all
	suspended bool              // by SUSPEND
	over      []string          // orders to the whole fleet that are withdrawn, the last ones
	held      []string          // orders that made writes wait here, the last ones
}

// New returns the Orders of a process in which nothing is paused.
func New(ops Process, log zerolog.Logger, statement RunStatement) *Orders {
	return &Orders{ops: ops, log: log, statement: statement, paused: map[string]*pause{}}
}

// ErrUnknownOperation is the answer to an operation of a later release. Its text is the same in all releases.
var ErrUnknownOperation = pgerr.ConsoleError("this version of Fencepost does not know that operation")

// Perform does here what the member from asks of all members. It blocks until that is done or ctx ends.
func (o *Orders) Perform(ctx context.Context, from, verb string, args []string) (rows [][]string, err error) {
	switch {
	case verb == statementVerb && len(args) == 2:
		return nil, o.statement(ctx, from, args[0], args[1])
	case verb == undoVerb && len(args) == 1:
		return nil, o.undo(ctx, args[0])
	case verb == holdVerb && len(args) == 4:
		return o.pauseWrites(ctx, args)
	case verb == acceptVerb && len(args) == 2:
		return nil, o.acceptForFleet(ctx, args[0], args[1])
	case verb == releaseVerb && len(args) == 2:
		o.release(args[0], args[1])
		return nil, nil
	}
	return nil, ErrUnknownOperation
}

// maxOrders is how many withdrawn orders are remembered, so that one that comes late begins nothing, and how many that
// made writes wait here.
const maxOrders = 64

var errWithdrawn = pgerr.ConsoleError("the command was cancelled before it began")

// withdrawn reports whether an order was withdrawn; o.mu is held.
func (o *Orders) withdrawn(order string) bool { return order != "" && slices.Contains(o.over, order) }

// withdraw remembers that an order was; o.mu is held.
func (o *Orders) withdraw(order string) { o.over = remember(o.over, order) }

// remember adds an order to the last ones.
func remember(orders []string, order string) []string {
	if slices.Contains(orders, order) {
		return orders
	}
	return append(orders[max(len(orders)-maxOrders+1, 0):], order)
}
