package config

import "slices"

// Advice recommends other values for settings whose defaults stay as they were released, in the order of the file's lines. It is for
// the command check. Unlike Warnings it is not logged, because the file has nothing wrong in it.
func (c *Config) Advice() []Problem { return slices.Clone(c.advice) }

// advise returns the Advice for valid settings. A file that sets a key has made its choice, and gets no advice on that key.
func (r *reader) advise(c *Config) []Problem {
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

// canChangePrimary reports whether the settings let more than one server become the shard's primary.
func (s *Shard) canChangePrimary() bool {
	if len(s.Hosts) == 0 {
		return s.listsHosts()
	}
	hostsWith := map[Role]int{}
	for _, h := range s.Hosts {
		hostsWith[h.Role]++
	}
	if hostsWith[RolePrimary] > 0 { // then no other host gets writes
		return hostsWith[RolePrimary] > 1
	}
	return hostsWith[RoleAuto] > 1
}
