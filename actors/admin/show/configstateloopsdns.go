package show

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/config"
	"fencepost/internal/eventloop"
)

// VersionTable is SHOW VERSION.
func VersionTable(x *Request) *Table {
	version := "Fencepost " + x.Process.Version()
	if x.Process.Config().Fencepost.LikePgBouncer {
		// Netdata looks for the word PgBouncer, and refuses to work unless the first version number is above 1.8.0.
		version = "PgBouncer 1.26.0 compatible, " + version
	}
	return SingleValueTable("version", Text, version)
}

var configColumns = Columns[config.Row]{
	{"key", Text, func(r *config.Row) any { return r.Key }},
	{"value", Text, func(r *config.Row) any { return r.Value }},
	{"default", Text, func(r *config.Row) any { return r.Default }},
	{"changeable", Text, func(r *config.Row) any { return humanize.YesNo(r.Changeable) }},
}

func showConfig(x *Request) *Table { return configColumns.BuildTable(x.Process.Config().Rows()) }

// peerRow is a peer that is configured in the settings.
type peerRow struct {
	id   int
	host string
	port uint16
}

var peerColumns = Columns[peerRow]{
	{"peer_id", Int4, func(p *peerRow) any { return p.id }},
	{"host", Text, func(p *peerRow) any { return p.host }},
	{"port", Int4, func(p *peerRow) any { return int(p.port) }},
	{"pool_size", Int4, func(*peerRow) any { return null{} }},
}

// showPeers is SHOW PEERS. It lists the peers in the settings, and not the members of a fleet, which SHOW FLEET lists. The column pool_size
// has no meaning in Fencepost.
func showPeers(x *Request) *Table {
	t := peerColumns.BuildTable(nil)
	peers := x.Process.Config().Peers
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		host, port := config.Host{Addr: peers[id].Addr}.HostPort()
		peerColumns.addRow(t, &peerRow{id: id, host: host, port: port})
	}
	return t
}

var stateColumns = Columns[namedValue]{
	{"key", Text, func(r *namedValue) any { return r.name }},
	{"value", Text, func(r *namedValue) any { return r.value }},
}

// showState is SHOW STATE. The row paused refers to a PAUSE of all databases. SHOW DATABASES shows the pauses of single databases.
func showState(x *Request) *Table {
	paused, suspended := x.Orders.HasOwnPause(""), x.Orders.IsSuspended()
	return stateColumns.BuildTable([]namedValue{
		{"active", humanize.YesNo(!paused && !suspended)},
		{"paused", humanize.YesNo(paused)},
		{"suspended", humanize.YesNo(suspended)},
	})
}

// loopRow is an event loop's counters with the number of the loop.
type loopRow struct {
	eventloop.Stats
	index int
}

var loopColumns = Columns[loopRow]{
	{"loop", Int4, func(l *loopRow) any { return l.index }},
	{"heartbeat_age_us", Int8, func(l *loopRow) any { return max(time.Since(l.Heartbeat), 0).Microseconds() }},
	{"connections", Int8, func(l *loopRow) any { return l.Conns }},
	{"timers", Int8, func(l *loopRow) any { return l.Timers }},
	{"queued_bytes", Int8, func(l *loopRow) any { return l.QueuedBytes }},
	{"turns", Int8, func(l *loopRow) any { return l.Turns }},
	{"waits", Int8, func(l *loopRow) any { return l.Waits }},
	{"wakeups", Int8, func(l *loopRow) any { return l.Wakeups }},
	{"posted", Int8, func(l *loopRow) any { return l.Posted }},
	{"reads", Int8, func(l *loopRow) any { return l.Reads }},
	{"writes", Int8, func(l *loopRow) any { return l.Writes }},
	{"short_writes", Int8, func(l *loopRow) any { return l.ShortWrites }},
	{"bytes_read", Int8, func(l *loopRow) any { return l.BytesRead }},
	{"bytes_written", Int8, func(l *loopRow) any { return l.BytesWritten }},
	{"panics", Int8, func(l *loopRow) any { return l.Panics }},
	{"stale_events", Int8, func(l *loopRow) any { return l.StaleEvents }},
	{"accept_failures", Int8, func(l *loopRow) any { return l.AcceptFailures }},
	{"kind", Text, func(l *loopRow) any { return string(l.Kind) }},
	{"bundles", Int8, func(l *loopRow) any { return l.Bundles }},
}

// showLoops is SHOW LOOPS, which PgBouncer does not have. It lists each event loop's counters since the start. The column heartbeat_age_us
// is how long ago the loop was last seen alive.
func showLoops(x *Request) *Table {
	t := loopColumns.BuildTable(nil)
	for _, l := range x.Process.Loops() {
		loopColumns.addRow(t, &loopRow{Stats: l.Stats(), index: l.Index()})
	}
	return t
}

// dnsHostRow is a host name with the result of its last DNS lookup.
type dnsHostRow struct {
	introspect.DNSAnswer
	hostname string
}

var dnsHostColumns = Columns[dnsHostRow]{
	{"hostname", Text, func(h *dnsHostRow) any { return h.hostname }},
	{"ttl", Int8, func(h *dnsHostRow) any { return wholeSeconds(max(time.Until(h.NextLookup), 0)) }},
	{"addrs", Text, (*dnsHostRow).addresses},
}

func (h *dnsHostRow) addresses() any {
	var addrs []string
	for _, a := range h.Addrs {
		addrs = append(addrs, a.String())
	}
	return strings.Join(addrs, ",")
}

// showDNSHosts is SHOW DNS_HOSTS: the names of hosts with the role any. ttl is the time to the next lookup, in seconds.
func showDNSHosts(x *Request) *Table {
	t := dnsHostColumns.BuildTable(nil)
	for name, n := range x.Process.WatchedHostNames() {
		dnsHostColumns.addRow(t, &dnsHostRow{DNSAnswer: n, hostname: name})
	}
	t.sortByFirstTwoColumns()
	return t
}
