package admin

import (
	"context"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/config"
	"fencepost/internal/role"
)

// ShardRef is a shard's name and its actor.
type ShardRef struct {
	Name string
	PID  *actor.PID
}

// shardRef finds a shard by its name.
func (c *Console) shardRef(name string) (ShardRef, bool) {
	for _, r := range c.ops.Shards() {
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

// AskShards asks shards for their rows, without waiting: what lanes are asked meanwhile shares the time limit.
func AskShards(ops Operations, refs ...ShardRef) ShardQuestion {
	q := ShardQuestion{refs: refs}
	pids := make([]*actor.PID, len(q.refs))
	for i, r := range q.refs {
		pids[i] = r.PID
	}
	q.replies = sendToAll(ops.System(), pids, func(r chan<- shard.Row) any { return &shard.DescribeShard{Reply: r} })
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

// silentShard is the error of a shard whose actor did not answer in time.
type silentShard struct{ name string }

func (s *silentShard) Error() string {
	return "no answer in time from the part of Fencepost that tracks shard " + s.name
}

// electedHosts finds the host that each shard sends its writes to, "" if there is none. What the settings and the lanes
// tell saves the question; a shard that is not in the result did not answer in time.
func electedHosts(ctx context.Context, ops Operations, rows []lane.Row) map[string]string {
	elected := map[string]string{}
	for name, s := range ops.Config().Shards {
		if len(s.Hosts) == 1 && s.Hosts[0].Role == config.RoleAny {
			elected[name] = s.Hosts[0].Addr
		}
	}
	for i := range rows {
		if spec := rows[i].Spec; spec != nil && spec.Shard != nil {
			elected[spec.Shard.Name] = spec.Shard.View().Elected
		}
	}
	var unknown []ShardRef
	for _, r := range ops.Shards() {
		if _, ok := elected[r.Name]; !ok {
			unknown = append(unknown, r)
		}
	}
	for _, d := range AskShards(ops, unknown...).Answers(ctx) {
		if d.Row != nil {
			elected[d.Name] = d.Row.View.Elected
		}
	}
	return elected
}

// ReplicasOnly reports whether the settings rule out a primary.
func ReplicasOnly(r *shard.Row) bool {
	return len(r.Hosts) > 0 && !slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return h.Role != election.Replica })
}

// Writers are the last answers of the servers that take writes. A server with two addresses counts once.
func Writers(r *shard.Row) (all []role.Observation) {
	for i := range r.Hosts {
		h := &r.Hosts[i]
		if h.Last.Verdict == role.Writable && !h.Foreign && !h.Late && !h.Failure.At.After(h.Last.Asked) && !slices.ContainsFunc(all, h.Last.SameServer) {
			all = append(all, h.Last)
		}
	}
	return all
}
