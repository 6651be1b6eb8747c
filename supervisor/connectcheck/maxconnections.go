package connectcheck

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/config"
)

// nonPoolConnections is how many connections a member opens to a server outside its pools (docs/sizing.md). Besides the connections for
// cancel requests, it has two for monitoring, two for catalogs and one for locks.
const nonPoolConnections = backend.MaxSideConnections + 5

// serverCapacity is how many connections one server accepts.
type serverCapacity struct {
	// hosts has the server's names in the settings. A per-server limit applies to each name separately.
	hosts                    []string
	maxConnections, reserved int
}

func (r serverCapacity) usableConnections() int { return r.maxConnections - r.reserved }

// serverCapacities returns one entry for each server that has reported its max_connections.
func serverCapacities(attempts []*loginAttempt) (capacities []serverCapacity) {
	checked := map[string]bool{}
	for _, v := range attempts {
		if v.settings.maxConnections == 0 || checked[v.host] {
			continue
		}
		hosts := v.hostsOfServer(attempts)
		for _, host := range hosts {
			checked[host] = true
		}
		capacities = append(capacities, serverCapacity{hosts, v.settings.maxConnections, v.settings.reservedConnections})
	}
	return capacities
}

// checkCapacity warns of each server that accepts fewer connections than Fencepost may open under the settings.
func (r *report) checkCapacity(cfg *config.Config, capacities []serverCapacity) {
	for _, capacity := range capacities {
		if needed, explanation := neededConnections(cfg, capacity.hosts); needed > capacity.usableConnections() {
			r.warn(capacity.hosts[0], "max_connections is %d, of which %d are reserved, but %s, or raise max_connections (docs/sizing.md)",
				capacity.maxConnections, capacity.reserved, explanation)
		}
	}
	if proposal := proposeFleetLimit(cfg.Fleet, capacities); proposal != "" {
		r.printLine("fleet: %s", proposal)
	}
}

// neededConnections returns how many connections all members together may open to the server with the given names. The explanation shows
// the parts of that sum, and how to lower it.
func neededConnections(cfg *config.Config, hosts []string) (needed int, explanation string) {
	const ofPools = "%s may open %d pooled connections and %d others. Lower the pool sizes, set %s"
	pooled := maxPooledConnections(cfg, hosts)
	if cfg.Fleet == nil {
		return pooled + nonPoolConnections, fmt.Sprintf(ofPools, "Fencepost", pooled, nonPoolConnections, "max_server_connections")
	}
	members := cfg.Fleet.Size
	others := members * nonPoolConnections
	if limit := len(hosts) * cfg.Fleet.MaxServerConnections; limit > 0 {
		ofFleet := min(members*pooled, limit)
		return ofFleet + others, fmt.Sprintf("the fleet may open %d pooled connections and %d others. Lower fleet_max_server_connections", ofFleet, others)
	}
	who := "Fencepost"
	if members > 1 {
		who = fmt.Sprintf("each of %d members", members)
	}
	return members*pooled + others, fmt.Sprintf(ofPools, who, pooled, nonPoolConnections, "fleet_max_server_connections")
}

// proposeFleetLimit names the highest fleet_max_server_connections that fits all servers. It returns "" if the setting fits already, or
// if no value would give each member a connection.
func proposeFleetLimit(fleet *config.Fleet, capacities []serverCapacity) string {
	if fleet == nil || len(capacities) == 0 {
		return ""
	}
	processes := fleet.Size + 1 // An old and a new process can run together during a restart.
	limitFor := func(r serverCapacity) int {
		return (r.usableConnections() - processes*nonPoolConnections) / len(r.hosts)
	}
	smallest := slices.MinFunc(capacities, func(a, b serverCapacity) int { return cmp.Compare(limitFor(a), limitFor(b)) })
	limit := limitFor(smallest)
	fitsAlready := fleet.MaxServerConnections > 0 && fleet.MaxServerConnections <= limit
	if fitsAlready || limit < processes {
		return ""
	}
	return fmt.Sprintf("max_connections = %d at %s has room for fleet_max_server_connections = %d with up to %d members. "+
		"Subtract what other programs need (docs/sizing.md)", smallest.maxConnections, smallest.hosts[0], limit, processes)
}

// hostsOfServer returns all hosts of the settings that lead to the same server as this attempt, such as a name and an address.
func (v *loginAttempt) hostsOfServer(attempts []*loginAttempt) []string {
	hosts := []string{v.host}
	for _, other := range attempts {
		isSameStart := !v.identity.Started.IsZero() && v.identity.Started.Equal(other.identity.Started)
		isSameServer := isSameStart && v.identity.SystemID == other.identity.SystemID
		if isSameServer && !slices.Contains(hosts, other.host) {
			hosts = append(hosts, other.host)
		}
	}
	return hosts
}

// maxPooledConnections returns how many connections the pools of one member may open to a server. It counts only the pools that the
// settings show: "*" counts as one database, and users that only auth_query knows are not counted.
func maxPooledConnections(cfg *config.Config, hosts []string) int {
	isServer := func(host string) bool { return slices.Contains(hosts, host) }
	byDatabase := 0
	ofUser, userLimit := map[string]int{}, map[string]int{}
	for _, db := range cfg.Databases {
		if !slices.ContainsFunc(cfg.Shards[db.Shard].Addrs(), isServer) {
			continue
		}
		ofDatabase := 0
		for _, user := range poolUsers(cfg, db) {
			p := cfg.PoolSettings(db, user)
			size := p.Size + p.Quick
			if cfg.Fencepost.ReservePoolTimeout > 0 {
				size += p.Reserve
			}
			ofDatabase = capAtLimit(ofDatabase+size, p.MaxDBConnections)
			ofUser[user] += size
			userLimit[user] = p.MaxUserConnections
		}
		byDatabase += ofDatabase
	}
	byUser := 0
	for user, n := range ofUser {
		byUser += capAtLimit(n, userLimit[user])
	}
	return capAtLimit(min(byDatabase, byUser, cfg.Fencepost.MaxClientConn), len(hosts)*cfg.Fencepost.MaxServerConnections)
}

// capAtLimit applies a limit of the settings, where 0 means none.
func capAtLimit(n, limit int) int { return min(n, cmp.Or(limit, n)) }

// poolUsers returns the server users for which a database is likely to have a pool. "" stands for a user that the settings do not list. A
// database with a forced user has only that user. Otherwise, users of the console, of monitors and of auth_query count only if they have a
// pool size of their own.
func poolUsers(cfg *config.Config, db *config.Database) (users []string) {
	if db.User != "" {
		return []string{db.User}
	}
	f := &cfg.Fencepost
	special := slices.Concat(f.AdminUsers, f.StatsUsers, []string{f.AuthUser, db.AuthUser, cfg.Shards[db.Shard].MonitorUser})
	for name, u := range cfg.Users {
		hasOwnSize := u.PoolSize.Or(0) > 0
		if hasOwnSize || !slices.Contains(special, name) {
			users = append(users, name)
		}
	}
	if users == nil {
		return []string{""}
	}
	return users
}
