package admin

import (
	"context"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/config"
	"fencepost/internal/role"
)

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
