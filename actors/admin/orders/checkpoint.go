package orders

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/admin/ask"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// CheckpointLimit lets a switchover get away from a primary whose disk hangs.
const CheckpointLimit = 5 * time.Minute

// Checkpoint is CHECKPOINT: the primary writes its dirty pages while clients still work, so that its shutdown is short.
func (x *Command) Checkpoint(ref ask.ShardRef) error {
	if ref.IsStatic {
		return pgerr.ConsoleError("shard " + ref.Name + " does not track a primary").
			WithDetail("Its hosts have the role any, so Fencepost has no monitor's login for them.").
			WithHint("Run CHECKPOINT on the server itself.")
	}
	asking, stopAsking := x.limited()
	defer stopAsking()
	reply := make(chan monitor.Config, 1)
	x.ops.System().Root.Send(ref.PID, &shard.DescribeLogin{Reply: reply})
	login, ok := ask.Await(asking, reply)
	if !ok {
		return x.silence(ref)
	}
	if login.Host == "" {
		return pgerr.ConsoleError("shard " + ref.Name + " has no primary")
	}

	ctx, cancel := context.WithTimeout(x.ctx, CheckpointLimit)
	defer cancel()
	err := monitor.Checkpoint(ctx, login)
	refusal, isRefused := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return nil
	case x.ctx.Err() != nil:
		return context.Cause(x.ctx)
	case ctx.Err() != nil:
		return pgerr.ConsoleError(fmt.Sprintf("the checkpoint on %s has not finished within %v", login.Host, CheckpointLimit))
	case isRefused && refusal.Code == pgerr.InsufficientPrivilege:
		return pgerr.ConsoleError(fmt.Sprintf("the monitor's role %q may not run CHECKPOINT", login.User)).
			WithHint("Grant it pg_checkpoint (PostgreSQL 15 or newer), or run CHECKPOINT on the primary yourself before a switchover.")
	}
	return pgerr.ConsoleError(fmt.Sprintf("CHECKPOINT on %s failed: %v", login.Host, err))
}
