package admin

import (
	"context"
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// shows are the results of SHOW by name, in lower case.
var shows = map[string]func(x *execution) (*table, error){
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
	"version":        always(showVersion),
	"waiters":        showWaiters,
}

// scopedShows are those that take a Scope.
var scopedShows = map[string]func(*execution, Scope) (*table, error){"holders": showHolders, "queries": showQueries}

// always adapts a SHOW that cannot fail.
func always(build func(*execution) *table) func(*execution) (*table, error) {
	return func(x *execution) (*table, error) { return build(x), nil }
}

// empty is a result that never has rows here: cancels go to peers without a pool, and there is neither a watch on DNS zones nor an allocator of our own.
func empty(columns string, names ...string) func(*execution) (*table, error) {
	return func(*execution) (*table, error) { return &table{columns: columns, names: names}, nil }
}

func show(x *execution, s statement) error {
	if t := parameter(s.args()); t != nil {
		x.out = t.encode(x.out, "SHOW")
		return nil
	}
	args := s.args()
	if len(args) == 0 || args[0].kind != 'w' {
		return pgerr.ConsoleSyntax(s.text)
	}
	name := strings.ToLower(args[0].text)
	if name == "help" && len(args) == 1 {
		x.out = wire.AppendNotice(x.out, &pgerr.Error{Code: pgerr.SuccessfulCompletion, Message: "Console usage", Detail: help})
		return x.done("SHOW")
	}
	build, ok := shows[name]
	switch scoped := scopedShows[name]; {
	case scoped != nil:
		sc, err := scope(s, name == "queries")
		if err != nil {
			return err
		}
		build = func(x *execution) (*table, error) { return scoped(x, sc) }
	case !ok || len(args) > 1:
		return pgerr.ConsoleSyntax(s.text)
	case build == nil:
		return pgerr.FeatureNotSupported("SHOW " + strings.ToUpper(name) + " is not available")
	}
	t, err := build(x)
	if x.ctx.Err() != nil { // then answers are missing because the session has ended
		return context.Cause(x.ctx)
	}
	if err != nil {
		return err
	}
	x.out = t.encode(x.out, "SHOW")
	return nil
}

const help = `
	SHOW HELP|CONFIG|DATABASES|POOLS|CLIENTS|SERVERS|USERS|VERSION
	SHOW PEERS|PEER_POOLS
	SHOW LISTS|STATE|LOOPS
	SHOW SOCKETS|ACTIVE_SOCKETS|MEM
	SHOW HOLDERS [FLEET]
	SHOW WAITERS
	SHOW QUERIES [BY APPLICATION] [FLEET]
	SHOW CHANNELS|CATALOG|READS
	SHOW TOKENS
	SHOW SHARDS|REPLICATION|ELECTIONS|FAILOVERS|EXPLANATIONS|SOURCES
	SHOW FLEET|EVIDENCE
	SHOW DNS_HOSTS|DNS_ZONES
	SHOW STATS|STATS_TOTALS|STATS_AVERAGES|TOTALS|LATENCY
	RESET QUERIES [FLEET]
	RELOAD [FLEET]
	PAUSE [<db>] [FLEET [WITHOUT <member>, ...]] [WITH FORCE]
	RESUME [<db>] [FLEET]
	RECONNECT [<db>] [FLEET]
	RECONNECT_CLIENTS <db> [<seconds>] [FLEET]
	WAIT_CLOSE [<db>]
	SUSPEND
	KILL [<db>]
	KILL_CLIENT <client_id>
	DISABLE|ENABLE <db>
	SET <key> = <value>
	FORGET <shard> [FLEET]
	ACCEPT <shard> ['<host:port>']
	ACKNOWLEDGE <shard> '<WAL position>'
	SWITCHOVER <shard> [<seconds>] [WITHOUT <member>, ...] [WITH FORCE]
	DISMISS <member>
	DRAIN
	SHUTDOWN
	SHUTDOWN WAIT_FOR_SERVERS|WAIT_FOR_CLIENTS`
