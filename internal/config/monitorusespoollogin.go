package config

import (
	"cmp"
	"slices"
)

// PgBouncer has no monitors, so its configuration often lacks the plaintext password that Fencepost's monitors need. With like_pgbouncer,
// the monitors can use the credentials with which the pools log in (decision 0126).

// monitorsMayUsePoolLogins reports whether the shard's monitors may fall back on the credentials of the pools or of auth_user.
func (c *Config) monitorsMayUsePoolLogins(shard *Shard) bool {
	return c.Fencepost.LikePgBouncer && shard.IsMonitored()
}

// authUserLogin returns the credentials of the auth_user that runs auth_query on the shard's servers, as a fallback for the monitors. The
// password may be unset, because the servers may admit the user by a certificate or by peer authentication.
func (c *Config) authUserLogin(shard *Shard) (user string, password Secret, ok bool) {
	if !c.monitorsMayUsePoolLogins(shard) {
		return "", Secret{}, false
	}
	for _, name := range sortedKeys(c.Databases) {
		if lookup, looksUp := c.Lookup(name); looksUp && lookup.Database.Shard == shard.Name {
			return lookup.User, lookup.Password, true
		}
	}
	return "", Secret{}, false
}

// poolLoginForMonitors returns the monitors' fallback login, for a shard without a plaintext password. That is the first user who has any
// other password, usually an md5 hash. The candidates are the users that the shard's databases set with the key "user", and then the listed
// users who are not console users. If no candidate has a password, the result is a user without one. A server that asks for a password
// refuses that user, and the monitor then borrows a client's login. The result is empty unless monitorsMayUsePoolLogins is true.
func (c *Config) poolLoginForMonitors(shard *Shard) (user string, password Secret) {
	if !c.monitorsMayUsePoolLogins(shard) {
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
		user, password = c.ServerLogin(db, "")
		if password.IsSet() {
			return user, password
		}
		first = cmp.Or(first, user)
	}
	return cmp.Or(first, "fencepost"), Secret{}
}

// lacksMonitorLoginRule is the warning for a shard whose monitors must borrow a client's login.
const lacksMonitorLoginRule = "is not set, and no user has a plaintext password. Until a client has logged in, Fencepost cannot check " +
	"the servers. Add monitor_user, and monitor_password if the servers ask for one"
