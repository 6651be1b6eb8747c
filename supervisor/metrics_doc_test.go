package supervisor

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"fencepost/actors/admin/web"
	"fencepost/internal/metrics"
)

var update = flag.Bool("update", false, "write docs/metrics.md")

const metricsHead = `# Metrics

This page is generated from the code: ` + "`go test ./supervisor -run MetricsPage -update`" + `. [monitoring.md](monitoring.md) has the dashboard
and the alerts. The label host is an address; user is the user at the server. Go's usual go_ and process_ metrics are there as well.

| metric | type | labels | meaning |
|---|---|---|---|
`

// docs/metrics.md has each metric of the code. /metrics, the alerts and the dashboard name no other.
func TestMetricsPage(t *testing.T) {
	s, _ := member(t, "a", 1, fmt.Sprintf("127.0.0.1:%d", free(t)), "127.0.0.1:1")
	collector := metrics.NewCollector(web.Source(s, nil), 0, nil)
	var rows []string
	stems := map[string]bool{}
	for _, f := range append(web.Source(s, nil)(t.Context()), collector.Own(1, 0)...) {
		kind := map[metrics.Type]string{metrics.Counter: "counter", metrics.Gauge: "gauge", metrics.Distribution: "histogram"}[f.Type]
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", metrics.Prefix+f.Name, kind, strings.Join(f.Labels, ", "), f.Help))
		stem := metrics.Prefix + strings.TrimSuffix(f.Name, "_total")
		if stems[stem] && !slices.Contains(metrics.NotInOpenMetrics, stem) {
			t.Errorf("OpenMetrics would have two families %s", stem)
		}
		stems[stem] = true
	}
	slices.Sort(rows)
	page := metricsHead + strings.Join(rows, "")
	if *update {
		_ = os.WriteFile("../docs/metrics.md", []byte(page), 0o644) // read below
	}
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if read("../docs/metrics.md") != page {
		t.Error("docs/metrics.md is out of date: go test ./supervisor -run MetricsPage -update")
	}
	registry, scrape := metrics.NewRegistry(), httptest.NewRecorder()
	registry.MustRegister(collector)
	metrics.Handler(registry, nil).ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, name := range regexp.MustCompile(`fencepost_\w+`).FindAllString(scrape.Body.String()+read("../packaging/monitoring/alerts.yml")+read("../packaging/monitoring/dashboard.json"), -1) {
		if !strings.Contains(page, "`"+strings.TrimSuffix(name, "_bucket")+"`") {
			t.Errorf("%s is not on the page", name)
		}
	}
}
