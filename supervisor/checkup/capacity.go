package checkup

import (
	"cmp"
	"fmt"
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/config"
)

// ownConnections is how many connections a member opens to a server outside its pools (docs/sizing.md). Besides those for cancels, it has
// two for monitoring, two for catalogs and one for locks.
const ownConnections = backend.MaxSideConnections + 5

// serverRoom is what one server has room for.
type serverRoom struct {
	// hosts has its names in the settings. A limit for each server applies to each of them separately.
	hosts                    []string
	maxConnections, reserved int
}

func (r serverRoom) usable() int { return r.maxConnections - r.reserved }

// roomOfServers has each server once, if it has told its max_connections.
func roomOfServers(visits []*visit) (rooms []serverRoom) {
	checked := map[string]bool{}
	for _, v := range visits {
		if v.settings.maxConnections == 0 || checked[v.host] {
			continue
		}
		hosts := v.hostsOfServer(visits)
		for _, host := range hosts {
			checked[host] = true
		}
		rooms = append(rooms, serverRoom{hosts, v.settings.maxConnections, v.settings.reservedConnections})
	}
	return rooms
}

// checkCapacity warns of each server that has room for fewer connections than the settings may open.
func (r *report) checkCapacity(cfg *config.Config, rooms []serverRoom) {
	for _, room := range rooms {
		if needed, explanation := neededConnections(cfg, room.hosts); needed > room.usable() {
			r.warn(room.hosts[0], "max_connections is %d, of which %d are reserved, but %s, or raise max_connections (docs/sizing.md)",
				room.maxConnections, room.reserved, explanation)
		}
	}
	if proposal := proposeFleetLimit(cfg.Fleet, rooms); proposal != "" {
		r.say("fleet: %s", proposal)
	}
}

// neededConnections is how many connections all members may open to a server. The explanation has the sum, and how to lower it.
func neededConnections(cfg *config.Config, hosts []string) (needed int, explanation string) {
	const ofPools = "%s may open %d pooled connections and %d others. Lower the pool sizes, set %s"
	pooled := pooledConnections(cfg, hosts)
	if cfg.Fleet == nil {
		return pooled + ownConnections, fmt.Sprintf(ofPools, "Fencepost", pooled, ownConnections, "max_server_connections")
	}
	members := cfg.Fleet.Size
	others := members * ownConnections
	if limit := len(hosts) * cfg.Fleet.MaxServerConnections; limit > 0 {
		ofFleet := min(members*pooled, limit)
		return ofFleet + others, fmt.Sprintf("the fleet may open %d pooled connections and %d others. Lower fleet_max_server_connections", ofFleet, others)
	}
	who := "Fencepost"
	if members > 1 {
		who = fmt.Sprintf("each of %d members", members)
	}
	return members*pooled + others, fmt.Sprintf(ofPools, who, pooled, ownConnections, "fleet_max_server_connections")
}

// proposeFleetLimit names the highest fleet_max_server_connections that fits all servers. It returns "" if the setting fits already, or
// if no value would give each member a connection.
func proposeFleetLimit(fleet *config.Fleet, rooms []serverRoom) string {
	if fleet == nil || len(rooms) == 0 {
		return ""
	}
	processes := fleet.Size + 1 // An old and a new process can run together during a restart.
	limitFor := func(r serverRoom) int { return (r.usable() - processes*ownConnections) / len(r.hosts) }
	smallest := slices.MinFunc(rooms, func(a, b serverRoom) int { return cmp.Compare(limitFor(a), limitFor(b)) })
	limit := limitFor(smallest)
	fitsAlready := fleet.MaxServerConnections > 0 && fleet.MaxServerConnections <= limit
	if fitsAlready || limit < processes {
		return ""
	}
	return fmt.Sprintf("max_connections = %d at %s has room for fleet_max_server_connections = %d with up to %d members. "+
		"Subtract what other programs need (docs/sizing.md)", smallest.maxConnections, smallest.hosts[0], limit, processes)
}

// hostsOfServer returns the hosts of the settings that lead to the server of this visit, such as a name and an address.
func (v *visit) hostsOfServer(visits []*visit) []string {
	hosts := []string{v.host}
	for _, other := range visits {
		isSameStart := !v.identity.Started.IsZero() && v.identity.Started.Equal(other.identity.Started)
		isSameServer := isSameStart && v.identity.SystemID == other.identity.SystemID
		if isSameServer && !slices.Contains(hosts, other.host) {
			hosts = append(hosts, other.host)
		}
	}
	return hosts
}

// pooledConnections is how many connections the pools of one member may open to a server. It counts the pools that the settings show: "*"
// is one database, and users that only auth_query knows are not seen.
func pooledConnections(cfg *config.Config, hosts []string) int {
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
			ofDatabase = atMost(ofDatabase+size, p.MaxDBConnections)
			ofUser[user] += size
			userLimit[user] = p.MaxUserConnections
		}
		byDatabase += ofDatabase
	}
	byUser := 0
	for user, n := range ofUser {
		byUser += atMost(n, userLimit[user])
	}
	return atMost(min(byDatabase, byUser, cfg.Fencepost.MaxClientConn), len(hosts)*cfg.Fencepost.MaxServerConnections)
}

// atMost applies a limit of the settings, where 0 means none.
func atMost(n, limit int) int { return min(n, cmp.Or(limit, n)) }

// poolUsers are the server users for which a database is likely to have a pool; "" stands for one that the settings do not list. Users of
// the console, of monitors and of auth_query count only if they have a pool size of their own.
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
