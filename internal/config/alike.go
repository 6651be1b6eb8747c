package config

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// The members of a fleet compare these settings. Secrets and SQL must not be listed, because the values travel.
var (
	alikeInShard = []string{"system_identifier", "evidence_ttl", "on_two_writers", "on_promotion", "failover_policy", "source_policy",
		"max_lag_time", "max_lag_bytes", "server_tls_sslmode"}
	alikeInDatabase = []string{"shard", "user", "target", "fence", "pool_mode", "reads", "timezone", "max_db_connections", "max_db_client_connections"}
	alikeInFleet    = []string{"isolated", "fleet_max_db_connections", "fleet_max_server_connections"}
)

// isCompared selects all of [fencepost] but free text, which can be secret, and what only identifies a member or concerns its log.
func isCompared(key string, value any) bool {
	switch value.(type) {
	case string, []string, Secret:
		return slices.Contains([]string{"proxy_protocol_networks", "ignore_startup_parameters", "track_extra_parameters",
			"client_tls_protocols", "server_tls_protocols"}, key)
	}
	isAboutLog := strings.HasPrefix(key, "log_") || strings.HasPrefix(key, "syslog")
	return !isAboutLog && key != "listen_port" && key != "peer_id"
}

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
	for _, s := range fencepostSettings {
		if value := reflect.ValueOf(&c.Fencepost).Elem().Field(s.index).Interface(); isCompared(s.key, value) {
			all["fencepost."+s.key] = formatValue(value)
		}
	}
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
