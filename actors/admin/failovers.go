package admin

import (
	"maps"
	"slices"

	"fencepost/actors/frontend"
	"fencepost/internal/metrics"
)

// showFailovers is SHOW FAILOVERS.
func showFailovers(x *execution) *table {
	t := &table{columns: "sqsssssss", names: []string{"time", "client", "user", "database", "kind", "result", "code", "reason", "detail"}}
	for _, f := range x.ops.Failovers().Last {
		result := "failed"
		if f.Code == "" {
			result = "survived"
		}
		t.row(timestamp(f.At), f.Client, f.User, f.Database, f.Kind, result, orNull(f.Code), orNull(f.Reason), orNull(f.Detail))
	}
	return t
}

func failoverFamilies(f frontend.Failovers) []metrics.Family {
	samples := func(counts map[string]uint64) (all []metrics.Sample) {
		for _, label := range slices.Sorted(maps.Keys(counts)) {
			all = append(all, single(float64(counts[label]), label)...)
		}
		return all
	}
	return []metrics.Family{
		{Name: "failovers_survived_total", Type: metrics.Counter, Labels: []string{"kind"}, Samples: samples(f.Survived),
			Help: "Lost server connections that their clients did not notice, by the kind of request."},
		{Name: "failovers_failed_total", Type: metrics.Counter, Labels: []string{"reason"}, Samples: samples(f.Failed),
			Help: "Lost server connections that their clients were told of, by reason."},
		{Name: "outcomes_unknown_total", Type: metrics.Counter, Samples: single(float64(f.Unknown)),
			Help: "Requests that lost their server connection and may or may not have taken effect."},
	}
}
