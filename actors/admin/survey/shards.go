package survey

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/shard/story"
	"fencepost/internal/config"
)

// ElectedHosts finds the host that each shard sends its writes to, "" if there is none. What the settings and the lanes
// tell saves the question; a shard that is not in the result did not answer in time.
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
	for _, d := range ask.Shards(ops, unknown...).Answers(ctx) {
		if d.Row != nil {
			elected[d.Name] = d.Row.View.Elected
		}
	}
	return elected
}

// Queue is the clients that wait in the pools of a shard.
type Queue struct {
	Waiting int
	Oldest  time.Duration
}

// Shard is a shard in a Survey.
type Shard struct {
	ask.Described
	// Stories are its last failovers, the oldest first. They take the place of Row.Stories, which the shard goes on changing.
	Stories []story.Story
	Queue   Queue
	// These are the shard's settings unhealthy_after, evidence_ttl and on_promotion = "hold".
	UnhealthyAfter, EvidenceTTL time.Duration
	HoldsPromotions             bool
}

// newShard takes nil for settings that are not needed, or that a reload has just removed.
func newShard(d ask.Described, settings *config.Shard, queue Queue) Shard {
	s := Shard{Described: d, Queue: queue}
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

// Queues are those of all shards by name; nil if a loop did not answer.
func Queues(rows []lane.Row, err error) map[string]Queue {
	if err != nil {
		return nil
	}
	all := map[string]Queue{}
	for i := range rows {
		if r := &rows[i]; r.Spec != nil && r.Spec.Shard != nil {
			q := all[r.Spec.Shard.Name]
			all[r.Spec.Shard.Name] = Queue{q.Waiting + r.Waiting, max(q.Oldest, r.OldestWait)}
		}
	}
	return all
}
