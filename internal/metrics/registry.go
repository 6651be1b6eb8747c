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

// maxScrapes is how many requests are served at a time.
const maxScrapes = 3

// Handler serves what g gathers, for /metrics, as OpenMetrics if the request accepts that. Where one part fails the rest is
// served. More than three requests at a time and one that takes longer than 10 s are answered with 503. withheld, if not nil, says
// which families a request must not see.
func Handler(g prometheus.Gatherer, withheld func(r *http.Request, family string) bool) http.Handler {
	scrapes := make(chan struct{}, maxScrapes)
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
				return open && slices.Contains(NotInOpenMetrics, f.GetName()) || withheld != nil && withheld(r, f.GetName())
			}), err
		})
		promhttp.HandlerFor(allowed, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, EnableOpenMetrics: true, Timeout: 10 * time.Second}).ServeHTTP(w, r)
	})
}

// NotInOpenMetrics are gauges that have a counter's name in OpenMetrics, which drops the _total. Strict parsers would refuse the scrape.
var NotInOpenMetrics = []string{"go_memstats_alloc_bytes", Prefix + "pool_cancels"}
