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

// CheckpointTimeout limits a checkpoint, so that a switchover can still move away from a primary whose disk hangs.
const CheckpointTimeout = 5 * time.Minute

// Checkpoint runs CHECKPOINT on the shard's primary. The primary then writes its dirty pages while clients still work, which shortens its
// shutdown.
func (x *Command) Checkpoint(ref ask.ShardRef) error {
	if ref.IsStatic {
		return pgerr.ConsoleError("shard " + ref.Name + " does not track a primary").
			WithDetail("Its hosts have the role any, so Fencepost has no monitor's login for them.").
			WithHint("Run CHECKPOINT on the server itself.")
	}
	asking, stopAsking := x.withAskTimeout()
	defer stopAsking()
	reply := make(chan monitor.Config, 1)
	x.ops.System().Root.Send(ref.PID, &shard.DescribeLogin{Reply: reply})
	login, ok := ask.AwaitReply(asking, reply)
	if !ok {
		return x.shardNoReplyError(ref)
	}
	if login.Host == "" {
		return pgerr.ConsoleError("shard " + ref.Name + " has no primary")
	}

	ctx, cancel := context.WithTimeout(x.ctx, CheckpointTimeout)
	defer cancel()
	err := monitor.Checkpoint(ctx, login)
	refusal, isRefused := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return nil
	case x.ctx.Err() != nil:
		return context.Cause(x.ctx)
	case ctx.Err() != nil:
		return pgerr.ConsoleError(fmt.Sprintf("the checkpoint on %s has not finished within %v", login.Host, CheckpointTimeout))
	case isRefused && refusal.Code == pgerr.InsufficientPrivilege:
		return pgerr.ConsoleError(fmt.Sprintf("the monitor's role %q may not run CHECKPOINT", login.User)).
			WithHint("Grant it pg_checkpoint (PostgreSQL 15 or newer), or run CHECKPOINT on the primary yourself before a switchover.")
	}
	return pgerr.ConsoleError(fmt.Sprintf("CHECKPOINT on %s failed: %v", login.Host, err))
}
