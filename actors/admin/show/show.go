// Package show builds the tables of the console's SHOW commands. The status page takes its rows from the same tables.
// The figures come from package survey, and what is wrong from package diagnosis.
package show

import (
	"context"
	"sync"

	"fencepost/actors/admin/orders"
	"fencepost/actors/admin/survey"
)

// Request is one SHOW command, with all that its table may need.
type Request struct {
	// Context ends when the client cancels the command or leaves, or when the time for the answers is over.
	Context context.Context
	// Application is the client's application_name.
	Application string
	// Notice sends the client a remark before the table.
	Notice func(text string)

	Process survey.Process
	Orders  *orders.Orders
	History *History
	// Disabled has the names of the databases that take no new clients.
	Disabled *sync.Map
}

// consoleDatabase is the name the console goes by in its own results, as in PgBouncer's.
const consoleDatabase = "pgbouncer"

// Tables are the results of SHOW by name, in lower case.
var Tables = map[string]func(x *Request) (*Table, error){
	"active_sockets": showSockets,
	"catalog":        always(showCatalog),
	"channels":       showChannels,
	"clients":        showClients,
	"config":         always(showConfig),
	"databases":      showDatabases,
	"dns_hosts":      always(showDNSHosts),
	"dns_zones":      empty("sqi", "zonename", "serial", "count"),
	"elections":      always(showElections),
	"evidence":       showEvidence,
	"explanations":   always(showExplanations),
	"failovers":      always(showFailovers),
	"fds":            nil,
	"findings":       always(showFindings),
	"fleet":          showFleet,
	"latency":        showLatency,
	"lists":          showLists,
	"loops":          always(showLoops),
	"mem":            empty("siiii", "name", "size", "used", "free", "memtotal"),
	"peer_pools":     empty("iiiii", "peer_id", "cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active_cancel", "sv_login"),
	"peers":          always(showPeers),
	"pools":          showPools,
	"reads":          showReads,
	"replication":    always(showReplication),
	"servers":        showServers,
	"shards":         always(showShards),
	"sockets":        showSockets,
	"sources":        always(showSources),
	"state":          always(showState),
	"stats":          showStats,
	"stats_averages": showStatsAverages,
	"stats_totals":   showStatsTotals,
	"tokens":         always(showTokens),
	"totals":         showTotals,
	"users":          showUsers,
	"version":        always(Version),
	"waiters":        showWaiters,
}

// ScopedTables are those that take a Scope.
var ScopedTables = map[string]func(*Request, survey.Scope) (*Table, error){"holders": showHolders, "queries": showQueries}

// always adapts a SHOW that cannot fail.
func always(build func(*Request) *Table) func(*Request) (*Table, error) {
	return func(x *Request) (*Table, error) { return build(x), nil }
}

// empty is a result that never has rows here: cancels go to peers without a pool, and there is neither a watch on DNS zones nor an allocator of our own.
func empty(columns string, names ...string) func(*Request) (*Table, error) {
	return func(*Request) (*Table, error) { return &Table{Columns: columns, Names: names}, nil }
}
