package routine

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/prometheus"
	"fencepost/soak/rig/try"
)

// This file runs the shipped alert rules in a real Prometheus.

func (l *lab) startPrometheus(ctx context.Context) {
	l.prometheus = try.Get(prometheus.Start(ctx, prometheus.Config{
		Argv:  try.Get(prometheus.Fetch(ctx, l.dir)),
		Dir:   l.dir,
		Log:   filepath.Join(l.dir, "prometheus.log"),
		Addr:  l.reserveAddr(),
		Rules: "packaging/monitoring/alerts.yml",
	}))
	l.atClose(l.prometheus.Kill)
}

// listTargets does what service discovery does after members have come or gone.
func (l *lab) listTargets() {
	var addrs []string
	for _, m := range l.members {
		addrs = append(addrs, m.HTTP)
	}
	try.To(l.prometheus.SetTargets(addrs))
}

// series returns the labels of each result of a query.
func (l *lab) series(ctx context.Context, query string) (labels []string) {
	for _, result := range try.Get(l.prometheus.Series(ctx, query)) {
		labels = append(labels, fmt.Sprint(result))
	}
	return labels
}

// checkAlerts records the alerts that have fired since the last check. Most rules wait for longer than a step takes, so an alert that
// stays pending after the step counts too. FencepostDown does not, because Prometheus takes ten seconds to forget a member that has left.
func (l *lab) checkAlerts(ctx context.Context) {
	await(ctx, "Prometheus scrapes the members", func() bool { return len(l.series(ctx, "fencepost_build_info")) > 0 })
	var pending []string
	_ = poll.Within(ctx, greenWithin, 500*time.Millisecond, func() (bool, error) { // What is pending says why it gave up.
		pending = l.series(ctx, `ALERTS{alertstate="pending",alertname!="FencepostDown"}`)
		return len(pending) == 0, nil
	})
	for _, alert := range slices.Concat(pending, l.series(ctx, `count_over_time(ALERTS{alertstate="firing"}[1w])`)) {
		if !slices.Contains(l.alerted, alert) {
			l.alerted = append(l.alerted, alert)
			l.record.addAlert(alert)
		}
	}
}
