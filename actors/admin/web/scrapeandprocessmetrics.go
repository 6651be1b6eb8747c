package web

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"time"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/metrics"
	"fencepost/internal/tlsconf"
	"fencepost/internal/tracing"
)

// MetricsSource returns the function that collects the metrics for a scrape. The function queries the lanes of each event loop and each
// shard's actor by message, and reads the counters that any goroutine may read.
//
// A reply that does not arrive in time does not fail the scrape, but leaves a gap in it. Without an event loop's reply, that loop's part of
// the pools is missing, and so are all query shapes. Without a shard's reply, the shard and its hosts are missing. Without the fleet's
// reply, the fleet metrics are missing.
func MetricsSource(ops admin.ProcessControl, tracer *tracing.Tracer) metrics.Source {
	var bound poolBound
	return func(ctx context.Context) []metrics.Family {
		f := processFamilies(ops)
		f = append(f, loopFamilies(ops.Loops())...)
		f = append(f, loginFamilies(ops.AuthStatus())...)
		f = append(f, failoverFamilies(ops.Failovers())...)
		f = append(f, catalogFamilies(ops.Catalogs())...)
		sent, dropped := tracer.Counts()
		f = append(f, metrics.Family{
			Name:    "trace_spans_total",
			Type:    metrics.Counter,
			Labels:  []string{"outcome"},
			Samples: append(singleSample(float64(sent), "sent"), singleSample(float64(dropped), "dropped")...),
			Help:    "Trace spans, by result: sent to trace_endpoint, or dropped.",
		})
		shards, fleet, listening := ask.RequestShardRows(ops, ops.Shards()...), requestFleetMetrics(ops), introspect.RequestChannelRows(ops)
		rows, err := ask.BriefLaneRows(ctx, ops)
		f = append(f, metrics.Family{Name: "loops_answered", Type: metrics.Gauge, Samples: singleSample(boolToFloat(err == nil)),
			Help: "1 if every event loop answered this scrape in time; 0 if pools are missing from it."})
		pools := bound.fold(introspect.MergeLanesByPool(rows), ops.Config().Fencepost.MetricsMaxPools, err == nil)
		f = append(f, poolFamilies(pools)...)
		f = append(f, metrics.Family{Name: "pools_summed", Type: metrics.Gauge, Samples: singleSample(float64(len(bound.summed))),
			Help: "Pools beyond metrics_max_pools. Their sum is reported under the database name (other)."})
		described := shards.AwaitReplies(ctx)
		f = append(f, shardFamilies(described)...)
		f = append(f, readFamilies(pools, described)...)
		f = append(f, channelFamilies(bound.listeners(listening.Await(ctx)))...)
		shapes, _, err := introspect.QueryStats(ctx, ops, introspect.ReportScope{})
		if err != nil {
			shapes = nil // Counters that lack an event loop's part would fall, which Prometheus takes for a restart.
		}
		f = append(f, queryShapeFamilies(shapes)...)
		return append(f, fleetFamilies(ctx, fleet)...)
	}
}

func singleSample(v float64, labels ...string) []metrics.Sample {
	return []metrics.Sample{{Value: v, Labels: labels}}
}

func processFamilies(ops admin.ProcessControl) []metrics.Family {
	standstills, standstill := ops.Standstills()
	return []metrics.Family{
		{Name: "build_info", Type: metrics.Gauge, Labels: []string{"version", "goversion"},
			Samples: singleSample(1, ops.Version(), runtime.Version()), Help: "Always 1. The labels identify the build."},
		{Name: "actors", Type: metrics.Gauge, Samples: singleSample(float64(ops.Actors())), Help: "Running actors (Fencepost's internal tasks)."},
		{Name: "clients", Type: metrics.Gauge, Samples: singleSample(float64(ops.Clients())),
			Help: "Client connections, including those still logging in and console sessions."},
		{Name: "max_client_conn", Type: metrics.Gauge, Samples: singleSample(float64(ops.Config().Fencepost.MaxClientConn)),
			Help: "Maximum number of client connections (max_client_conn)."},
		{Name: "prepared_bytes", Type: metrics.Gauge, Samples: singleSample(float64(ops.StatementBytes())),
			Help: "Memory that the prepared statements of all clients take (max_prepared_bytes)."},
		{Name: "panics_total", Type: metrics.Counter, Samples: singleSample(float64(guard.PanicCount())),
			Help: "Internal errors (panics) that the process has survived, in any of its parts. Each one is a bug."},
		{Name: "internal_restarts_total", Type: metrics.Counter, Samples: singleSample(float64(guard.RestartCount())),
			Help: "Times a part of the process, such as a pool or the tracking of a shard, was restarted after an internal error."},
		{Name: "standstills_total", Type: metrics.Counter, Samples: singleSample(float64(standstills)),
			Help: "Times the process paused for more than a second, because it was frozen, it got no CPU time, its machine was suspended, or Go's runtime stalled."},
		{
			Name:    "standstill_seconds_total",
			Type:    metrics.Counter,
			Samples: singleSample(standstill.Seconds()),
			Help:    "Total duration of the pauses that fencepost_standstills_total counts.",
		},
		{Name: "lost_primaries", Type: metrics.Gauge, Samples: singleSample(float64(len(ops.Readiness().Detours))),
			Help: "Shards whose primary this member has lost while another member uses it. Logins that need such a primary are refused."},
		{Name: "draining", Type: metrics.Gauge, Samples: singleSample(boolToFloat(ops.Draining())),
			Help: "1 once a shutdown has begun."},
	}
}

