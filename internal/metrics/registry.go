package metrics

import (
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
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

// maxConcurrentScrapes is how many requests are served at a time.
const maxConcurrentScrapes = 3

// Handler serves the metrics that g gathers, for /metrics. It uses the OpenMetrics format if the request accepts it. If some metrics cannot
// be gathered, the others are still served. A request gets status 503 if three others are already being served, or if it takes longer than
// 10 s. withheld, if not nil, reports whether a metric family must be hidden from a request.
func Handler(g prometheus.Gatherer, withheld func(r *http.Request, family string) bool) http.Handler {
	scrapes := make(chan struct{}, maxConcurrentScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case scrapes <- struct{}{}:
			defer func() { <-scrapes }()
		default:
			http.Error(w, "Too many scrapes at a time: try again later.", http.StatusServiceUnavailable)
			return
		}
		open := expfmt.NegotiateAccept(r.Header, expfmt.DefaultOpenMetricsAcceptedFormats()...).FormatType() == expfmt.TypeOpenMetrics
		allowed := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
			all, err := g.Gather()
			return slices.DeleteFunc(all, func(f *dto.MetricFamily) bool {
				return open && slices.Contains(OmittedFromOpenMetrics, f.GetName()) || withheld != nil && withheld(r, f.GetName())
			}), err
		})
		promhttp.HandlerFor(allowed, promhttp.HandlerOpts{
			ErrorHandling:     promhttp.ContinueOnError,
			EnableOpenMetrics: true,
			Timeout:           10 * time.Second,
		}).ServeHTTP(w, r)
	})
}

// OmittedFromOpenMetrics lists the gauges whose names would clash with a counter's in OpenMetrics, which drops the suffix _total from a
// counter's name. Strict parsers would refuse a scrape that had both.
var OmittedFromOpenMetrics = []string{"go_memstats_alloc_bytes"}
