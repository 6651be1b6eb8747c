package show

import (
	"cmp"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane/pool"
	"fencepost/internal/config"
)

// showPools is SHOW POOLS. Every server connection is in exactly one of the columns sv_active, sv_being_canceled,
// sv_idle, sv_used and sv_login. sv_used are those being cleaned after a client or being closed. sv_active_cancel and
// cl_active_cancel_req are cancel requests on their way to a server, which take no connection of the pool.
func showPools(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := survey.Consoles(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: "ssiiiiiiiiiiiiissiii", Names: []string{"database", "user", "cl_active", "cl_waiting",
		"cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active", "sv_active_cancel", "sv_being_canceled", "sv_idle",
		"sv_used", "sv_tested", "sv_login", "maxwait", "maxwait_us", "pool_mode", "load_balance_hosts", "congested", "cl_quick", "sv_quick"}}
	for _, p := range survey.Pools(rows) {
		mode := ""
		if p.Spec != nil {
			mode = p.Spec.Mode
		}
		t.Add(p.Key.Database, p.Key.ServerUser, max(p.Clients-p.Waiting, 0), p.Waiting, p.Cancelling, 0,
			p.Servers[pool.Leased], p.Cancelling, p.BeingCanceled, p.Servers[pool.Idle],
			p.Servers[pool.Cleaning]+p.Servers[pool.Closing], 0, p.Servers[pool.Dialling],
			whole(p.Oldest), micros(p.Oldest), mode, hostOrder(x.Process.Config(), p.Key.Database), p.IsCongested, p.Quick, p.Extras)
	}
	t.Add(consoleDatabase, consoleDatabase, own, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, "statement", null{}, 0, 0, 0)
	t.sort()
	return x.ownColumns(t, slices.Index(t.Names, "congested")), nil
}

// sort orders rows by their first two columns.
func (t *Table) sort() {
	slices.SortStableFunc(t.rows, func(a, b []string) int {
		return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1]))
	})
}

