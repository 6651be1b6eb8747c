package config

import "slices"

// Advice returns recommendations for the command "fencepost check". For example, they suggest settings that only the site can choose,
// and point out passwords that may have been meant as references to variables. Unlike Warnings they are not logged, because the file may
// well be right.
func (c *Config) Advice() []Problem { return slices.Clone(c.advice) }

// advise computes the part of Config.Advice that recommends settings, for a valid configuration. A file that sets a key has made its
// choice, and gets no advice on that key.
func (r *reader) advise(c *Config) []Problem {
	var advice []Problem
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
		if c.allowsStaleReads(s) && !r.has("shards", name, "max_lag_bytes") {
			recommend(`is not set, so a standby serves reads however far it lags. Set it to a limit such as "30s", or to "0s" for no limit`,
				"shards", name, "max_lag_time")
		}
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
