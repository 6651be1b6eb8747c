package config

import (
	"cmp"
	"slices"
)

// PgBouncer has no monitors, so its files often lack the plaintext password that they need. With like_pgbouncer, the monitors can
// use what the pools log in with (decision 0126).

// usesPoolLogins reports whether this file's logins apply to a shard.
func (c *Config) usesPoolLogins(shard *Shard) bool {
	return c.Fencepost.LikePgBouncer && shard.HasRoles()
}

// authUserLogin returns the auth_user that runs auth_query on the shard's servers. It may have no password, because the servers may
// admit it by a certificate or by peer authentication.
func (c *Config) authUserLogin(shard *Shard) (user string, password Secret, ok bool) {
	if !c.usesPoolLogins(shard) {
		return "", Secret{}, false
	}
	for _, name := range sortedKeys(c.Databases) {
		if lookup, looksUp := c.Lookup(name); looksUp && lookup.Database.Shard == shard.Name {
			return lookup.User, lookup.Password, true
		}
	}
	return "", Secret{}, false
}

// poolLogin returns the first of the shard's forced users, or else of the listed users, that has an md5 hash. If none has one, it
// returns a user without a password. A server that asks for a password refuses that user, and the monitor then borrows a client's login.
func (c *Config) poolLogin(shard *Shard) (user string, password Secret) {
	if !c.usesPoolLogins(shard) {
		return "", Secret{}
	}
	var candidates []*Database
	for _, name := range sortedKeys(c.Databases) {
		if db := c.Databases[name]; db.Shard == shard.Name && db.User != "" {
			candidates = append(candidates, db)
		}
	}
	for _, name := range sortedKeys(c.Users) {
		if !slices.Contains(c.Fencepost.AdminUsers, name) && !slices.Contains(c.Fencepost.StatsUsers, name) {
			candidates = append(candidates, &Database{User: name})
		}
	}
	first := ""
	for _, db := range candidates {
		if user, password = c.ServerLogin(db, ""); password.IsSet() {
			return user, password
		}
		first = cmp.Or(first, user)
	}
	return cmp.Or(first, "fencepost"), Secret{}
}

// lacksMonitorLoginRule is the warning for a shard whose monitors depend on a borrowed login.
const lacksMonitorLoginRule = "is not set, and no user has a plaintext password. Until a client has logged in, Fencepost cannot check " +
	"the servers, so the first writes after a start may reach an old primary. Add monitor_user, and monitor_password if the servers ask for one"
