package web

import (
	"context"
	"net/http"
	"sync"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/web/page"
	"fencepost/internal/metrics"
	"fencepost/internal/querystats"
)

const (
	// These limit the number of rows on the home page and on /holders.
	homePageHolders, homePageQueries, maxListedHolders = 10, 10, 2000
	// listPageTimeout is how long /holders and /queries wait for replies from the event loops and the fleet's members.
	listPageTimeout = 8 * time.Second
	// maxShapesInMetrics is the number of query shapes that get metrics. maxQueryLabelLength limits a shape's SQL in a label, in
	// characters.
	maxShapesInMetrics, maxQueryLabelLength = 20, 200
	// queryInfoMetric is the name of the only metric that contains SQL text.
	queryInfoMetric = "query_info"
)

// addHoldersToPage adds the holders of server connections to a page: the roots of lock chains first, and then the oldest. The parameter
// most limits their number.
func (s *Server) addHoldersToPage(ctx context.Context, st *page.Status, most int) {
	all, gaps, err := introspect.ListConnectionHolders(ctx, s.ops, st.Scope)
	st.Problems = append(st.Problems, gaps...)
	if err != nil {
		st.Problems = append(st.Problems, "The holders are incomplete: "+err.Error())
	}
	st.Holders = all[:min(len(all), most)]
	st.AllHolders = len(all)
}

// addWaitersToPage adds the clients that have waited longest to the home page.
func (s *Server) addWaitersToPage(ctx context.Context, st *page.Status) {
	all, total, err := introspect.WaitingClients(ctx, s.ops)
	if err != nil {
		st.Problems = append(st.Problems, "The waiting clients are incomplete: "+err.Error())
	}
	st.Waiters = all[:min(len(all), homePageHolders)]
	st.AllWaiters = total
}

// addQueriesToPage adds query shapes to a page, the heaviest first. The parameter most limits their number.
func (s *Server) addQueriesToPage(ctx context.Context, st *page.Status, most int) {
	all, gaps, err := introspect.QueryStats(ctx, s.ops, st.Scope)
	st.Problems = append(st.Problems, gaps...)
	if err != nil {
		st.Problems = append(st.Problems, "The queries are incomplete: "+err.Error())
	}
	st.Queries = all[:min(len(all), most)]
	st.AllQueries = len(all)
	st.Tracks = s.ops.Config().Fencepost.TrackQueries
}

// listPageHandler serves /holders or /queries.
func (s *Server) listPageHandler(name, title string, most int, list func(context.Context, *page.Status, int)) http.HandlerFunc {
	busy := make(chan struct{}, 1) // Only one request for this page at a time queries the event loops and the fleet's members.
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), listPageTimeout)
		defer cancel()
		select {
		case busy <- struct{}{}:
		case <-ctx.Done():
			plain(w, http.StatusServiceUnavailable, "too many pages are open\n")
			return
		}
		// A panic must free the page too. Otherwise it is freed before the answer is written, so that a slow reader keeps nobody out.
		release := sync.OnceFunc(func() { <-busy })
		defer release()
		st := s.newEmptyStatus()
		st.Headline = title
		st.Scope = introspect.ReportScope{Fleet: st.InFleet && r.URL.Query().Has("fleet"), ByApplication: r.URL.Query().Get("by") == "application"}
		list(ctx, st, most)
		release()
		if !isLoggedIn(r) {
			st.Redact()
		}
		s.render(w, name, st)
	}
}

// queryShapeFamilies returns the metrics of the query shapes that have held server connections longest.
func queryShapeFamilies(all []querystats.ReportRow) []metrics.Family {
	var top []*querystats.ReportRow
	for i := range all {
		if all[i].ID != 0 && len(top) < maxShapesInMetrics {
			top = append(top, &all[i])
		}
	}
	counter := func(name, help string, value func(*querystats.ReportRow) float64) metrics.Family {
		f := metrics.Family{Name: "query_" + name + "_total", Type: metrics.Counter, Labels: []string{"database", "user", "query_id"}, Help: help}
		for _, r := range top {
			f.Samples = append(f.Samples, singleSample(value(r), r.Database, r.User, show.FormatQueryID(r.ID))...)
		}
		return f
	}
	texts := metrics.Family{
		Name:   queryInfoMetric,
		Type:   metrics.Gauge,
		Labels: []string{"query_id", "query"},
		Help:   "Always 1. For each query_id, the label query contains the beginning of the SQL. Only a scrape with a login gets this metric.",
	}
	named := map[uint64]bool{}
	for _, r := range top {
		if text := []rune(r.Query); !named[r.ID] {
			named[r.ID], texts.Samples = true, append(texts.Samples, singleSample(1, show.FormatQueryID(r.ID), string(text[:min(len(text), maxQueryLabelLength)]))...)
		}
	}
	return []metrics.Family{
		counter("calls", "Statements of this shape that succeeded. This and the other per-shape metrics cover only the 20 shapes that have occupied server connections for the most time in total.", func(r *querystats.ReportRow) float64 { return float64(r.Calls) }),
		counter("errors", "Statements of this shape that failed, got no server connection, or lost it.", func(r *querystats.ReportRow) float64 { return float64(r.Errors) }),
		counter("wait_seconds", "Time that statements of this shape waited for a server connection.", func(r *querystats.ReportRow) float64 { return r.Waited.Seconds() }),
		counter("server_seconds", "Time from the request to the end of the result, for statements of this shape.", func(r *querystats.ReportRow) float64 { return r.Server.Seconds() }),
		counter("idle_in_transaction_seconds", "Time that clients were idle in a transaction after statements of this shape.", func(r *querystats.ReportRow) float64 { return r.Idle.Seconds() }),
		texts,
	}
}
