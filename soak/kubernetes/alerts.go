package kubernetes

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"fencepost/soak/rig/prometheus"
	"fencepost/soak/rig/try"
)

// This file runs the shipped alert rules in a real Prometheus, which scrapes every pod that has an address.

// quietWithin is how long an alert may outlast its step. Prometheus takes ten seconds to forget a pod that is gone.
const quietWithin = 20 * time.Second

func (l *lab) startPrometheus(ctx context.Context) {
	l.prometheus = try.Get(prometheus.Start(ctx, prometheus.Config{
		Argv:  l.plan.Prometheus,
		Dir:   l.dir,
		Log:   filepath.Join(l.dir, "prometheus.log"),
		Addr:  l.prometheusAddr,
		Rules: l.plan.Tested.alertRules(),
	}))
	l.atClose(l.prometheus.Kill)
}

func (l *lab) listTargets() {
	var addrs []string
	for _, p := range l.pods.members() {
		if p.Status.PodIP != "" {
			addrs = append(addrs, p.web().HTTP)
		}
	}
	try.To(l.prometheus.SetTargets(addrs))
}

// recordAlerts records all that were pending or firing since a time, and those that do not end.
func (l *lab) recordAlerts(ctx context.Context, since time.Time) {
	for _, p := range l.pods.members() {
		scraped := fmt.Sprintf("fencepost_build_info{instance=%q}", p.web().HTTP)
		await(ctx, patience, "Prometheus scrapes "+p.name(), func() bool { return len(l.series(ctx, scraped)) > 0 })
	}

	var remaining []map[string]string
	becomesTrue(ctx, quietWithin, func() bool {
		// A pod that is gone is down until Prometheus forgets it, and each of the present ones has just answered.
		remaining = l.series(ctx, `ALERTS{alertname!="FencepostDown"}`)
		return len(remaining) == 0
	})
	for _, labels := range remaining {
		l.record.addAlert(alert{name: labels["alertname"], state: outlasting})
	}

	window := time.Since(since).Milliseconds()
	for _, labels := range l.series(ctx, fmt.Sprintf("count_over_time(ALERTS[%dms])", window)) {
		l.record.addAlert(alert{name: labels["alertname"], state: alertState(labels["alertstate"])})
	}
}

func (l *lab) series(ctx context.Context, query string) []map[string]string {
	return try.Get(l.prometheus.Series(ctx, query))
}
