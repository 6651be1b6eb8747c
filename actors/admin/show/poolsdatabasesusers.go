package show

import (
	"cmp"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/config"
)

// poolRow is a pool with two of its settings.
type poolRow struct {
	*introspect.PoolStatus
	mode             string
	loadBalanceHosts any
}

var poolColumns = Columns[poolRow]{
	{"database", Text, func(p *poolRow) any { return p.Key.Database }},
	{"user", Text, func(p *poolRow) any { return p.Key.ServerUser }},
	{"cl_active", Int4, func(p *poolRow) any { return max(p.Clients-p.Waiting, 0) }},
	{"cl_waiting", Int4, func(p *poolRow) any { return p.Waiting }},
	{"cl_active_cancel_req", Int4, func(p *poolRow) any { return p.Cancelling }},
	{"cl_waiting_cancel_req", Int4, alwaysZero[poolRow]},
	{"sv_active", Int4, func(p *poolRow) any { return p.Servers[pool.Leased] }},
	{"sv_active_cancel", Int4, func(p *poolRow) any { return p.Cancelling }},
	{"sv_being_canceled", Int4, func(p *poolRow) any { return p.BeingCanceled }},
	{"sv_idle", Int4, func(p *poolRow) any { return p.Servers[pool.Idle] }},
	{"sv_used", Int4, func(p *poolRow) any { return p.Servers[pool.Cleaning] + p.Servers[pool.Closing] }},
	{"sv_tested", Int4, alwaysZero[poolRow]},
	{"sv_login", Int4, func(p *poolRow) any { return p.Servers[pool.Dialling] }},
	{"maxwait", Int4, func(p *poolRow) any { return wholeSeconds(p.Oldest) }},
	{"maxwait_us", Int4, func(p *poolRow) any { return subsecondMicros(p.Oldest) }},
	{"pool_mode", Text, func(p *poolRow) any { return p.mode }},
	{"load_balance_hosts", Text, func(p *poolRow) any { return p.loadBalanceHosts }},
}

var extraPoolColumns = Columns[poolRow]{
	{"congested", Int4, func(p *poolRow) any { return p.IsCongested }},
	{"cl_quick", Int4, func(p *poolRow) any { return p.Quick }},
	{"sv_quick", Int4, func(p *poolRow) any { return p.Extras }},
}

// showPools is SHOW POOLS. Every server connection but the shared LISTEN connections is counted in exactly one of the columns sv_active,
// sv_being_canceled, sv_idle, sv_used and sv_login. sv_used counts the connections that are being cleaned up after a client, or are being
// closed. sv_active_cancel and cl_active_cancel_req count cancel requests on their way to a server, which use no connection of the pool.
func showPools(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := introspect.CountConsoleSessions(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	var pools []poolRow
	for _, p := range introspect.MergeLanesByPool(rows) {
		row := poolRow{PoolStatus: p, loadBalanceHosts: loadBalanceHostsValue(x.Process.Config(), p.Key.Database)}
		if p.Spec != nil {
			row.mode = p.Spec.Mode
		}
		pools = append(pools, row)
	}
	console := &introspect.PoolStatus{Key: lane.PoolKey{Database: consoleDatabase, ServerUser: consoleDatabase}, Clients: own}
	pools = append(pools, poolRow{PoolStatus: console, mode: "statement", loadBalanceHosts: null{}})
	t := withFencepostColumns(x, poolColumns, extraPoolColumns).BuildTable(pools)
	t.sortByFirstTwoColumns()
	return t, nil
}

// sortByFirstTwoColumns orders rows by their first two columns.
func (t *Table) sortByFirstTwoColumns() {
	slices.SortStableFunc(t.rows, func(a, b []string) int {
		return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1]))
	})
}

// databaseRow is a database with its settings and its connection counts.
type databaseRow struct {
	name                 string
	section              *config.Database
	settings             config.PoolSettings
	host, port           any // NULL while there is no host to show, except for the console's port
	loadBalanceHosts     any
	servers              int
	clients, maxClients  int
	isPaused, isDisabled bool
}

