package ask

import (
	"context"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard"
)

// ShardRef is a shard's name and its actor.
type ShardRef struct {
	Name string
	PID  *actor.PID
	// Availability is as it was when the shards were listed.
	Availability shard.Reachability
	View         *shard.View // also as it was when the shards were listed
	IsStatic     bool        // the shard tracks no primary
	FormerNames  []string    // names of the shards that it has replaced in reloads, except names that are in use again
}

// FindShard finds a shard by its name.
func FindShard(ops ProcessActors, name string) (ShardRef, bool) {
	for _, r := range ops.Shards() {
		if r.Name == name {
			return r, true
		}
	}
	return ShardRef{}, false
}

// ShardReply is a shard's description; Row is nil if its actor did not answer in time.
type ShardReply struct {
	Name string
	Row  *shard.Row
}

// PendingShardRows holds the reply channels of the requests that RequestShardRows has sent.
type PendingShardRows struct {
	refs    []ShardRef
	replies []chan shard.Row
}

// RequestShardRows asks shards for their rows, and does not wait. The caller can query the lanes meanwhile, so that both requests share one
// time limit.
func RequestShardRows(ops ProcessActors, refs ...ShardRef) PendingShardRows {
	q := PendingShardRows{refs: refs}
	pids := make([]*actor.PID, len(q.refs))
	for i, r := range q.refs {
		pids[i] = r.PID
	}
	q.replies = SendToEach(ops.System(), pids, func(r chan<- shard.Row) any { return &shard.DescribeShard{Reply: r} })
	return q
}

// AwaitReplies waits for the shards' rows until ctx ends. It returns an entry for every shard, with a nil Row if the shard's actor has not
// answered, because the other rows are still worth showing.
func (q PendingShardRows) AwaitReplies(ctx context.Context) []ShardReply {
	all := make([]ShardReply, len(q.refs))
	for i, reply := range q.replies {
		all[i].Name = q.refs[i].Name
		if row, ok := AwaitReply(ctx, reply); ok {
			all[i].Row = &row
		}
	}
	return all
}

// FetchShardRow returns one shard's row, or false if ctx ends first.
func FetchShardRow(ctx context.Context, ops ProcessActors, ref ShardRef) (shard.Row, bool) {
	return AwaitReply(ctx, RequestShardRows(ops, ref).replies[0])
}
