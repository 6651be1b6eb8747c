package config

import (
	"maps"
	"slices"
)

// Advice returns recommendations for the command "fencepost check". For example, they suggest other values for settings whose defaults are
// kept as in earlier releases, and point out passwords that may have been meant as references to variables. Unlike Warnings they are not
// logged, because the file may well be right.
func (c *Config) Advice() []Problem { return slices.Clone(c.advice) }

// advise computes the part of Config.Advice that recommends settings, for a valid configuration. A file that sets a key has made its
// choice, and gets no advice on that key.
func (r *reader) advise(c *Config) []Problem {
	advice := r.adviseOnPromotion(c)
	recommend := func(rule string, key ...string) {
		if !r.has(key...) {
			advice = append(advice, newProblem(rule, nil, key))
		}
	}
	for _, name := range sortedKeys(c.Shards) {
		s := c.Shards[name]
		if !r.has("shards", name) { // The shard has no section in which a key could be set.
			continue
		}
		if s.canChangePrimary() {
			recommend(`is not set, so Fencepost forgets failovers when it restarts, and may then write to an old primary. `+
				`Set it to a file such as "/var/lib/fencepost/`+name+`.state", in a directory that Fencepost's user can write to`, "shards", name, "state_file")
		}
		if c.allowsStaleReads(s) && !r.has("shards", name, "max_lag_bytes") {
			recommend(`is not set, so a standby serves reads however far it lags. Set it to a limit such as "30s", or to "0s" for no limit`,
				"shards", name, "max_lag_time")
		}
	}
	if c.Fencepost.FailoverEnabled && c.inheritsMaxReconnect() {
		recommend(`is not set, so a request that a failover interrupts fails after 10 s. Patroni and RDS can take a minute. Set it to "120s"`,
			"fencepost", "failover_max_reconnect")
	}
	if c.Fleet != nil && len(c.Fleet.Join) > 0 {
		recommend("is not set, so limits on connections are calculated for one member. Set it to the number of members", "fleet", "fleet_size")
	}
	return advice
}

// allowsStaleReads reports whether the settings send any client of a shard to a standby that may lack commits.
func (c *Config) allowsStaleReads(s *Shard) bool {
	if !s.IsMonitored() {
		return false
	}
	for _, db := range c.Databases {
		if db.Shard == s.Name && db.Target != TargetReadWrite {
			return true
		}
	}
	return c.ShardUsesReadsMode(s, ReadsLagging)
}

// adviseOnPromotion recommends on_promotion = "hold" for each shard that can have a failover.
func (r *reader) adviseOnPromotion(c *Config) []Problem {
	const why = `With the default, "follow", a standby that is promoted by mistake gets the writes while the primary still runs, ` +
		`and they are lost when that standby is discarded (docs/two-primaries.md)`
	var advice []Problem
	for _, name := range sortedKeys(c.Shards) {
		key := []string{"shards", name, "on_promotion"}
		if r.has(key...) || !c.Shards[name].canChangePrimary() {
			continue
		}
		if r.has("shards", name) {
			advice = append(advice, newProblem(`is not set; "hold" is recommended. `+why, nil, key))
			continue
		}
		// The shard was made of the hosts of a database, and has no section in which the key could be set.
		for _, database := range sortedKeys(c.Databases) {
			if c.Databases[database].Shard == name {
				rule := `should move to a [shards.NAME] section with on_promotion = "hold". ` + why
				advice = append(advice, newProblem(rule, nil, []string{"databases", database, "hosts"}))
			}
		}
	}
	return advice
}

// inheritsMaxReconnect reports whether a database that can have a failover takes failover_max_reconnect from [fencepost].
func (c *Config) inheritsMaxReconnect() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Databases)), func(db *Database) bool {
		return !db.FailoverMaxReconnect.Set && c.Shards[db.Shard].canChangePrimary()
	})
}

// canChangePrimary reports whether the settings let more than one server become the shard's primary.
func (s *Shard) canChangePrimary() bool {
	if len(s.Hosts) == 0 {
		return s.listsHosts()
	}
	hostsWith := map[Role]int{}
	for _, h := range s.Hosts {
		hostsWith[h.Role]++
	}
	if hostsWith[RolePrimary] > 0 { // then only hosts with the role primary get writes
		return hostsWith[RolePrimary] > 1
	}
	return hostsWith[RoleAuto] > 1
}
