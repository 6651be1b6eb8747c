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
	// Reach is as of the moment when the shards were listed.
	Reach       shard.Reach
	View        *shard.View // likewise
	IsStatic    bool        // it tracks no primary
	FormerNames []string    // of the shards whose place it has taken in reloads, unless they are in use again
}

// FindShard finds a shard by its name.
func FindShard(ops Process, name string) (ShardRef, bool) {
	for _, r := range ops.Shards() {
		if r.Name == name {
			return r, true
		}
	}
	return ShardRef{}, false
}

// Described is a shard's description; Row is nil if its actor did not answer in time.
type Described struct {
	Name string
	Row  *shard.Row
}

// ShardQuestion is what was asked of the shards' actors and is not answered yet.
type ShardQuestion struct {
	refs    []ShardRef
	replies []chan shard.Row
}

// Shards asks shards for their rows, without waiting: what lanes are asked meanwhile shares the time limit.
func Shards(ops Process, refs ...ShardRef) ShardQuestion {
	q := ShardQuestion{refs: refs}
	pids := make([]*actor.PID, len(q.refs))
	for i, r := range q.refs {
		pids[i] = r.PID
	}
	q.replies = Send(ops.System(), pids, func(r chan<- shard.Row) any { return &shard.DescribeShard{Reply: r} })
	return q
}

// Answers waits until ctx ends and returns every shard, also those whose actor is silent: the others are worth showing.
func (q ShardQuestion) Answers(ctx context.Context) []Described {
	all := make([]Described, len(q.refs))
	for i, reply := range q.replies {
		all[i].Name = q.refs[i].Name
		if row, ok := Await(ctx, reply); ok {
			all[i].Row = &row
		}
	}
	return all
}

// Shard returns one shard's row, or false if ctx ends first.
func Shard(ctx context.Context, ops Process, ref ShardRef) (shard.Row, bool) {
	return Await(ctx, Shards(ops, ref).replies[0])
}
