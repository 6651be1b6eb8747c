package orders

import (
	"context"
	"errors"

	"fencepost/actors/admin/ask"
	"fencepost/internal/pgerr"
)

// Caller is the console session that has given a command.
type Caller interface {
	// Notice adds a NOTICE to the answer. The detail may be empty.
	Notice(text, detail string)
	// Flush sends what there is of the answer.
	Flush()
	// Gone reports whether the session has ended.
	Gone() bool
}

// Command is one command on its way to its result. Its methods block until they are done or its context ends.
type Command struct {
	o      *Orders
	ops    Process
	ctx    context.Context
	caller Caller // nil for an operation that is no statement
	order  string
}

// Command begins a command. order names the command to the whole fleet of which it is a part, and is "" for a session's own.
func (o *Orders) Command(ctx context.Context, caller Caller, order string) *Command {
	return &Command{o: o, ops: o.ops, ctx: ctx, caller: caller, order: order}
}

var errClientGone = pgerr.ConsoleError("the client that gave the command has disconnected")

func (x *Command) notice(text string) { x.caller.Notice(text, "") }

// limited is the context for what loops have to answer.
func (x *Command) limited() (context.Context, context.CancelFunc) {
	return context.WithTimeout(x.ctx, ask.Limit)
}

// silence is why a shard's answer is not there: its actor is silent, or the session that asked has ended.
func (x *Command) silence(ref ask.ShardRef) error {
	if err := x.ctx.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return context.Cause(x.ctx)
	}
	return &ask.SilentShard{Name: ref.Name}
}
