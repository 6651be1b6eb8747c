package config

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// These settings decide where a client's statements go and how they behave, so they should not depend on which member it reaches. The
// others may suit each machine: addresses, paths, sizes and logging. Secrets and SQL must not be listed, because the values travel.
var (
	alikeInFencepost = []string{"pool_mode", "reads", "auth_type", "client_tls_sslmode", "server_tls_sslmode", "session_isolation",
		"failover_enabled", "failover_replay_session_state", "failover_replay_transactions", "resolve_commits",
		"query_wait_timeout", "query_timeout", "idle_transaction_timeout", "transaction_timeout", "client_idle_timeout"}
	alikeInShard = []string{"system_identifier", "evidence_ttl", "on_two_writers", "on_promotion", "failover_policy", "source_policy",
		"max_lag_time", "max_lag_bytes", "server_tls_sslmode"}
	alikeInDatabase = []string{"shard", "user", "target", "fence", "pool_mode", "reads", "timezone"}
	alikeInFleet    = []string{"isolated", "fleet_max_db_connections", "fleet_max_server_connections"}
)

// localLimits may suit each machine. They are compared only to explain why one member fails alone; drift.IsLocal must know them.
var localLimits = []string{"default_pool_size", "max_client_conn", "max_server_connections", "max_db_connections", "max_user_connections",
	"max_db_client_connections", "max_user_client_connections"}

// Alike returns the settings that the members of a fleet compare, under keys such as "shards.main.on_promotion". The keys
// "shards", "databases" and "users" have the names of those sections, one on each line. It needs a fleet.
func (c *Config) Alike() map[string]string {
	all := map[string]string{
		"shards":    strings.Join(slices.Sorted(maps.Keys(c.Shards)), "\n"),
		"databases": strings.Join(slices.Sorted(maps.Keys(c.Databases)), "\n"),
	}
	add := func(prefix string, section any, settings []setting, keys []string) {
		for _, s := range settings {
			if slices.Contains(keys, s.key) {
				all[prefix+"."+s.key] = formatValue(reflect.ValueOf(section).Elem().Field(s.index).Interface())
			}
		}
	}
	add("fencepost", &c.Fencepost, fencepostSettings, alikeInFencepost)
	add("fencepost", &c.Fencepost, fencepostSettings, localLimits)
	if !c.looksUp() { // Otherwise a user need not be listed.
		all["users"] = strings.Join(sortedKeys(c.Users), "\n")
	}
	add("fleet", c.Fleet, fleetSettings, alikeInFleet)
	if c.Fleet.MaxDBConnections > 0 { // Only then does the size divide a limit.
		add("fleet", c.Fleet, fleetSettings, []string{"fleet_size"})
	}
	for name, shard := range c.Shards {
		add("shards."+name, shard, shardSettings, alikeInShard)
		all["shards."+name+".hosts"] = sortedHosts(shard.Hosts)
	}
	for name, db := range c.Databases {
		add("databases."+name, db, databaseSettings, alikeInDatabase)
		all["databases."+name+".dbname"] = cmp.Or(db.DBName, name)
		all["databases."+name+".pool_size"] = formatValue(db.PoolSize.Or(c.Fencepost.DefaultPoolSize))
	}
	return all
}

func sortedHosts(hosts []Host) string {
	var texts []string
	for _, h := range hosts {
		texts = append(texts, strings.TrimSuffix(h.Addr+" "+string(h.Role), " "+string(RoleAuto)))
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}
