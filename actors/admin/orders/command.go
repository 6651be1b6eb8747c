package orders

import (
	"context"
	"errors"

	"fencepost/actors/admin/ask"
	"fencepost/internal/pgerr"
)

// ConsoleSession is the console session that has given a command.
type ConsoleSession interface {
	// Notice adds a NOTICE to the answer. The detail may be empty.
	Notice(text, detail string)
	// Flush sends the part of the answer that has been written so far.
	Flush()
	// HasDisconnected reports whether the session has ended.
	HasDisconnected() bool
}

// Command is one execution of a console command. Its methods block until they are done or its context ends.
type Command struct {
	orders       *Orders
	ops          Process
	ctx          context.Context
	caller       ConsoleSession // nil for a member's request that is not a console statement
	fleetOrderID string
}

// NewCommand returns a Command. The parameter order is the ID of the fleet-wide command that this execution is part of. It is "" for a
// command that a console session gave to this process.
func (o *Orders) NewCommand(ctx context.Context, caller ConsoleSession, order string) *Command {
	return &Command{orders: o, ops: o.ops, ctx: ctx, caller: caller, fleetOrderID: order}
}

var errClientGone = pgerr.ConsoleError("the client that gave the command has disconnected")

func (x *Command) notice(text string) { x.caller.Notice(text, "") }

// withAskTimeout returns the context in which to wait for the answers of this process's actors.
func (x *Command) withAskTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(x.ctx, ask.LocalTimeout)
}

// shardNoReplyError returns the error for a missing answer from a shard. Either the shard's actor did not answer in time, or the command
// was cancelled.
func (x *Command) shardNoReplyError(ref ask.ShardRef) error {
	if err := x.ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return context.Cause(x.ctx)
	}
	return &ask.ShardTimeoutError{Name: ref.Name}
}
