package web

import (
	"html/template"
	"slices"
	"sync"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/lane"
	"fencepost/internal/metrics"
)

// A chart has the points of the last hour, which are at least chartStep apart: 360 of 28 bytes at most.
const chartSpan, chartStep = time.Hour, 10 * time.Second

// charts keeps the last hour of each pool. It asks nothing itself: it gets the samples of SHOW STATS, and those of a page that is
// being watched. The zero value is empty. Safe for any goroutine.
type charts struct {
	mu          sync.Mutex // guards what follows
	first, last time.Time  // samples
	pools       map[lane.PoolKey]*track
	total       []page.Point
}

// track is a pool's counts at the last sample, and its points.
type track struct {
	activity
	points []page.Point
	drawn  []template.HTML // of these points; nil: not yet
}

type activity struct {
	clients      int
	oldest       time.Duration // of the waits that are not over, which no histogram has yet
	transactions uint64
	wait, query  metrics.Histogram
}

// add takes a sample of all pools, and keeps points for limit of them (0: all).
func (c *charts) add(now time.Time, all []*introspect.PoolStatus, limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first.IsZero() {
		c.first, c.last = now, now
	}
	if now.Sub(c.last) < chartStep {
		return
	}
	var total activity
	tracks := make(map[lane.PoolKey]*track, len(all))
	for i, p := range all {
		t, s := c.pools[p.Key], &p.Stats
		if t == nil {
			t = &track{}
		}
		a := activity{p.Clients, p.Oldest, s.Transactions - min(t.transactions, s.Transactions), s.Wait.Since(&t.wait), s.Query.Since(&t.query)}
		t.activity, t.drawn, tracks[p.Key] = activity{p.Clients, p.Oldest, s.Transactions, s.Wait, s.Query}, nil, t
		if t.points = c.extend(t.points, now, &a); limit > 0 && i >= limit {
			t.points = nil
		}
		total.oldest = max(total.oldest, a.oldest)
		total.clients += a.clients
		total.transactions += a.transactions
		total.wait.Merge(&a.wait)
		total.query.Merge(&a.query)
	}
	c.total = c.extend(c.total, now, &total)
	c.pools, c.last = tracks, now
}

func (c *charts) extend(points []page.Point, now time.Time, a *activity) []page.Point {
	at := func(h *metrics.Histogram, percent uint64) float32 {
		if d := h.Percentile(percent); d > 0 || h.Count() == 0 {
			return float32(d.Seconds())
		}
		return float32(metrics.Longest.Seconds())
	}
	p := page.Point{From: int32(c.last.Sub(c.first).Seconds()), To: int32(now.Sub(c.first).Seconds()), Values: [...]float32{
		page.Clients: float32(a.clients), page.Transactions: float32(float64(a.transactions) / now.Sub(c.last).Seconds()),
		page.Wait: max(at(&a.wait, 100), float32(a.oldest.Seconds())), page.QueryP99: at(&a.query, 99), page.QueryP50: at(&a.query, 50)}}
	old := 0
	for old < len(points) && p.To-points[old].To >= int32(chartSpan.Seconds()) {
		old++
	}
	return append(slices.Delete(points, 0, old), p)
}

func (c *charts) span() int32 { return int32(min(c.last.Sub(c.first), chartSpan).Seconds()) }

// ofAll draws the sum of all pools.
func (c *charts) ofAll() (drawn []page.Chart) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range []page.Series{page.Clients, page.Transactions, page.Wait, page.QueryP50, page.QueryP99} {
		drawn = append(drawn, page.Draw(c.total, s, c.span()))
	}
	return drawn
}

// of draws a pool's cells of the table.
func (c *charts) of(key lane.PoolKey) []template.HTML {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.pools[key]
	if t == nil {
		t = &track{}
	}
	if t.drawn == nil {
		for _, s := range []page.Series{page.Clients, page.Wait, page.QueryP99} {
			t.drawn = append(t.drawn, page.Draw(t.points, s, c.span()).SVG)
		}
	}
	return t.drawn
}

// Sample adds to the charts what all pools have counted at a moment. Safe for any goroutine.
func (s *Server) Sample(at time.Time, all []*introspect.PoolStatus) {
	s.charts.add(at, all, s.ops.Config().Fencepost.MetricsMaxPools)
}
