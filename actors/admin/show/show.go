// Package show builds the tables of the console's SHOW commands. The status page takes its rows from the same tables. The figures come from
// package introspect, and the findings about problems come from package diagnosis.
package show

import (
	"context"
	"sync"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/orders"
)

// Request is one SHOW command, with everything that is needed to build its table.
type Request struct {
	// Context ends when the client cancels the command, or when the timeout for the actors' replies expires.
	Context context.Context
	// Application is the client's application_name.
	Application string
	// SendNotice sends the client a notice before the table.
	SendNotice func(text string)

	Process      introspect.Process
	Orders       *orders.Orders
	StatsHistory *StatsHistory
	// DisabledDatabases has the names of the databases that take no new clients.
	DisabledDatabases *sync.Map
}

// consoleDatabase is the database name under which the console appears in its own results, as in PgBouncer.
const consoleDatabase = "pgbouncer"

// TableBuilders maps the lower-case name after SHOW to the function that builds the result. A nil function means that the command is
// recognized but not available.
var TableBuilders = map[string]func(x *Request) (*Table, error){
	"active_sockets": showSockets,
	"catalog":        withNilError(showCatalog),
	"channels":       showChannels,
	"clients":        showClients,
	"config":         withNilError(showConfig),
	"databases":      showDatabases,
	"dns_hosts":      withNilError(showDNSHosts),
	"dns_zones":      emptyTableBuilder(dnsZoneColumns),
	"elections":      withNilError(showElections),
	"evidence":       showEvidence,
	"explanations":   withNilError(showExplanations),
	"failovers":      withNilError(showFailovers),
	"fds":            nil,
	"findings":       withNilError(showFindings),
	"fleet":          showFleet,
	"latency":        showLatency,
	"lists":          showLists,
	"loops":          withNilError(showLoops),
	"mem":            emptyTableBuilder(memColumns),
	"peer_pools":     emptyTableBuilder(peerPoolColumns),
	"peers":          withNilError(showPeers),
	"pools":          showPools,
	"reads":          showReads,
	"replication":    withNilError(showReplication),
	"servers":        showServers,
	"shards":         withNilError(showShards),
	"sockets":        showSockets,
	"sources":        withNilError(showSources),
	"state":          withNilError(showState),
	"stats":          showStats,
	"stats_averages": showStatsAverages,
	"stats_totals":   showStatsTotals,
	"tokens":         withNilError(showTokens),
	"totals":         showTotals,
	"users":          showUsers,
	"version":        withNilError(VersionTable),
	"waiters":        showWaiters,
}

// ScopedTableBuilders is like TableBuilders, for the SHOW commands that take an introspect.ReportScope.
var ScopedTableBuilders = map[string]func(*Request, introspect.ReportScope) (*Table, error){"holders": showHolders, "queries": showQueries}

// withNilError adapts a builder that cannot fail to the signature of TableBuilders.
func withNilError(build func(*Request) *Table) func(*Request) (*Table, error) {
	return func(x *Request) (*Table, error) { return build(x), nil }
}

// emptyTableBuilder returns a builder for a PgBouncer table that never has rows in Fencepost. Fencepost forwards cancels to peers without a
// pool, does not watch DNS zones, and has no allocator of its own.
func emptyTableBuilder(columns Columns[struct{}]) func(*Request) (*Table, error) {
	return func(*Request) (*Table, error) { return columns.BuildTable(nil), nil }
}

var dnsZoneColumns = Columns[struct{}]{
	{"zonename", Text, nil},
	{"serial", Int8, nil},
	{"count", Int4, nil},
}

var memColumns = Columns[struct{}]{
	{"name", Text, nil},
	{"size", Int4, nil},
	{"used", Int4, nil},
	{"free", Int4, nil},
	{"memtotal", Int4, nil},
}

var peerPoolColumns = Columns[struct{}]{
	{"peer_id", Int4, nil},
	{"cl_active_cancel_req", Int4, nil},
	{"cl_waiting_cancel_req", Int4, nil},
	{"sv_active_cancel", Int4, nil},
	{"sv_login", Int4, nil},
}
