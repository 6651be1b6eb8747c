// Package orders carries out the commands that change what a process or its whole fleet does: PAUSE, SWITCHOVER, FORGET and the like.
//
// The console parses a statement and calls a method of Command. If the command is for the fleet, that method sends an operation to every
// member, whose console passes it to Orders.HandleMemberRequest. The tests in package admin run both sides through the console.
package orders

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// Process is the part of the running process that this package uses. It is safe for concurrent use.
type Process interface {
	ask.ProcessActors
	// ContactPeerProcesses returns the other processes on this process's port. If notice is not nil, it is passed to each of them, for the
	// shard with the given name. The call blocks until they have answered, ctx ends or two seconds are over.
	ContactPeerProcesses(ctx context.Context, name string, notice *shardstate.WebhookNotice) []PeerProcess
	// ExchangeShardRecords exchanges the shards' records with the other processes on the port, and returns those processes. It blocks for
	// two seconds at most.
	ExchangeShardRecords(ctx context.Context) []PeerProcess
	// RunOnPeerProcesses has the other processes on the port perform an operation, and returns the answers of those that are still running.
	// It blocks for limit at most.
	RunOnPeerProcesses(ctx context.Context, limit time.Duration, verb string, args []string) []cluster.Answer
	// FleetOrders returns the orders that this process shares with the fleet and with the other processes on its port.
	FleetOrders() *cluster.SharedOrders
}

// RunStatement runs a console statement that a member has sent to the whole fleet. The parameter from is that member's name, and the
// parameter order is the ID of the fleet-wide command.
type RunStatement func(ctx context.Context, from, text, order string) (notices []string, err error)

// Orders keeps track of the console commands that are in force in one process, such as PAUSE and SUSPEND. It is safe for any goroutine.
type Orders struct {
	ops          Process
	log          zerolog.Logger
	runStatement RunStatement
	fleetOrders  *cluster.SharedOrders

	// mu guards the fields below. Messages that must reach the event loops in the same order as the changes to these fields are sent while
	// mu is held. Nothing that can block is done while mu is held.
	mu                       sync.Mutex
	paused                   map[string]*pauseState // by database, "" = all
	suspended                bool                   // by SUSPEND
	appliedSwitchovers       []string               // the last switchovers sent to shards, as switchoverKey values
	isPausedUntilFleetSynced bool                   // the pools are paused until the fleet's orders are known
}

// New returns the Orders of a process. The process's lanes and shards must already exist, because any pause in the fleet orders is applied
// at once.
func New(ops Process, log zerolog.Logger, statement RunStatement) *Orders {
	o := &Orders{ops: ops, log: log, runStatement: statement, paused: map[string]*pauseState{}, fleetOrders: ops.FleetOrders()}
	o.fleetOrders.SetEnforcer(o.enforceFleetOrders)
	return o
}

// ErrUnknownOperation is the answer to an operation that only a later release knows.
var ErrUnknownOperation = pgerr.ConsoleError("this version of Fencepost does not know that operation")

// HandleMemberRequest performs, in this process, an operation that a member has sent to all members. The parameter from is that member's
// name. The call blocks until the operation is done or ctx ends.
func (o *Orders) HandleMemberRequest(ctx context.Context, from, verb string, args []string) (rows [][]string, err error) {
	switch {
	case verb == statementVerb && len(args) == 2:
		notices, err := o.runStatement(ctx, from, args[0], args[1])
		return slices.Collect(slices.Chunk(notices, 1)), err
	case verb == undoPauseVerb && len(args) == 1:
		return nil, o.withdrawFleetPause(ctx, args[0])
	case verb == forceVerb:
		return nil, nil
	case verb == pauseWritesVerb && len(args) == 4, verb == pauseWritesVerb && len(args) == 5 && args[4] == forceVerb:
		return o.pauseWrites(ctx, args)
	case verb == acceptVerb && len(args) == 2:
		return nil, o.handleAcceptRequest(ctx, args[0], args[1])
	case verb == resumeWritesVerb && len(args) == 2:
		o.release(args[0], args[1])
		return nil, nil
	}
	return nil, ErrUnknownOperation
}

// maxAppliedSwitchovers bounds Orders.appliedSwitchovers.
const maxAppliedSwitchovers = 64

var errOrderWithdrawn = pgerr.ConsoleError("the command was cancelled before it began")

// appendBounded appends order unless it is already in orders, and keeps only the last maxAppliedSwitchovers entries.
func appendBounded(orders []string, order string) []string {
	if slices.Contains(orders, order) {
		return orders
	}
	return append(orders[max(len(orders)-maxAppliedSwitchovers+1, 0):], order)
}
