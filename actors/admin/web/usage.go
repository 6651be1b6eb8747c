package web

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
	"fencepost/actors/admin/web/page"
	"fencepost/internal/metrics"
	"fencepost/internal/queries"
)

const (
	// Rows of the first page, and of /holders.
	liveHolders, liveQueries, listedHolders = 10, 10, 2000
	// usageLimit is how long loops and members have to answer for /holders and /queries.
	usageLimit = 8 * time.Second
	// scrapedShapes is how many shapes have metrics, and labelText how many characters of their text.
	scrapedShapes, labelText = 20, 200
	// shapeTexts is the one metric that has texts.
	shapeTexts = "query_info"
)

// showsTexts reports whether a request that guard has let in may see statements and the addresses of clients: behind the password or a
// certificate, or on a loopback address. There the request must name that address, too. Another name is a proxy's in front of this port,
// or that of a foreign page which has pointed its DNS here. A PROXY header shows a proxy, too.
func (s *Server) showsTexts(r *http.Request) bool {
	if f := &s.ops.Config().Fencepost; f.AdminHTTPCert || f.AdminHTTPPassword.IsSet() {
		return s.access(r) == http.StatusOK // a reload may have come between
	}
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	addr, _ := netip.ParseAddr(strings.Trim(host, "[]")) // a name is no loopback address
	return s.loopback && !relayed(r) && (addr.IsLoopback() || strings.EqualFold(host, "localhost"))
}

// listHolders adds the oldest holders to a page.
func (s *Server) listHolders(ctx context.Context, st *page.Status, most int) {
	all, gaps, err := survey.Holders(ctx, s.ops, st.Scope)
	if st.Problems = append(st.Problems, gaps...); err != nil {
		st.Problems = append(st.Problems, "The holders are incomplete: "+err.Error())
	}
	st.Holders, st.AllHolders = all[:min(len(all), most)], len(all)
	for i := range st.Holders {
		if h := &st.Holders[i]; !st.Texts {
			h.Query, h.Remote = "", netip.AddrPort{}
		}
	}
}

// listWaiters adds the clients that have waited longest to the first page.
func (s *Server) listWaiters(ctx context.Context, st *page.Status) {
	all, total, err := survey.Waiters(ctx, s.ops)
	if err != nil {
		st.Problems = append(st.Problems, "The waiting clients are incomplete: "+err.Error())
	}
	st.Waiters = all[:min(len(all), liveHolders)]
	st.AllWaiters = total
	if !st.Texts {
		for i := range st.Waiters {
			st.Waiters[i].Query = ""
			st.Waiters[i].Remote = netip.AddrPort{}
		}
	}
}

// listQueries adds the heaviest shapes to a page.
func (s *Server) listQueries(ctx context.Context, st *page.Status, most int) {
	all, gaps, err := survey.Queries(ctx, s.ops, st.Scope)
	if st.Problems = append(st.Problems, gaps...); err != nil {
		st.Problems = append(st.Problems, "The queries are incomplete: "+err.Error())
	}
	st.Queries, st.AllQueries, st.Tracks = all[:min(len(all), most)], len(all), s.ops.Config().Fencepost.TrackQueries
	for i := range st.Queries {
		if q := &st.Queries[i]; !st.Texts && q.ID != 0 {
			q.Query = ""
		}
	}
}

// usagePage serves /holders or /queries.
func (s *Server) usagePage(name, title string, most int, list func(context.Context, *page.Status, int)) http.HandlerFunc {
	busy := make(chan struct{}, 1) // loops and members get one question at a time
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), usageLimit)
		defer cancel()
		select {
		case busy <- struct{}{}:
		case <-ctx.Done():
			plain(w, http.StatusServiceUnavailable, "too many pages are open\n")
			return
		}
		st := s.blank(s.showsTexts(r))
		st.Headline, st.Scope = title, survey.Scope{Fleet: st.InFleet && r.URL.Query().Has("fleet"), ByApplication: r.URL.Query().Get("by") == "application"}
		list(ctx, st, most)
		<-busy
		s.render(w, name, st)
	}
}

// shapeFamilies are the metrics of the shapes that have held server connections longest.
func shapeFamilies(all []queries.Row) []metrics.Family {
	var top []*queries.Row
	for i := range all {
		if all[i].ID != 0 && len(top) < scrapedShapes {
			top = append(top, &all[i])
		}
	}
	counter := func(name, help string, value func(*queries.Row) float64) metrics.Family {
		f := metrics.Family{Name: "query_" + name + "_total", Type: metrics.Counter, Labels: []string{"database", "user", "query_id"}, Help: help}
		for _, r := range top {
			f.Samples = append(f.Samples, single(value(r), r.Database, r.User, show.QueryID(r.ID))...)
		}
		return f
	}
	texts := metrics.Family{Name: shapeTexts, Type: metrics.Gauge, Labels: []string{"query_id", "query"},
		Help: "Always 1. For each query_id, the label query contains the beginning of the SQL. Only authenticated scrapes (admin_http_password or admin_http_cert) and local scrapes get this metric. A scrape is local if admin_http is a loopback address and the scraper connects to it directly, not through a proxy."}
	named := map[uint64]bool{}
	for _, r := range top {
		if text := []rune(r.Query); !named[r.ID] {
			named[r.ID], texts.Samples = true, append(texts.Samples, single(1, show.QueryID(r.ID), string(text[:min(len(text), labelText)]))...)
		}
	}
	return []metrics.Family{
		counter("calls", "Statements of this shape that succeeded. This and the other per-shape metrics cover only the 20 shapes that have occupied server connections for the most time in total.", func(r *queries.Row) float64 { return float64(r.Calls) }),
		counter("errors", "Statements of this shape that failed, got no server connection, or lost it.", func(r *queries.Row) float64 { return float64(r.Errors) }),
		counter("wait_seconds", "Time that statements of this shape waited for a server connection.", func(r *queries.Row) float64 { return r.Waited.Seconds() }),
		counter("server_seconds", "Time from the request to the end of the result, for statements of this shape.", func(r *queries.Row) float64 { return r.Server.Seconds() }),
		counter("idle_in_transaction_seconds", "Time that clients were idle in a transaction after statements of this shape.", func(r *queries.Row) float64 { return r.Idle.Seconds() }),
		texts,
	}
}
