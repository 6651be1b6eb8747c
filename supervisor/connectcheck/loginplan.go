package connectcheck

import (
	"maps"
	"slices"

	"github.com/rs/zerolog"

	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/config"
	"fencepost/internal/tlsconf"
)

// loginPlan derives the login attempts from the settings.
type loginPlan struct {
	cfg    *config.Config
	shards map[string]*shardPlan
	// The users of the settings are divided into those of admin_users and stats_users, and the others. Both lists are sorted.
	consoleUsers, otherUsers []string
	// passwordSources are shared by all attempts of an account. Keys are then derived only once, and during a password change the valid
	// password is found only once.
	passwordSources map[account]auth.Source
	refusals        auth.RefusedPasswords
}

// account is a user on the servers of a shard, with its password.
type account struct {
	shard, user string
	password    config.Secret
}

// shardPlan has the data that all login attempts on one shard share.
type shardPlan struct {
	tls        *tlsconf.Keeper
	tlsErr     error // set if a TLS file has changed since the settings were read
	privileges loginPrivileges
	// wildcardDatabase is the database that is tried in the place of "*".
	wildcardDatabase string
	standbys         []string
}

func newLoginPlan(cfg *config.Config) *loginPlan {
	p := &loginPlan{cfg: cfg, shards: map[string]*shardPlan{}, passwordSources: map[account]auth.Source{}}
	users := slices.Sorted(maps.Keys(cfg.Users))
	p.consoleUsers = filter(users, p.isConsoleUser)
	p.otherUsers = slices.DeleteFunc(slices.Clone(users), p.isConsoleUser)
	for name, s := range cfg.Shards {
		secured := &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		p.shards[name] = &shardPlan{
			tls:              secured,
			tlsErr:           cfg.ApplyServerTLS(secured, s),
			wildcardDatabase: s.MonitorDBName,
			privileges:       loginPrivileges{users: slices.Clone(users)},
		}
	}
	for _, db := range cfg.Databases {
		p.shards[db.Shard].privileges.addDatabase(db)
	}
	return p
}

// attemptsAtEachHost returns a copy of the given attempt for each host of the account's shard, with the known standbys last.
func (p *loginPlan) attemptsAtEachHost(like loginAttempt, who account, database string) []*loginAttempt {
	if p.passwordSources[who] == nil {
		p.passwordSources[who] = tokens.NewSourceFromConfig(who.user, who.password, zerolog.Nop())
	}
	shared := p.shards[who.shard]
	like.shard = p.cfg.Shards[who.shard]
	like.err = shared.tlsErr
	var first, last []*loginAttempt
	for _, h := range like.shard.Hosts {
		name, _ := h.HostPort()
		v := like
		v.host = h.Addr
		v.hasRoleAny = h.Role == config.RoleAny
		v.target = backend.Target{Host: h.Addr, Name: name, Database: database, User: who.user, Source: p.passwordSources[who], TLS: shared.tls,
			Refusals: &p.refusals, Need: auth.OptionalLogin, Timeout: p.cfg.Fencepost.ServerConnectTimeout, Identify: !v.isOptional}
		if v.hasRoleAny && len(like.shard.Hosts) > 1 { // Such hosts may admit no other login than a client's.
			v.target.Identify = true
		}
		if slices.Contains(shared.standbys, h.Addr) {
			last = append(last, &v)
		} else {
			first = append(first, &v)
		}
	}
	return append(first, last...)
}

// requiredAttempts returns the logins whose failure is an error: the logins of monitors, of forced users with a password, and of auth_user.
// The last two kinds are included only if the settings name the database on the server (hasFixedDBName).
func (p *loginPlan) requiredAttempts() (all []*loginAttempt) {
	cfg := p.cfg
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := cfg.Shards[name]
		if user, password, dbname, ok := cfg.MonitorLogin(s); ok {
			v := loginAttempt{
				label:             "shard " + name,
				monitoredShard:    s,
				fallbackDatabases: cfg.MonitorDatabases(s, shard.MaxOtherwise),
				privilegesToLoad:  &p.shards[name].privileges,
			}
			v.isConsoleUserGuess = p.isConsoleUser(user) && s.MonitorUser == "" && !s.IsMonitored()
			v.mayBeUnused = v.isConsoleUserGuess
			all = append(all, p.attemptsAtEachHost(v, account{name, user, password}, dbname)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		db := cfg.Databases[name]
		if user, password := cfg.ServerLogin(db, ""); user != "" && password.IsSet() && hasFixedDBName(db) {
			all = append(all, p.attemptsAtEachHost(loginAttempt{label: "database " + name}, account{db.Shard, user, password}, db.DBName)...)
		}
		if l, ok := cfg.Lookup(name); ok && hasFixedDBName(l.Database) {
			v := loginAttempt{label: "auth_query for " + name, authQuery: l.Query}
			all = append(all, p.attemptsAtEachHost(v, account{l.Database.Shard, l.User, l.Password}, l.Database.DBName)...)
		}
	}
	return all
}

// applyMonitorResults records what the monitors' logins have found: which hosts are standbys, and which database to try in the place of
// "*". In each other attempt, it notes why the server's catalog says that the login will be refused, if it does.
func (p *loginPlan) applyMonitorResults(attempts []*loginAttempt) {
	for _, v := range attempts {
		s := p.shards[v.shard.Name]
		if v.monitoredShard == nil {
			v.expectedRefusal = s.privileges.expectedRefusal(v.target.User, v.target.Database)
		} else if v.hasSucceeded() {
			s.wildcardDatabase = v.target.Database
		}
		if v.identity.InRecovery {
			s.standbys = append(s.standbys, v.host)
		}
	}
}

// hasFixedDBName reports whether the settings, and not each client, name the database on the server.
func hasFixedDBName(db *config.Database) bool { return db.DBName != "" && db.DBName != "*" }
