package show

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
	"fencepost/internal/metrics"
)

// statNames are the counters' names by column, in the order of counters.
var (
	statTotals = [counterKinds]string{"total_server_assignment_count", "total_xact_count", "total_query_count", "total_received",
		"total_sent", "total_xact_time", "total_query_time", "total_wait_time", "total_client_parse_count",
		"total_server_parse_count", "total_bind_count", "total_client_login_count"}
	statAverages = [counterKinds]string{"avg_server_assignment_count", "avg_xact_count", "avg_query_count", "avg_recv", "avg_sent",
		"avg_xact_time", "avg_query_time", "avg_wait_time", "avg_client_parse_count", "avg_server_parse_count",
		"avg_bind_count", "avg_client_login_count"}
	// The columns of STATS_TOTALS, and of STATS_AVERAGES but for the last four, which PgBouncer calls avg_… there.
	statPlain = [counterKinds]string{"server_assignment_count", "xact_count", "query_count", "bytes_received", "bytes_sent",
		"xact_time", "query_time", "wait_time", "client_parse_count", "server_parse_count", "bind_count", "client_login_count"}
	statRows = [counterKinds]string{"server_assignment_count", "xact_count", "query_count", "client_bytes", "server_bytes",
		"xact_time", "query_time", "wait_time", "client_parse_count", "server_parse_count", "bind_count", "client_login_count"}
)

// stat is a line of SHOW STATS.
type stat struct {
	database   string
	total, avg counters
}

// statistics is what all views of SHOW STATS show: per database, sorted, and over all of them.
func (x *Request) statistics() (by []stat, all stat, err error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, stat{}, err
	}
	now := x.History.Sample(rows)
	x.History.mu.Lock()
	older := x.History.older
	x.History.mu.Unlock()
	period := time.Duration(0)
	if older == nil {
		older = &Sample{}
	} else {
		period = now.At.Sub(older.At)
	}
	var before counters
	for _, name := range slices.Sorted(maps.Keys(now.databases)) {
		s := stat{database: name, total: *now.databases[name]}
		old := older.databases[name]
		if old == nil {
			old = &counters{}
		}
		s.avg = s.total.average(old, period)
		all.total.sum(&s.total)
		before.sum(old)
		by = append(by, s)
	}
	all.avg = all.total.average(&before, period)
	return by, all, nil
}

// statTable makes a line per database of what pick chooses.
func statTable(x *Request, names []string, pick func(*stat) []uint64) (*Table, error) {
	by, _, err := x.statistics()
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: "s", Names: append([]string{"database"}, names...)}
	for range names {
		t.Columns += "N"
	}
	for i := range by {
		values := []any{by[i].database}
		for _, n := range pick(&by[i]) {
			values = append(values, n)
		}
		t.Add(values...)
	}
	return t, nil
}

func showStats(x *Request) (*Table, error) {
	n := len(statTotals)
	if strings.HasPrefix(x.Application, "pgmetrics") { // it refuses the columns that PgBouncer 1.26 added; decision 0020
		n = loginCount
	}
	return statTable(x, slices.Concat(statTotals[:n], statAverages[:n]), func(s *stat) []uint64 { return slices.Concat(s.total[:n], s.avg[:n]) })
}

func showStatsTotals(x *Request) (*Table, error) {
	return statTable(x, statPlain[:], func(s *stat) []uint64 { return s.total[:] })
}

func showStatsAverages(x *Request) (*Table, error) {
	names := slices.Concat(statPlain[:clientParseCount], statAverages[clientParseCount:])
	return statTable(x, names, func(s *stat) []uint64 { return s.avg[:] })
}

func showTotals(x *Request) (*Table, error) {
	_, all, err := x.statistics()
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: "sN", Names: []string{"name", "value"}}
	for i, n := range statRows {
		t.Add("total_"+n, all.total[i])
	}
	for i, n := range statRows {
		t.Add("avg_"+n, all.avg[i])
	}
	return t, nil
}

// showLatency is SHOW LATENCY: percentiles of each pool since its start, as the upper bounds of the histograms' buckets. NULL is
// above the last bound, or without any count.
func showLatency(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: "sssqqqq", Names: []string{"database", "user", "kind", "count", "p50_us", "p95_us", "p99_us"}}
	for _, p := range survey.Pools(rows) {
		for i, h := range []*metrics.Histogram{&p.Stats.Wait, &p.Stats.Query, &p.Stats.Transaction} {
			at := func(percent uint64) any { return OrNone(uint64(h.Percentile(percent).Microseconds())) }
			t.Add(p.Key.Database, p.Key.ServerUser, []string{"wait", "query", "xact"}[i], h.Count(), at(50), at(95), at(99))
		}
	}
	return t, nil
}
