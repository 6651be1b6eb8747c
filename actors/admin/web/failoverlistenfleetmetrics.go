package web

import (
	"context"
	"maps"
	"slices"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/actors/channels"
	"fencepost/actors/frontend/shared"
	"fencepost/cluster"
	"fencepost/internal/metrics"
)

func failoverFamilies(f shared.Failovers) []metrics.Family {
	samples := func(counts map[string]uint64) (all []metrics.Sample) {
		for _, label := range slices.Sorted(maps.Keys(counts)) {
			all = append(all, singleSample(float64(counts[label]), label)...)
		}
		return all
	}
	return []metrics.Family{
		{Name: "failovers_survived_total", Type: metrics.Counter, Labels: []string{"kind"}, Samples: samples(f.Survived),
			Help: "Lost server connections that their clients did not notice, by the kind of request."},
		{Name: "failovers_failed_total", Type: metrics.Counter, Labels: []string{"reason"}, Samples: samples(f.Failed),
			Help: "Lost server connections that caused an error for the client, by reason."},
		{Name: "outcomes_unknown_total", Type: metrics.Counter, Samples: singleSample(float64(f.Unknown)),
			Help: "Requests that lost their server connection and may or may not have taken effect."},
		{Name: "commits_resolved_total", Type: metrics.Counter, Labels: []string{"outcome"}, Samples: samples(f.Outcomes),
			Help: "Commits that lost their server connection under resolve_commits: committed, not_committed or unknown."},
	}
}

func channelFamilies(rows []channels.Row) []metrics.Family {
	family := func(name string, typ metrics.Type, help string, value func(*channels.Row) float64) metrics.Family {
		f := metrics.Family{Name: name, Type: typ, Help: help, Labels: []string{"database", "user"}}
		for i := range rows {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{rows[i].Pool.Database, rows[i].Pool.ServerUser}, Value: value(&rows[i])})
		}
		return f
	}
	return []metrics.Family{
		family("channels", metrics.Gauge, "Channels that clients of the pool listen to, in transaction and statement mode.", func(r *channels.Row) float64 { return float64(r.Channels) }),
		family("channel_clients", metrics.Gauge, "Clients of the pool that listen to a channel.", func(r *channels.Row) float64 { return float64(r.Clients) }),
		family("channel_notifications_total", metrics.Counter, "Notifications received on the pool's channels since its first client began to listen.", func(r *channels.Row) float64 { return float64(r.Notifications) }),
		family("channel_deliveries_total", metrics.Counter, "Notifications delivered, counted once for each receiving client.", func(r *channels.Row) float64 { return float64(r.Delivered) }),
	}
}

// requestFleetMetrics asks the fleet's actor for its metrics, without waiting. It returns the channel for the reply, or nil if there is no
// fleet.
func requestFleetMetrics(ops admin.ProcessControl) chan []metrics.Family {
	fleet := ops.Fleet()
	if fleet == nil {
		return nil
	}
	reply := make(chan []metrics.Family, 1)
	ops.System().Root.Send(fleet, &cluster.Scrape{Reply: reply})
	return reply
}

// fleetFamilies waits for the reply to requestFleetMetrics and returns the fleet's metrics. It returns nil if there is no fleet. If the
// reply does not arrive in time, fleet_answered is 0.
func fleetFamilies(ctx context.Context, reply chan []metrics.Family) []metrics.Family {
	if reply == nil {
		return nil
	}
	families, ok := ask.AwaitReply(ctx, reply)
	return append(families, metrics.Family{Name: "fleet_answered", Type: metrics.Gauge, Samples: singleSample(boolToFloat(ok)),
		Help: "1 if the fleet metrics were collected in time; 0 if they are missing from this scrape."})
}
