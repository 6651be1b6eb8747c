package show

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/metrics"
)

// counterName holds the names of one counter. PgBouncer spells them differently in each SHOW command, and tools for PgBouncer depend on
// these spellings.
type counterName struct {
	total, average  string // These are the counter's two columns in SHOW STATS.
	inStatsTotals   string
	inStatsAverages string
	inTotals        string // SHOW TOTALS has two rows, in which this name follows "total_" and "avg_".
}

var counterNames = [numCounters]counterName{
	assignmentCount:  {"total_server_assignment_count", "avg_server_assignment_count", "server_assignment_count", "server_assignment_count", "server_assignment_count"},
	xactCount:        {"total_xact_count", "avg_xact_count", "xact_count", "xact_count", "xact_count"},
	queryCount:       {"total_query_count", "avg_query_count", "query_count", "query_count", "query_count"},
	bytesReceived:    {"total_received", "avg_recv", "bytes_received", "bytes_received", "client_bytes"},
	bytesSent:        {"total_sent", "avg_sent", "bytes_sent", "bytes_sent", "server_bytes"},
	xactTime:         {"total_xact_time", "avg_xact_time", "xact_time", "xact_time", "xact_time"},
	queryTime:        {"total_query_time", "avg_query_time", "query_time", "query_time", "query_time"},
	waitTime:         {"total_wait_time", "avg_wait_time", "wait_time", "wait_time", "wait_time"},
	clientParseCount: {"total_client_parse_count", "avg_client_parse_count", "client_parse_count", "avg_client_parse_count", "client_parse_count"},
	serverParseCount: {"total_server_parse_count", "avg_server_parse_count", "server_parse_count", "avg_server_parse_count", "server_parse_count"},
	bindCount:        {"total_bind_count", "avg_bind_count", "bind_count", "avg_bind_count", "bind_count"},
	loginCount:       {"total_client_login_count", "avg_client_login_count", "client_login_count", "avg_client_login_count", "client_login_count"},
}

// databaseStats is a row of SHOW STATS.
type databaseStats struct {
	database   string
	total, avg statsCounters
}

// collectStats returns the figures for SHOW STATS and its variants. The first result has an entry for each database, sorted by name. The
// second covers all databases together.
func (x *Request) collectStats() (by []databaseStats, all databaseStats, err error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, databaseStats{}, err
	}
	now := x.StatsHistory.BuildSample(rows)
	x.StatsHistory.mu.Lock()
	older := x.StatsHistory.older
	x.StatsHistory.mu.Unlock()
	period := time.Duration(0)
	if older == nil {
		older = &StatsSample{}
	} else {
		period = now.At.Sub(older.At)
	}
	var before statsCounters
	for _, name := range slices.Sorted(maps.Keys(now.databases)) {
		s := databaseStats{database: name, total: *now.databases[name]}
		old := older.databases[name]
		if old == nil {
			old = &statsCounters{}
		}
		s.avg = s.total.averageSince(old, period)
		all.total.addCounters(&s.total)
		before.addCounters(old)
		by = append(by, s)
	}
	all.avg = all.total.averageSince(&before, period)
	return by, all, nil
}

func totalColumn(name string, counter int) Column[databaseStats] {
	return Column[databaseStats]{name, Numeric, func(s *databaseStats) any { return s.total[counter] }}
}

func averageColumn(name string, counter int) Column[databaseStats] {
	return Column[databaseStats]{name, Numeric, func(s *databaseStats) any { return s.avg[counter] }}
}

// statTable builds a table with a row for each database. The first column is the database's name, and counterColumns follow.
func statTable(x *Request, counterColumns Columns[databaseStats]) (*Table, error) {
	by, _, err := x.collectStats()
	if err != nil {
		return nil, err
	}
	database := Columns[databaseStats]{{"database", Text, func(s *databaseStats) any { return s.database }}}
	return slices.Concat(database, counterColumns).BuildTable(by), nil
}

func showStats(x *Request) (*Table, error) {
	names := counterNames[:]
	if strings.HasPrefix(x.Application, "pgmetrics") { // pgmetrics rejects the columns that PgBouncer 1.26 added (decision 0020).
		names = names[:loginCount]
	}
	var totals, averages Columns[databaseStats]
	for counter, name := range names {
		totals = append(totals, totalColumn(name.total, counter))
		averages = append(averages, averageColumn(name.average, counter))
	}
	return statTable(x, slices.Concat(totals, averages))
}

func showStatsTotals(x *Request) (*Table, error) {
	var columns Columns[databaseStats]
	for counter, name := range counterNames {
		columns = append(columns, totalColumn(name.inStatsTotals, counter))
	}
	return statTable(x, columns)
}

func showStatsAverages(x *Request) (*Table, error) {
	var columns Columns[databaseStats]
	for counter, name := range counterNames {
		columns = append(columns, averageColumn(name.inStatsAverages, counter))
	}
	return statTable(x, columns)
}

var totalsColumns = Columns[namedValue]{
	{"name", Text, func(r *namedValue) any { return r.name }},
	{"value", Numeric, func(r *namedValue) any { return r.value }},
}

func showTotals(x *Request) (*Table, error) {
	_, all, err := x.collectStats()
	if err != nil {
		return nil, err
	}
	var totals, averages []namedValue
	for counter, name := range counterNames {
		totals = append(totals, namedValue{"total_" + name.inTotals, all.total[counter]})
		averages = append(averages, namedValue{"avg_" + name.inTotals, all.avg[counter]})
	}
	return totalsColumns.BuildTable(slices.Concat(totals, averages)), nil
}

// latencyRow is one of a pool's histograms.
type latencyRow struct {
	pool      *introspect.PoolStatus
	kind      string
	histogram *metrics.Histogram
}

var latencyColumns = Columns[latencyRow]{
	{"database", Text, func(r *latencyRow) any { return r.pool.Key.Database }},
	{"user", Text, func(r *latencyRow) any { return r.pool.Key.ServerUser }},
	{"kind", Text, func(r *latencyRow) any { return r.kind }},
	{"count", Int8, func(r *latencyRow) any { return r.histogram.Count() }},
	{"p50_us", Int8, func(r *latencyRow) any { return percentileMicros(r.histogram, 50) }},
	{"p95_us", Int8, func(r *latencyRow) any { return percentileMicros(r.histogram, 95) }},
	{"p99_us", Int8, func(r *latencyRow) any { return percentileMicros(r.histogram, 99) }},
}

func percentileMicros(h *metrics.Histogram, percent uint64) any {
	return NullIfZero(uint64(h.Percentile(percent).Microseconds()))
}

// showLatency builds SHOW LATENCY, which has each pool's percentiles since the pool was started. A value is the upper bound of a histogram
// bucket. It is NULL if the percentile is above the last bound, or if the histogram is empty.
func showLatency(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	var latencies []latencyRow
	for _, p := range introspect.MergeLanesByPool(rows) {
		latencies = append(latencies,
			latencyRow{p, "wait", &p.Stats.Wait},
			latencyRow{p, "query", &p.Stats.Query},
			latencyRow{p, "xact", &p.Stats.Transaction})
	}
	return latencyColumns.BuildTable(latencies), nil
}
