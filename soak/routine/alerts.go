package routine

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// This file runs the shipped alert rules in a real Prometheus.

const prometheusSettings = `{global: {scrape_interval: 2s, evaluation_interval: 1s}, rule_files: [%q],
 scrape_configs: [{job_name: fencepost, file_sd_configs: [{files: [%q]}]}]}`

func (l *lab) targetsFile() string { return filepath.Join(l.dir, "targets", "members.json") }

func (l *lab) startPrometheus(ctx context.Context) {
	l.prometheus = l.reserveAddr()
	try.To(os.Mkdir(filepath.Dir(l.targetsFile()), 0o700))
	settings := filepath.Join(l.dir, "prometheus.yml")
	rules := try.Get(filepath.Abs("packaging/monitoring/alerts.yml"))
	try.To(os.WriteFile(settings, fmt.Appendf(nil, prometheusSettings, rules, l.targetsFile()), 0o600))
	argv := try.Get(debian.From(ctx, l.dir, debian.Prometheus, "bookworm"))
	argv = append(argv, "--config.file", settings, "--storage.tsdb.path", filepath.Join(l.dir, "series"), "--web.listen-address", l.prometheus)
	process := try.Get(program.Start(program.Command{Name: "prometheus", Argv: argv, Log: filepath.Join(l.dir, "prometheus.log"), Session: true}))
	l.atClose(process.Kill)
	await(ctx, "Prometheus is ready", func() bool { return strings.Contains(program.ReadLog(process.Log()), "Server is ready") })
}

// listTargets does what service discovery does after members have come or gone.
func (l *lab) listTargets() {
	var addrs []string
	for _, m := range l.members {
		addrs = append(addrs, m.HTTP)
	}
	next := l.targetsFile() + ".next"
	try.To(os.WriteFile(next, try.Get(json.Marshal([]map[string]any{{"targets": addrs}})), 0o600))
	try.To(os.Rename(next, l.targetsFile()))
}

// series returns the labels of each result of a query.
func (l *lab) series(ctx context.Context, query string) (labels []string) {
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	text := try.Get(httpGet(ctx, l.prometheus, "/api/v1/query?query="+url.QueryEscape(query)))
	try.To(json.Unmarshal([]byte(text), &answer))
	for _, r := range answer.Data.Result {
		labels = append(labels, fmt.Sprint(r.Metric))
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
