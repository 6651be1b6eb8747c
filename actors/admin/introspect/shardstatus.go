package introspect

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/shard/story"
	"fencepost/internal/config"
)

// ElectedHosts returns, by shard, the host that gets the writes, or "" if there is none. It asks a shard's actor only if neither the
// settings nor the lanes' rows give the answer. A shard that is missing from the result did not answer in time.
func ElectedHosts(ctx context.Context, ops Process, rows []lane.Row) map[string]string {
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
	var unknown []ask.ShardRef
	for _, r := range ops.Shards() {
		if _, ok := elected[r.Name]; !ok {
			unknown = append(unknown, r)
		}
	}
	for _, d := range ask.RequestShardRows(ops, unknown...).AwaitReplies(ctx) {
		if d.Row != nil {
			elected[d.Name] = d.Row.View.Elected
		}
	}
	return elected
}

// ShardQueue summarizes the clients that wait in the pools of a shard.
type ShardQueue struct {
	Waiting int
	Oldest  time.Duration
}

// ShardStatus is the state of one shard in a Snapshot.
type ShardStatus struct {
	ask.ShardReply
	// Stories are the shard's most recent failovers, the oldest first. They replace Row.Stories, which the shard goes on modifying.
	Stories []story.Story
	Queue   ShardQueue
	// These are the shard's settings unhealthy_after, evidence_ttl and on_promotion = "hold".
	UnhealthyAfter, EvidenceTTL time.Duration
	HoldsPromotions             bool
}

// newShardStatus builds a ShardStatus from a shard's reply. settings may be nil if the caller does not need them, or if a reload has just
// removed the shard.
func newShardStatus(d ask.ShardReply, settings *config.Shard, queue ShardQueue) ShardStatus {
	s := ShardStatus{ShardReply: d, Queue: queue}
	if d.Row != nil {
		s.Stories = d.Row.Stories.Stories()
		s.Row.Stories = nil
	}
	if settings != nil {
		s.UnhealthyAfter = settings.UnhealthyAfter
		s.EvidenceTTL = settings.EvidenceTTL
		s.HoldsPromotions = settings.OnPromotion == config.PromotionHold
	}
	return s
}

// QueuesByShard sums up the waiting clients of the lanes by shard name. It returns nil if err is not nil, which means that an event loop
// did not answer.
func QueuesByShard(rows []lane.Row, err error) map[string]ShardQueue {
	if err != nil {
		return nil
	}
	all := map[string]ShardQueue{}
	for i := range rows {
		if r := &rows[i]; r.Spec != nil && r.Spec.Shard != nil {
			q := all[r.Spec.Shard.Name]
			all[r.Spec.Shard.Name] = ShardQueue{q.Waiting + r.Waiting, max(q.Oldest, r.OldestWait)}
		}
	}
	return all
}
