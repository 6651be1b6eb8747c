// Package orders carries out the commands that change what a process or its whole fleet does: PAUSE, SWITCHOVER, FORGET and the like.
//
// The console parses a statement and calls a method of Command. If the command is for the fleet, that method sends an operation to every
// member, whose console passes it to Orders.Perform. The tests in package admin run both sides through the console.
package orders

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard/known"
	"fencepost/cluster"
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
	// OperateOnPort has those processes perform an operation, and returns the answers of those that are still there. It blocks for
	// limit at most.
	OperateOnPort(ctx context.Context, limit time.Duration, verb string, args []string) []cluster.Answer
	// StandingOrders are shared with the fleet and with those processes.
	StandingOrders() *cluster.Orders
}

// RunStatement runs a console statement that the member from has given to the whole fleet, as a part of an order.
type RunStatement func(ctx context.Context, from, text, order string) error

// Orders keeps the orders that are in force in one process. It is safe for any goroutine.
type Orders struct {
	ops       Process
	log       zerolog.Logger
	statement RunStatement
	standing  *cluster.Orders

	// mu guards what follows. Messages to loops that must arrive in the order of these changes are sent while it is held;
	// nothing that can block is done then.
	mu           sync.Mutex
	paused       map[string]*pause // by database, "" = all
	suspended    bool              // by SUSPEND
	held         []string          // the last switchovers that shards were told of, as heldKey writes them
	awaitsOrders bool              // the pools are paused until the fleet has been heard
}

// New returns the Orders of a process whose lanes and shards are there. What its standing orders pause is paused at once.
func New(ops Process, log zerolog.Logger, statement RunStatement) *Orders {
	o := &Orders{ops: ops, log: log, statement: statement, paused: map[string]*pause{}, standing: ops.StandingOrders()}
	o.standing.EnforceBy(o.obey)
	return o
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
	case verb == forceVerb:
		return nil, nil
	case verb == holdVerb && len(args) == 4, verb == holdVerb && len(args) == 5 && args[4] == forceVerb:
		return o.pauseWrites(ctx, args)
	case verb == acceptVerb && len(args) == 2:
		return nil, o.acceptForFleet(ctx, args[0], args[1])
	case verb == releaseVerb && len(args) == 2:
		o.release(args[0], args[1])
		return nil, nil
	}
	return nil, ErrUnknownOperation
}

// maxOrders bounds Orders.held.
const maxOrders = 64

var errWithdrawn = pgerr.ConsoleError("the command was cancelled before it began")

// remember adds an order to the last ones.
func remember(orders []string, order string) []string {
	if slices.Contains(orders, order) {
		return orders
	}
	return append(orders[max(len(orders)-maxOrders+1, 0):], order)
}
