package checkup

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

// plan makes the visits for some settings.
type plan struct {
	cfg    *config.Config
	shards map[string]*shardPlan
	// The users of the settings are divided into those of admin_users and stats_users, and the others. Both lists are sorted.
	consoleUsers, otherUsers []string
	// sources are shared, so that keys are derived once and a password that is being changed is found out once.
	sources  map[account]auth.Source
	refusals auth.Refusals
}

// account is who logs in to the servers of a shard, and with which password.
type account struct {
	shard, user string
	password    config.Secret
}

// shardPlan is what the visits to one shard share.
type shardPlan struct {
	tls    *tlsconf.Keeper
	tlsErr error // It is set if a file has changed since the settings were read.
	rights rights
	// standIn is the database that is tried in the place of "*".
	standIn  string
	standbys []string
}

func newPlan(cfg *config.Config) *plan {
	p := &plan{cfg: cfg, shards: map[string]*shardPlan{}, sources: map[account]auth.Source{}}
	users := slices.Sorted(maps.Keys(cfg.Users))
	p.consoleUsers = only(users, p.isConsoleUser)
	p.otherUsers = slices.DeleteFunc(slices.Clone(users), p.isConsoleUser)
	for name, s := range cfg.Shards {
		secured := &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		p.shards[name] = &shardPlan{tls: secured, tlsErr: cfg.ApplyServerTLS(secured, s), standIn: s.MonitorDBName, rights: rights{users: slices.Clone(users)}}
	}
	for _, db := range cfg.Databases {
		p.shards[db.Shard].rights.include(db)
	}
	return p
}

// atEachHost returns a visit like this one for each host of the account's shard, with the known standbys last.
func (p *plan) atEachHost(like visit, who account, database string) []*visit {
	if p.sources[who] == nil {
		p.sources[who] = tokens.SourceOf(who.user, who.password, zerolog.Nop())
	}
	shared := p.shards[who.shard]
	like.shard = p.cfg.Shards[who.shard]
	like.err = shared.tlsErr
	var first, last []*visit
	for _, h := range like.shard.Hosts {
		name, _ := h.HostPort()
		v := like
		v.host = h.Addr
		v.unchecked = h.Role == config.RoleAny
		v.target = backend.Target{Host: h.Addr, Name: name, Database: database, User: who.user, Source: p.sources[who], TLS: shared.tls,
			Refusals: &p.refusals, Need: auth.Optional, Timeout: p.cfg.Fencepost.ServerConnectTimeout, Identify: !v.isOptional}
		if slices.Contains(shared.standbys, h.Addr) {
			last = append(last, &v)
		} else {
			first = append(first, &v)
		}
	}
	return append(first, last...)
}

// requiredVisits are the logins whose failure is an error: those of monitors, of forced users with a password, and of auth_user.
func (p *plan) requiredVisits() (all []*visit) {
	cfg := p.cfg
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		s := cfg.Shards[name]
		if user, password, dbname, ok := cfg.MonitorLogin(s); ok {
			v := visit{what: "shard " + name, monitors: s, otherwise: cfg.MonitorDatabases(s, shard.MaxOtherwise), rights: &p.shards[name].rights}
			v.isGuess = p.isConsoleUser(user) && s.MonitorUser == "" && !s.HasRoles()
			v.isTentative = v.isGuess
			all = append(all, p.atEachHost(v, account{name, user, password}, dbname)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		db := cfg.Databases[name]
		if user, password := cfg.ServerLogin(db, ""); user != "" && password.IsSet() && isNamed(db) {
			all = append(all, p.atEachHost(visit{what: "database " + name}, account{db.Shard, user, password}, db.DBName)...)
		}
		if l, ok := cfg.Lookup(name); ok && isNamed(l.Database) {
			v := visit{what: "auth_query for " + name, query: l.Query}
			all = append(all, p.atEachHost(v, account{l.Database.Shard, l.User, l.Password}, l.Database.DBName)...)
		}
	}
	return all
}

// learn takes in what the monitors' visits have found, and tells the other visits their obstacles.
func (p *plan) learn(visits []*visit) {
	for _, v := range visits {
		s := p.shards[v.shard.Name]
		if v.monitors == nil {
			v.obstacle = s.rights.obstacle(v.target.User, v.target.Database)
		} else if v.hasSucceeded() {
			s.standIn = v.target.Database
		}
		if v.identity.InRecovery {
			s.standbys = append(s.standbys, v.host)
		}
	}
}

// isNamed reports whether the settings, and not each client, name the database on the server.
func isNamed(db *config.Database) bool { return db.DBName != "" && db.DBName != "*" }