var databaseColumns = Columns[databaseRow]{
	{"name", Text, func(d *databaseRow) any { return d.name }},
	{"host", Text, func(d *databaseRow) any { return d.host }},
	{"port", Int4, func(d *databaseRow) any { return d.port }},
	{"database", Text, func(d *databaseRow) any { return d.section.DBName }},
	{"force_user", Text, func(d *databaseRow) any { return NullIfEmpty(d.section.User) }},
	{"pool_size", Int4, func(d *databaseRow) any { return d.settings.Size }},
	{"min_pool_size", Int4, func(d *databaseRow) any { return d.settings.MinSize }},
	{"reserve_pool_size", Int4, func(d *databaseRow) any { return d.settings.Reserve }},
	{"server_lifetime", Int4, func(d *databaseRow) any { return wholeSeconds(d.settings.ServerLifetime) }},
	{"pool_mode", Text, func(d *databaseRow) any { return NullIfEmpty(string(d.section.PoolMode)) }},
	{"load_balance_hosts", Text, func(d *databaseRow) any { return d.loadBalanceHosts }},
	{"max_connections", Int4, func(d *databaseRow) any { return d.settings.MaxDBConnections }},
	{"current_connections", Int4, func(d *databaseRow) any { return d.servers }},
	{"max_client_connections", Int4, func(d *databaseRow) any { return d.maxClients }},
	{"current_client_connections", Int4, func(d *databaseRow) any { return d.clients }},
	{"paused", Int4, func(d *databaseRow) any { return d.isPaused }},
	{"disabled", Int4, func(d *databaseRow) any { return d.isDisabled }},
}

