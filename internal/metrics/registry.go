package metrics

import (
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// NewRegistry returns a registry of its own, never Prometheus' default one,
// that holds the metrics of the Go runtime and of the process (go_…, process_…).
// Register a Collector with it.
func NewRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return r
}

// Handler serves what g gathers, for /metrics, as OpenMetrics if the request accepts that. Where one part fails the rest is
// served. More than three requests at a time and one that takes longer than
// 10 s are answered with 503.
func Handler(g prometheus.Gatherer) http.Handler {
	// In OpenMetrics this gauge has the name of a counter, and strict parsers refuse the scrape. go_memstats_heap_alloc_bytes has its value.
	valid := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		all, err := g.Gather()
		return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool { return f.GetName() == "go_memstats_alloc_bytes" }), err
	})
	return promhttp.HandlerFor(valid, promhttp.HandlerOpts{
		ErrorHandling:       promhttp.ContinueOnError,
		EnableOpenMetrics:   true,
		MaxRequestsInFlight: 3,
		Timeout:             10 * time.Second,
	})
}
