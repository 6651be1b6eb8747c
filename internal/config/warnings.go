package config

import (
	"fmt"
	"slices"
)

// Warnings are what the settings allow and hardly anybody wants, in the order of the file's lines: for check, and for the log at
// a start and a reload.
func (c *Config) Warnings() []Problem { return slices.Clone(c.warnings) }

// maxReloadWarnings bounds the answer to a reload, since a broken auth_file can have a warning for each of its lines.
const maxReloadWarnings = 20

// ReloadWarnings returns the warnings as lines for whoever has ordered a reload.
func (c *Config) ReloadWarnings() (lines []string) {
	for i, w := range c.warnings {
		if i == maxReloadWarnings {
			return append(lines, fmt.Sprintf("%s: %d more warnings; fencepost check lists them all", c.Path, len(c.warnings)-i))
		}
		lines = append(lines, fmt.Sprintf("%s: warning: %s", w.Place(c.Path), w))
	}
	return lines
}

// Mistakes returns the warnings that are mistakes as a *Problems; nil if there are none.
func (c *Config) Mistakes() error {
	list := slices.DeleteFunc(c.Warnings(), func(p Problem) bool { return !p.Mistake })
	if len(list) == 0 {
		return nil
	}
	return &Problems{Path: c.Path, List: list}
}

// warnOfFleet names the safeguards that cannot work because a member does not know that there are others.
func (r *reader) warnOfFleet(c *Config) {
	if f := c.Fleet; f != nil && len(f.Join) == 0 && f.Size <= 1 && !c.anyStateFile() {
		r.warn("is empty, fleet_size is 1 and no shard has a state file: after a restart this member does not know that it has a fleet, "+
			"and allows writes before the others can tell it of a failover. Set fleet_size", nil, "fleet", "join")
	}
	if c.Fleet != nil && c.Fleet.Isolated == IsolatedFence && c.Fleet.Size <= 1 {
		r.warn("has no effect while fleet_size is 1 and this member has met no other since its start. Set fleet_size to the number of members", nil, "fleet", "isolated")
	}
}

func (c *Config) anyStateFile() bool {
	for _, s := range c.Shards {
		if s.StateFile != "" || s.UsesDefaultStateFile() {
			return true
		}
	}
	return false
}

// warnOfLogins names the logins that will be refused for what the settings have, or lack: one user's secret is no reason to refuse
// the others.
func (r *reader) warnOfLogins(c *Config) {
	auth := c.Fencepost.AuthType
	for _, name := range sortedKeys(c.Users) {
		switch {
		case c.Users[name].isFromAuthFile || c.looksUp(): // too many to name; or found elsewhere
		case !r.has("users", name, "password") && len(c.Users[name].PasswordCommand) > 0: // it is there for servers
		case auth == AuthCert:
		case !r.has("users", name, "password"):
			r.warn(fmt.Sprintf("is not set: this user's logins are refused (auth_type %q)", auth), nil, "users", name, "password")
		case auth == AuthSCRAM && isMD5(c.Users[name].Password.Reveal()):
			r.warn(`is an md5 hash: this user's logins are refused, because auth_type "scram-sha-256" needs a password or a SCRAM verifier`, nil,
				"users", name, "password")
		}
	}
	for _, list := range []struct {
		key   string
		names []string
	}{{"admin_users", c.Fencepost.AdminUsers}, {"stats_users", c.Fencepost.StatsUsers}} {
		for _, name := range list.names {
			if c.Users[name] == nil && !c.looksUp() {
				r.warn(fmt.Sprintf("names %q, whose logins are refused: there is no section [users.NAME] for it (auth_type %q)", name, auth),
					list.names, "fencepost", list.key)
			}
		}
	}
}

// warnOfVerifiers names the users of whom only a SCRAM verifier is known where that logs in to no server: it takes the user's own
// proof, which a client gives with any method but trust, and only for a server login under that name.
func (r *reader) warnOfVerifiers(c *Config) {
	verifier := func(name string) bool {
		u := c.Users[name]
		return u != nil && u.serverLoginSecret().IsSet() && !u.serverLoginSecret().logsIn()
	}
	for _, name := range sortedKeys(c.Databases) {
		if db := c.Databases[name]; db.User != "" && !db.Password.IsSet() && verifier(db.User) {
			r.warn("is a user for whom only a SCRAM verifier is known: other clients get no server connection before that user has logged in here. "+
				"Set password too", db.User, "databases", name, "user")
		}
	}
	if c.Fencepost.AuthType.proves() || !slices.ContainsFunc(sortedKeys(c.Databases), func(db string) bool { return c.Databases[db].User == "" }) {
		return
	}
	for _, name := range sortedKeys(c.Users) {
		if verifier(name) {
			r.warn(`is a SCRAM verifier, which logs in to a server only together with the client's proof, and auth_type "`+string(c.Fencepost.AuthType)+
				`" asks for none: use the password itself, or another auth_type`, nil, "users", name, "password")
		}
	}
}