// showDatabases is SHOW DATABASES. It lists the databases in the settings, and the databases that match "*" and are in use or paused. The
// columns host and port come from hostsToShow.
func showDatabases(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := introspect.CountConsoleSessions(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cfg := x.Process.Config()
	elected := introspect.ElectedHosts(x.Context, x.Process, rows)
	clients := map[string]int{}
	for name := range cfg.Databases {
		if name != "*" {
			clients[name] = 0
		}
	}
	for _, name := range x.Orders.PausedDatabases() {
		clients[name] = 0
	}
	for i := range rows {
		clients[rows[i].Pool.Database] += rows[i].Clients
	}
	var databases []databaseRow
	for name, n := range clients {
		db, ok := cfg.Database(name)
		if !ok {
			continue // A reload has removed the database, and its last clients are leaving.
		}
		row := databaseRow{
			name:             name,
			section:          db,
			settings:         cfg.PoolSettings(db, ""),
			host:             null{},
			port:             null{},
			loadBalanceHosts: loadBalanceHostsValue(cfg, name),
			servers:          x.Process.ServerConnections(name),
			clients:          n,
			isPaused:         x.Orders.HasOwnPause(name),
		}
		if addr := hostsToShow(cfg, db, elected[db.Shard]); addr != "" {
			row.host, row.port = hostsAndPort(addr)
		}
		row.maxClients, _ = cfg.ClientLimits(db, "")
		_, row.isDisabled = x.DisabledDatabases.Load(name)
		databases = append(databases, row)
	}
	t := databaseColumns.BuildTable(append(databases, consoleDatabaseRow(&cfg.Fencepost, own)))
	t.sortByFirstTwoColumns()
	return t, nil
}

// consoleDatabaseRow describes the console's database, with the settings that PgBouncer shows for its own console.
func consoleDatabaseRow(f *config.Fencepost, clients int) databaseRow {
	return databaseRow{
		name:     consoleDatabase,
		section:  &config.Database{DBName: consoleDatabase, User: consoleDatabase, PoolMode: config.PoolStatement},
		settings: config.PoolSettings{Size: 2, ServerLifetime: f.ServerLifetime},
		host:     null{}, port: f.ListenPort, loadBalanceHosts: null{},
		clients: clients, maxClients: f.MaxDBClientConnections,
	}
}

// userRow is a user from the settings, with its connection counts and their limits.
type userRow struct {
	name                string
	section             *config.User
	servers, maxServers int
	clients, maxClients int
}

var userColumns = Columns[userRow]{
	{"name", Text, func(u *userRow) any { return u.name }},
	{"pool_size", Text, func(u *userRow) any { return emptyUnless(u.section.PoolSize.Set, u.section.PoolSize.Value) }},
	{"reserve_pool_size", Text, func(u *userRow) any {
		return emptyUnless(u.section.ReservePoolSize.Set, u.section.ReservePoolSize.Value)
	}},
	{"pool_mode", Text, func(u *userRow) any { return NullIfEmpty(string(u.section.PoolMode)) }},
	{"max_user_connections", Int4, func(u *userRow) any { return u.maxServers }},
	{"current_connections", Int4, func(u *userRow) any { return u.servers }},
	{"max_user_client_connections", Int4, func(u *userRow) any { return u.maxClients }},
	{"current_client_connections", Int4, func(u *userRow) any { return u.clients }},
}

// emptyUnless shows a size that is not set as an empty text instead of NULL, as PgBouncer does.
func emptyUnless(isSet bool, size int) any {
	if !isSet {
		return ""
	}
	return size
}

// showUsers is SHOW USERS. It lists the users in the settings. The column current_connections counts the server connections of the pools
// that log in as that user, in any state, without the shared LISTEN connections.
func showUsers(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cl, err := introspect.ClientRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	servers, attached := map[string]int{}, map[string]int{}
	for _, p := range introspect.MergeLanesByPool(rows) {
		servers[p.Key.ServerUser] += p.Size()
	}
	for i := range cl {
		if cl[i].State != clientStateEnded {
			attached[cl[i].User]++
		}
	}
	cfg := x.Process.Config()
	t := userColumns.BuildTable(nil)
	for name, u := range cfg.Users {
		_, maxClients := cfg.ClientLimits(&config.Database{}, name)
		userColumns.addRow(t, &userRow{name: name, section: u, servers: servers[name], maxServers: u.MaxUserConnections.Or(cfg.Fencepost.MaxUserConnections),
			clients: attached[name], maxClients: maxClients})
	}
	t.sortByFirstTwoColumns()
	return t, nil
}

var listColumns = Columns[namedValue]{
	{"list", Text, func(r *namedValue) any { return r.name }},
	{"items", Int4, func(r *namedValue) any { return r.value }},
}

// showLists is SHOW LISTS. The items for PgBouncer's free lists, DNS zones and DNS queries are always 0, because Fencepost has no such
// lists.
func showLists(x *Request) (*Table, error) {
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := introspect.CountConsoleSessions(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	all := introspect.MergeLanesByPool(rows)
	servers, attached := 0, own
	for _, p := range all {
		servers += p.Size()
		attached += p.Clients
	}
	cfg := x.Process.Config()
	used := int(x.Process.Clients())
	return listColumns.BuildTable([]namedValue{
		{"databases", countNamedDatabases(cfg) + 1}, {"users", len(cfg.Users)}, {"peers", len(cfg.Peers)}, {"pools", len(all) + 1}, {"peer_pools", 0},
		{"free_clients", 0}, {"used_clients", used}, {"login_clients", max(used-attached, 0)}, {"free_servers", 0},
		{"used_servers", servers}, {"dns_names", len(x.Process.WatchedHostNames())}, {"dns_zones", 0}, {"dns_queries", 0}, {"dns_pending", 0},
	}), nil
}

// countNamedDatabases returns the number of databases in the settings, not counting "*".
func countNamedDatabases(cfg *config.Config) int {
	n := len(cfg.Databases)
	if _, ok := cfg.Databases["*"]; ok {
		n--
	}
	return n
}

// hostsToShow returns the hosts that SHOW DATABASES shows for a database. Normally that is the primary, or "" while there is none.
// PgBouncer's tools expect the servers that the database uses, and a port that is never NULL. With like_pgbouncer, it therefore returns all
// configured hosts of a monitored shard if there is no primary, or if the database's target is not the primary.
func hostsToShow(cfg *config.Config, db *config.Database, primary string) string {
	shard := cfg.Shards[db.Shard]
	usesPrimary := primary != "" && db.Target == config.TargetReadWrite
	if usesPrimary || !cfg.Fencepost.LikePgBouncer || !shard.IsMonitored() || len(shard.Hosts) == 0 {
		return primary
	}
	return strings.Join(shard.Addrs(), ",")
}

// loadBalanceHostsValue returns the value of the column load_balance_hosts. It is NULL unless the database's shard is unmonitored and has
// several hosts to balance among.
func loadBalanceHostsValue(cfg *config.Config, database string) any {
	if db, ok := cfg.Database(database); ok {
		if s := cfg.Shards[db.Shard]; s != nil && !s.IsMonitored() && len(s.Hosts) > 1 {
			return string(cmp.Or(db.LoadBalanceHosts, "round-robin"))
		}
	}
	return null{}
}

// hostsAndPort splits an address, or a list of them, into the columns host and port. The port of a list is that of its last address.
func hostsAndPort(list string) (string, int) {
	hosts, port := strings.Split(list, ","), uint16(0)
	for i, addr := range hosts {
		hosts[i], port = config.Host{Addr: addr}.HostPort()
	}
	return strings.Join(hosts, ","), int(port)
}