// loginFamilies returns the metrics of refused logins, TLS handshakes, certificate expiry and failures of password_command.
func loginFamilies(l introspect.AuthStatus) []metrics.Family {
	done := metrics.Family{Name: "tls_handshakes_total", Type: metrics.Counter, Labels: []string{"with", "shard"},
		Help: "TLS handshakes that succeeded, with clients (label with=clients) and with the servers of each shard (with=servers)."}
	failed := metrics.Family{
		Name:   "tls_handshake_failures_total",
		Type:   metrics.Counter,
		Labels: []string{"with", "shard", "reason"},
		Help:   "TLS handshakes that failed, by reason: timeout, closed (the other side disconnected), revoked, certificate (Fencepost rejected the other side's certificate), alert (the other side refused the handshake, perhaps because of Fencepost's certificate) or protocol.",
	}
	add := func(with, shard string, c tlsconf.Counts) {
		for reason, n := range c {
			if r := tlsconf.Reason(reason); r == tlsconf.None {
				done.Samples = append(done.Samples, metrics.Sample{Value: float64(n), Labels: []string{with, shard}})
			} else {
				failed.Samples = append(failed.Samples, metrics.Sample{Value: float64(n), Labels: []string{with, shard, r.String()}})
			}
		}
	}
	add("clients", "", l.ClientHandshakes)
	for _, shard := range slices.Sorted(maps.Keys(l.ServerHandshakes)) {
		add("servers", shard, l.ServerHandshakes[shard])
	}
	failures := metrics.Family{Name: "password_command_failures", Type: metrics.Gauge, Labels: []string{"user", "host"},
		Help: "Failures of a user's password_command since it last succeeded. If it runs for several shards, this is the highest count."}
	for _, t := range l.PasswordCommands { // A command runs for each shard, and perhaps for each port. The labels do not tell these apart.
		labels := []string{t.User, t.Host}
		if i := slices.IndexFunc(failures.Samples, func(s metrics.Sample) bool { return slices.Equal(s.Labels, labels) }); i >= 0 {
			failures.Samples[i].Value = max(failures.Samples[i].Value, float64(t.Failures))
		} else {
			failures.Samples = append(failures.Samples, metrics.Sample{Value: float64(t.Failures), Labels: labels})
		}
	}
	expiry := metrics.Family{Name: "certificate_expiry_timestamp_seconds", Type: metrics.Gauge, Labels: []string{"with", "shard"},
		Help: "Earliest expiry time of the certificates that Fencepost presents to clients (label with=clients), or to the servers of a shard (with=servers)."}
	for shard, at := range l.CertificateExpiry {
		with := "servers"
		if shard == "" {
			with = "clients"
		}
		if !at.IsZero() {
			expiry.Samples = append(expiry.Samples, singleSample(float64(at.Unix()), with, shard)...)
		}
	}
	refused := metrics.Family{
		Name:   "logins_refused_total",
		Type:   metrics.Counter,
		Labels: []string{"sqlstate"},
		Help:   "Client connections that an error ended before their login was complete, by SQLSTATE. With like_pgbouncer, the label has the specific code even if the client got 08P01.",
	}
	for _, code := range slices.Sorted(maps.Keys(l.Refused)) {
		refused.Samples = append(refused.Samples, singleSample(float64(l.Refused[code]), code)...)
	}
	return []metrics.Family{done, failed, failures, expiry, refused}
}

func loopFamilies(loops []eventloop.Loop) []metrics.Family {
	type column struct {
		name, help string
		typ        metrics.Type
		value      func(*eventloop.Stats) float64
	}
	columns := []column{
		{"turns_total", "Events handled.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Turns) }},
		{"waits_total", "Times the event loop waited in the kernel for events.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Waits) }},
		{"wakeups_total", "Wake-ups from other threads.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Wakeups) }},
		{"posted_total", "Internal tasks queued for the event loop.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Posted) }},
		{"reads_total", "Reads from sockets.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Reads) }},
		{"writes_total", "Writes to sockets.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Writes) }},
		{"short_writes_total", "Writes to a socket that did not accept all the data at once, so that the rest was queued.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.ShortWrites) }},
		{"read_bytes_total", "Bytes read from sockets.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.BytesRead) }},
		{"written_bytes_total", "Bytes written to sockets.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.BytesWritten) }},
		{"panics_total", "Panics recovered.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.Panics) }},
		{"stale_events_total", "Events for connections already gone.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.StaleEvents) }},
		{"accept_failures_total", "Connections that could not be accepted.", metrics.Counter, func(s *eventloop.Stats) float64 { return float64(s.AcceptFailures) }},
		{"connections", "Open sockets.", metrics.Gauge, func(s *eventloop.Stats) float64 { return float64(s.Conns) }},
		{"tls_connections", "Open sockets with TLS, clients' and servers'.", metrics.Gauge, func(s *eventloop.Stats) float64 { return float64(s.Sealed) }},
		{"timers", "Armed timers.", metrics.Gauge, func(s *eventloop.Stats) float64 { return float64(s.Timers) }},
		{"queued_bytes", "Bytes waiting to be written to sockets.", metrics.Gauge, func(s *eventloop.Stats) float64 { return float64(s.QueuedBytes) }},
		{"heartbeat_age_seconds", "Time since the loop was last seen alive.", metrics.Gauge, func(s *eventloop.Stats) float64 {
			return max(time.Since(s.Heartbeat), 0).Seconds()
		}},
	}
	stats := make([]eventloop.Stats, len(loops))
	for i, l := range loops {
		stats[i] = l.Stats()
	}
	var all []metrics.Family
	for _, c := range columns {
		f := metrics.Family{Name: "loop_" + c.name, Help: c.help, Type: c.typ, Labels: []string{"loop"}}
		for i := range stats {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{strconv.Itoa(loops[i].Index())}, Value: c.value(&stats[i])})
		}
		all = append(all, f)
	}
	return all
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
