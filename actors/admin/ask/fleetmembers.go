package ask

import (
	"context"
	"errors"
	"time"

	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

const (
	// MemberTimeout is how long members have to answer. It is longer than a member waits for its own loops and shards.
	MemberTimeout = LocalTimeout + 2*time.Second
	// ReplyTransitTime is the time allowed for a member's reply to travel back to the requester.
	ReplyTransitTime = time.Second
)

// DescribeFleet returns the fleet as this member knows it, or nil if there is no fleet. It waits for LocalTimeout at most.
func DescribeFleet(ctx context.Context, ops ProcessActors) (*cluster.Description, error) {
	fleet := ops.Fleet()
	if fleet == nil {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, LocalTimeout)
	defer cancel()
	reply := make(chan *cluster.Description, 1)
	ops.System().Root.Send(fleet, &cluster.Describe{Reply: reply})
	switch d, ok := AwaitReply(limited, reply); {
	case ok:
		return d, nil
	case errors.Is(ctx.Err(), context.Canceled): // The caller has cancelled, so the fleet's actor is not to blame.
		return nil, context.Cause(ctx)
	}
	return nil, errFleetTimeout
}

// RunOnAllMembers asks every live member of the fleet, this one included, to run the operation named by verb. The parameter limit is the
// time that they have to answer. If the error is nil, each member's Answer is either its reply or a note that it did not reply.
func RunOnAllMembers(ctx context.Context, ops ProcessActors, limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	reply := make(chan cluster.OperationResult, 1)
	ops.System().Root.Send(ops.Fleet(), &cluster.Operate{Verb: verb, Args: args, Timeout: limit, Reply: reply})
	ctx, cancel := context.WithTimeoutCause(ctx, limit+ReplyTransitTime, errFleetTimeout)
	defer cancel()
	result, ok := AwaitReply(ctx, reply)
	switch {
	case !ok:
		return nil, context.Cause(ctx)
	case len(result.Answers) == 0:
		return nil, pgerr.ConsoleError("no live member of the fleet can run the command")
	}
	return result.Answers, nil
}
