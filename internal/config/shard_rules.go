package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

func (r *reader) validateShard(c *Config, s *Shard) {
	at := func(key string) []string { return []string{"shards", s.Name, key} }
	if !shardName.MatchString(s.Name) {
		r.problem("must have a name of 1 to 63 letters, digits, dots, dashes and underscores", nil, "shards", s.Name)
	}
	sourceReader{r}.check(c, s, at("sources"))
	if !r.has(at("hosts")...) && !s.listsHosts() {
		r.problem(`must be set: the shard's hosts, such as ["127.0.0.1:5432"]`, nil, at("hosts")...)
	}
	r.notBefore("evidence_ttl", s.EvidenceTTL, s, "otherwise each check of the primary would expire before the next")
	r.notBefore("unhealthy_after", s.UnhealthyAfter, s, "otherwise the shard would become unhealthy between two checks")
	if s.MonitorPassword.IsSet() && r.sound(at("monitor_password")...) {
		if !s.MonitorPassword.Plaintext() {
			r.problem("must be the password itself: a verifier is not enough to log in to a server", nil, at("monitor_password")...)
		}
		if !r.has(at("monitor_user")...) {
			r.problem("must be set together with monitor_user: it is the password of that user", nil, at("monitor_password")...)
		}
	}
	s.hasStateFileKey = r.has(at("state_file")...)
	if s.StateFile != "" && r.sound(at("state_file")...) {
		r.validateStateFile(c, s, at("state_file"))
	}
}

// notBefore checks that the setting key is at least twice the interval at which hosts are asked.
func (r *reader) notBefore(key string, value time.Duration, s *Shard, why string) {
	at := []string{"shards", s.Name, key}
	if value >= 2*s.RoleCheckInterval || !r.sound(at...) || !r.sound("shards", s.Name, "role_check_interval") {
		return
	}
	rule := fmt.Sprintf("must be at least twice role_check_interval (%s): %s", formatDuration(s.RoleCheckInterval), why)
	if r.has(at...) {
		r.problem(rule, formatDuration(value), at...)
	} else {
		r.problem(fmt.Sprintf("%s; its default is %s", rule, formatDuration(value)), nil, at...)
	}
}

// validateStateFile lets the path of a shard's state file begin at the settings file.
func (r *reader) validateStateFile(c *Config, s *Shard, at []string) {
	written := s.StateFile
	if s.StateFile = filepath.Clean(written); !filepath.IsAbs(s.StateFile) {
		s.StateFile = filepath.Join(filepath.Dir(r.path), s.StateFile)
	}
	if s.StateFile == filepath.Clean(r.path) {
		r.problem("must not be the settings file, because Fencepost overwrites it", written, at...)
	}
	for _, name := range sortedKeys(c.Shards) {
		if name < s.Name && c.Shards[name].StateFile == s.StateFile { // the paths of those before it begin there already
			r.problem("must be a separate file for each shard, but is also used by "+name, written, at...)
		}
	}
}

// validateMonitors checks that somebody can log in to the hosts of each shard with roles. It comes after everything else:
// whose password is usable is known only then.
func (r *reader) validateMonitors(c *Config) {
	hasEmptyPassword := slices.ContainsFunc(r.removals, func(p Problem) bool { return len(p.path) > 1 && p.path[0] == "users" })
	if hasEmptyPassword || !r.sound("users") || !r.sound("databases") || !r.sound("fencepost", "auth_type") {
		return
	}
	const login = "for the monitors to log in with, as no user has a plaintext password"
	for _, name := range sortedKeys(c.Shards) {
		s := c.Shards[name]
		if _, _, _, ok := c.monitorLogin(s, false); ok || !s.IsMonitored() || !r.sound("shards", name, "hosts") ||
			!r.sound("shards", name, "monitor_user") {
			continue
		}
		at, rule := []string{"shards", name, "monitor_user"}, "be set, with monitor_password, "
		if !r.has("shards", name) { // the shard has no section, it is made of hosts
			databases := sortedKeys(c.Databases)
			first := databases[slices.IndexFunc(databases, func(db string) bool { return c.Databases[db].Shard == name })]
			at, rule = []string{"databases", first, "hosts"}, "be the hosts of a [shards.NAME] section with monitor_user and monitor_password, "
		}
		_, _, _, hasConsoleUser := c.monitorLogin(s, true)
		switch user, _, _, hasLogin := c.MonitorLogin(s); {
		case hasConsoleUser:
			r.warn(fmt.Sprintf("should %sfor the monitors: they log in to the servers as %q, a user of the console (admin_users, stats_users)", rule, user), nil, at...)
		case hasLogin:
		case c.monitorsMayUsePoolLogins(s) && r.has("shards", name):
			r.warn(lacksMonitorLoginRule, nil, at...)
		default:
			r.markProblemsAsRemovals(alwaysRemoval, func() {
				r.problem("must "+rule+login+`; or list one host alone, with the role "any"`, nil, at...)
			})
		}
	}
}

// validateAsking checks a database whose shard's host has the role any: what asks for a certain kind of server would have
// no effect, and somebody who wrote it relies on it.
func (r *reader) validateAsking(c *Config, db *Database, at func(string) []string) {
	shard := c.Shards[db.Shard]
	if shard == nil || len(shard.Hosts) == 0 || shard.IsMonitored() {
		return
	}
	const why = `: the host of its shard has the role "any", so its role is not checked`
	if slices.Contains([]Target{TargetStandby, TargetPreferStandby}, db.Target) {
		r.problem("must not be set"+why, string(db.Target), at("target")...)
	}
	if db.Fence == FenceAuto || db.Fence == FenceAlways {
		r.problem("must not be set"+why, string(db.Fence), at("fence")...)
	}
}