// showDatabases is SHOW DATABASES: those in the settings, and those that are used or paused by way of "*". host and port
// are those of hostsToShow.
func showDatabases(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := survey.Consoles(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cfg := x.Process.Config()
	elected := survey.ElectedHosts(x.Context, x.Process, rows)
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
	t := &Table{Columns: "ssissiiiissiiiiii", Names: []string{"name", "host", "port", "database", "force_user", "pool_size",
		"min_pool_size", "reserve_pool_size", "server_lifetime", "pool_mode", "load_balance_hosts", "max_connections",
		"current_connections", "max_client_connections", "current_client_connections", "paused", "disabled"}}
	for name, n := range clients {
		db, ok := cfg.Database(name)
		if !ok {
			continue // removed by a reload, its last clients are leaving
		}
		var host, port any = null{}, null{}
		if addr := hostsToShow(cfg, db, elected[db.Shard]); addr != "" {
			host, port = hostsAndPort(addr)
		}
		set := cfg.PoolSettings(db, "")
		most, _ := cfg.ClientLimits(db, "")
		_, disabled := x.Disabled.Load(name)
		t.Add(name, host, port, db.DBName, OrNull(db.User), set.Size, set.MinSize, set.Reserve, whole(set.ServerLifetime),
			OrNull(string(db.PoolMode)), hostOrder(cfg, name), set.MaxDBConnections, x.Process.ServerConnections(name), most, n, x.Orders.IsPaused(name), disabled)
	}
	f := &cfg.Fencepost
	t.Add(consoleDatabase, null{}, f.ListenPort, consoleDatabase, consoleDatabase, 2, 0, 0, whole(f.ServerLifetime), "statement",
		null{}, 0, 0, f.MaxDBClientConnections, own, false, false)
	t.sort()
	return t, nil
}

// showUsers is SHOW USERS: those in the settings. current_connections are server connections logged in as that user.
func showUsers(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cl, err := survey.Clients(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	servers, attached := map[string]int{}, map[string]int{}
	for _, p := range survey.Pools(rows) {
		servers[p.Key.ServerUser] += p.Size()
	}
	for i := range cl {
		if cl[i].State != ended {
			attached[cl[i].User]++
		}
	}
	t := &Table{Columns: "ssssiiii", Names: []string{"name", "pool_size", "reserve_pool_size", "pool_mode",
		"max_user_connections", "current_connections", "max_user_client_connections", "current_client_connections"}}
	for name, u := range x.Process.Config().Users {
		size, reserve := "", ""
		if u.ReservePoolSize.Set {
			reserve = text(u.ReservePoolSize.Value)
		}
		if u.PoolSize.Set {
			size = text(u.PoolSize.Value)
		}
		_, most := x.Process.Config().ClientLimits(&config.Database{}, name)
		t.Add(name, size, reserve, OrNull(string(u.PoolMode)), u.MaxUserConnections.Or(x.Process.Config().Fencepost.MaxUserConnections), servers[name], most, attached[name])
	}
	t.sort()
	return t, nil
}

// showLists is SHOW LISTS. What PgBouncer keeps in free lists and DNS caches does not exist here and is 0.
func showLists(x *Request) (*Table, error) {
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	own, err := survey.Consoles(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	all := survey.Pools(rows)
	servers, attached := 0, own
	for _, p := range all {
		servers += p.Size()
		attached += p.Clients
	}
	cfg := x.Process.Config()
	used := int(x.Process.Clients())
	t := &Table{Columns: "si", Names: []string{"list", "items"}}
	for _, r := range []struct {
		list  string
		items int
	}{
		{"databases", listed(cfg) + 1}, {"users", len(cfg.Users)}, {"peers", len(cfg.Peers)}, {"pools", len(all) + 1}, {"peer_pools", 0},
		{"free_clients", 0}, {"used_clients", used}, {"login_clients", max(used-attached, 0)}, {"free_servers", 0},
		{"used_servers", servers}, {"dns_names", len(x.Process.Names())}, {"dns_zones", 0}, {"dns_queries", 0}, {"dns_pending", 0},
	} {
		t.Add(r.list, r.items)
	}
	return t, nil
}

// listed is the number of databases in the settings that have a name.
func listed(cfg *config.Config) int {
	n := len(cfg.Databases)
	if _, ok := cfg.Databases["*"]; ok {
		n--
	}
	return n
}

// hostsToShow returns a database's primary, "" while there is none. PgBouncer's tools expect the servers that the database uses, and a
// port that is never NULL. So with like_pgbouncer, the listed hosts replace a primary that is missing or is not the target.
func hostsToShow(cfg *config.Config, db *config.Database, primary string) string {
	shard := cfg.Shards[db.Shard]
	usesPrimary := primary != "" && db.Target == config.TargetReadWrite
	if usesPrimary || !cfg.Fencepost.LikePgBouncer || !shard.HasRoles() || len(shard.Hosts) == 0 {
		return primary
	}
	return strings.Join(shard.Addrs(), ",")
}

// hostOrder is the column load_balance_hosts: NULL unless hosts take turns.
func hostOrder(cfg *config.Config, database string) any {
	if db, ok := cfg.Database(database); ok {
		if s := cfg.Shards[db.Shard]; s != nil && !s.HasRoles() && len(s.Hosts) > 1 {
			return string(cmp.Or(db.LoadBalanceHosts, "round-robin"))
		}
	}
	return null{}
}

// hostsAndPort splits an address, or a list of them, into the columns host and port.
func hostsAndPort(list string) (string, int) {
	hosts, port := strings.Split(list, ","), uint16(0)
	for i, addr := range hosts {
		hosts[i], port = config.Host{Addr: addr}.HostPort()
	}
	return strings.Join(hosts, ","), int(port)
}
