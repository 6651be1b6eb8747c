package web

import (
	"fencepost/actors/admin/introspect"
	"fencepost/actors/backend/cancellease"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/metrics"
	"fencepost/internal/state"
)

// poolMetric describes a metric that has one sample for each pool. Either value or histogram is set.
type poolMetric struct {
	name, help string
	typ        metrics.Type
	value      func(*introspect.PoolStatus) float64
	histogram  func(*introspect.PoolStatus) *metrics.Histogram
}

var poolMetrics = []poolMetric{
	{
		name:  "clients",
		typ:   metrics.Gauge,
		help:  "Clients that are logged in or wait for their login.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Clients) },
	},
	{
		name:  "clients_waiting",
		typ:   metrics.Gauge,
		help:  "Clients that wait for a server connection.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Waiting) },
	},
	{
		name:  "max_wait_seconds",
		typ:   metrics.Gauge,
		help:  "How long the oldest waiting client has waited.",
		value: func(p *introspect.PoolStatus) float64 { return p.Oldest.Seconds() },
	},
	{name: "paused", typ: metrics.Gauge, help: "Whether the pool is paused.", value: func(p *introspect.PoolStatus) float64 { return boolToFloat(p.Paused) }},
	{
		name:  "failing",
		typ:   metrics.Gauge,
		help:  "1 if the pool has no server connection and its last attempt to open one failed.",
		value: func(p *introspect.PoolStatus) float64 { return boolToFloat(p.Failing) },
	},
	{
		name:  "congested",
		typ:   metrics.Gauge,
		help:  "1 while quick transactions may overtake in the pool (quick_pool_size).",
		value: func(p *introspect.PoolStatus) float64 { return boolToFloat(p.IsCongested) },
	},
	{
		name:  "quick_clients_waiting",
		typ:   metrics.Gauge,
		help:  "Waiting clients that count as quick.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Quick) },
	},
	{
		name:  "quick_servers",
		typ:   metrics.Gauge,
		help:  "Extra server connections for quick transactions. fencepost_pool_servers includes them.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Extras) },
	},
	{
		name:  "cancels_in_flight",
		typ:   metrics.Gauge,
		help:  "Cancel requests on their way to a server.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Cancelling) },
	},
	{name: "size", typ: metrics.Gauge, help: "Server connections the pool may open.", value: func(p *introspect.PoolStatus) float64 {
		if p.Spec == nil {
			return 0
		}
		return float64(p.Spec.Size)
	}},

	{
		name:  "assignments_total",
		typ:   metrics.Counter,
		help:  "Server connections given to clients.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Assignments) },
	},
	{
		name:  "quick_assignments_total",
		typ:   metrics.Counter,
		help:  "Server connections given to clients that counted as quick.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.QuickGrants) },
	},
	{
		name:  "transactions_total",
		typ:   metrics.Counter,
		help:  "Transactions.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Transactions) },
	},
	{name: "queries_total", typ: metrics.Counter, help: "Queries.", value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Queries) }},
	{
		name:  "received_bytes_total",
		typ:   metrics.Counter,
		help:  "Bytes from clients.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Received) },
	},
	{name: "sent_bytes_total", typ: metrics.Counter, help: "Bytes to clients.", value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Sent) }},
	{
		name:  "transaction_time_seconds_total",
		typ:   metrics.Counter,
		help:  "Time in transactions.",
		value: func(p *introspect.PoolStatus) float64 { return p.Stats.TransactionTime.Seconds() },
	},
	{
		name:  "query_time_seconds_total",
		typ:   metrics.Counter,
		help:  "Time in queries.",
		value: func(p *introspect.PoolStatus) float64 { return p.Stats.QueryTime.Seconds() },
	},
	{
		name:  "wait_time_seconds_total",
		typ:   metrics.Counter,
		help:  "Time clients waited for a server connection.",
		value: func(p *introspect.PoolStatus) float64 { return p.Stats.WaitTime.Seconds() },
	},
	{
		name:  "client_logins_total",
		typ:   metrics.Counter,
		help:  "Logins of clients.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Logins) },
	},
	{name: "parses_total", typ: metrics.Counter, help: "Parse messages.", value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Parses) }},
	{name: "binds_total", typ: metrics.Counter, help: "Bind messages.", value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Binds) }},
	{
		name:  "unowned_statements_total",
		typ:   metrics.Counter,
		help:  "Times a client referred to a prepared statement that did not exist in its session (SQLSTATE 26000).",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.UnownedStatements) },
	},
	{
		name:  "statement_cache_hits_total",
		typ:   metrics.Counter,
		help:  "Times a client's protocol message used a named statement that was already prepared on the server connection.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Statements.Hits) },
	},
	{
		name:  "statement_cache_misses_total",
		typ:   metrics.Counter,
		help:  "Named statements that a server connection had to parse.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Statements.Misses) },
	},
	{
		name:  "statement_cache_evictions_total",
		typ:   metrics.Counter,
		help:  "Statements closed on a server connection to make room.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Statements.Evictions) },
	},
	{
		name:  "statements_examined_total",
		typ:   metrics.Counter,
		help:  "Statements whose SQL showed that they may change session state.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Examined) },
	},
	{
		name:  "session_inspections_total",
		typ:   metrics.Counter,
		help:  "Queries that Fencepost ran to check session state after a transaction.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Inspections) },
	},
	{
		name:  "settings_carried_total",
		typ:   metrics.Counter,
		help:  "Times Fencepost applied a client's settings to a server connection.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Carried) },
	},
	{
		name:  "refused_total",
		typ:   metrics.Counter,
		help:  "Requests refused because query_wait_timeout expired.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Refused) },
	},
	{
		name:  "server_dials_total",
		typ:   metrics.Counter,
		help:  "Attempts to open a server connection.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Dials) },
	},
	{
		name:  "server_moves_total",
		typ:   metrics.Counter,
		help:  "Server connections that one event loop handed to another.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Moves) },
	},
	{
		name:  "server_dial_failures_total",
		typ:   metrics.Counter,
		help:  "Attempts to open a server connection that failed.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.DialFailures) },
	},
	{
		name:  "server_losses_total",
		typ:   metrics.Counter,
		help:  "Server connections lost unexpectedly.",
		value: func(p *introspect.PoolStatus) float64 { return float64(p.Stats.Losses) },
	},

	{
		name:      "wait_seconds",
		typ:       metrics.Distribution,
		help:      "Duration of waits for a server connection.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.Wait },
	},
	{
		name:      "query_seconds",
		typ:       metrics.Distribution,
		help:      "Duration of queries.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.Query },
	},
	{
		name:      "cancel_lease_seconds",
		typ:       metrics.Distribution,
		help:      "How long pending cancel requests delayed the reuse of a server connection.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.CancelLease },
	},
	{
		name:      "fence_seconds",
		typ:       metrics.Distribution,
		help:      "Duration of fences, the checks that a server connection is writable.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.FenceTime },
	},
	{
		name:      "primary_wait_seconds",
		typ:       metrics.Distribution,
		help:      "How long writes waited while there was no primary.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.PrimaryWait },
	},
	{
		name:      "transaction_seconds",
		typ:       metrics.Distribution,
		help:      "Duration of transactions.",
		histogram: func(p *introspect.PoolStatus) *metrics.Histogram { return &p.Stats.Transaction },
	},
}

