package ask

import (
	"context"
	"errors"
	"time"

	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

const (
	// MemberLimit is how long members have to answer. It is longer than a member waits for its own loops and shards.
	MemberLimit = Limit + 2*time.Second
	// ReturnLimit is the time for an answer's way back.
	ReturnLimit = time.Second
)

// Fleet returns the fleet as this member knows it, or nil if there is no fleet. It waits for Limit at most.
func Fleet(ctx context.Context, ops Process) (*cluster.Description, error) {
	fleet := ops.Fleet()
	if fleet == nil {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	reply := make(chan *cluster.Description, 1)
	ops.System().Root.Send(fleet, &cluster.Describe{Reply: reply})
	switch d, ok := Await(limited, reply); {
	case ok:
		return d, nil
	case errors.Is(ctx.Err(), context.Canceled): // the session has ended: that the fleet is silent means nothing
		return nil, context.Cause(ctx)
	}
	return nil, errSilentFleet
}

// Members has every member of the fleet do something. Without an error, each has answered or is said not to have.
func Members(ctx context.Context, ops Process, limit time.Duration, verb string, args ...string) ([]cluster.Answer, error) {
	reply := make(chan cluster.OperationResult, 1)
	ops.System().Root.Send(ops.Fleet(), &cluster.Operate{Verb: verb, Args: args, Timeout: limit, Reply: reply})
	ctx, cancel := context.WithTimeoutCause(ctx, limit+ReturnLimit, errSilentFleet)
	defer cancel()
	result, ok := Await(ctx, reply)
	switch {
	case !ok:
		return nil, context.Cause(ctx)
	case len(result.Answers) == 0:
		return nil, pgerr.ConsoleError("no live member of the fleet can run the command")
	}
	return result.Answers, nil
}