func poolFamilies(all []*introspect.PoolStatus) []metrics.Family {
	families := make([]metrics.Family, 0, len(poolMetrics)+1)
	for _, c := range poolMetrics {
		f := metrics.Family{Name: "pool_" + c.name, Help: c.help, Type: c.typ, Labels: []string{"database", "user"}}
		for _, p := range all {
			s := metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser}}
			if c.histogram != nil {
				s.Histogram = c.histogram(p)
			} else {
				s.Value = c.value(p)
			}
			f.Samples = append(f.Samples, s)
		}
		families = append(families, f)
	}
	servers := metrics.Family{Name: "pool_servers", Type: metrics.Gauge, Labels: []string{"database", "user", "state"},
		Help: "Server connections by state."}
	for _, p := range all {
		for state := pool.Dialling; state <= pool.Closing; state++ {
			servers.Samples = append(servers.Samples, metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser, state.String()},
				Value: float64(p.Servers[state])})
		}
		servers.Samples = append(servers.Samples, metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser, "being_canceled"},
			Value: float64(p.BeingCanceled)})
	}
	return append(families, servers, cancelFamily(all), fenceFamily(all), pinFamily(all))
}

// pinFamily counts the pinned clients by the reason for the pin. A client may be counted under several reasons.
func pinFamily(all []*introspect.PoolStatus) metrics.Family {
	f := metrics.Family{Name: "pool_pinned", Type: metrics.Gauge, Labels: []string{"database", "user", "reason"},
		Help: "Server connections that clients keep between transactions because of session state, such as a temporary table, by the kind of state."}
	for _, p := range all {
		for i, n := range p.Pinned {
			if state.Pins(1)<<i == state.PinListen { // LISTEN does not pin a server connection.
				continue
			}
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser, state.PinNames[i]}, Value: float64(n)})
		}
	}
	return f
}

// cancelFamily counts cancel requests by outcome. The outcome timed_out means that cancel_ack_timeout expired.
func cancelFamily(all []*introspect.PoolStatus) metrics.Family {
	f := metrics.Family{
		Name:   "pool_cancels_total",
		Type:   metrics.Counter,
		Labels: []string{"database", "user", "outcome"},
		Help:   "Cancel requests, by outcome: delivered, not_sent (could not be sent), uncertain (the connection failed after sending began), timed_out (cancel_ack_timeout expired), dropped (the client had left, or had too many cancels in flight), queue (the client was waiting for a server connection) or idle (it was running nothing).",
	}
	for _, p := range all {
		add := func(outcome string, n uint64) {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser, outcome}, Value: float64(n)})
		}
		for o, n := range p.Stats.Cancels {
			add(cancellease.Outcome(o).String(), n)
		}
		add("queue", p.Stats.QueueCancels)
		add("idle", p.Stats.IdleCancels)
	}
	return f
}

// fenceFamily counts fences by verdict.
func fenceFamily(all []*introspect.PoolStatus) metrics.Family {
	f := metrics.Family{Name: "pool_fences_total", Type: metrics.Counter, Labels: []string{"database", "user", "verdict"},
		Help: "Checks that a server connection is writable, by verdict: ok, no (not writable), failed, or slow (the client timed out first)."}
	for _, p := range all {
		for v, n := range p.Stats.Fences {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{p.Key.Database, p.Key.ServerUser, lane.FenceVerdict(v).String()}, Value: float64(n)})
		}
	}
	return f
}
