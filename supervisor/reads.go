package supervisor

import (
	"slices"

	"fencepost/actors/barrier"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/config"
	"fencepost/internal/reads"
)

// divert gives a route what its reads need. A client may ask for fresh ones whatever the settings say.
func (r *routes) divert(route *shared.Route, db *config.Database, user string) {
	mode, wait := r.cfg.Reads(db, user, route.Pool.ServerUser)
	route.Reads = reads.Mode(max(0, slices.Index(reads.Words[:], string(mode))))
	section, pool := r.cfg.Shards[db.Shard], route.Spec
	route.Barrier = &barrier.Spec{Shard: pool.Shard, Wait: wait, Timeout: pool.Dial, Tune: pool.Tune, TLS: pool.TLS, Stamp: pool.Stamp}
	if !section.HasRoles() {
		return
	}
	// The monitor's login comes first: it may see a standby's timeline, and its database is in nobody's way.
	own := r.monitorLogin(section)
	monitor, database, source := own.User, own.Database, own.Source
	for _, login := range []barrier.Login{
		{User: monitor, Database: database, Source: source},
		{User: route.Pool.ServerUser, Database: database, Source: pool.Source},
		{User: monitor, Database: pool.DBName, Source: source, Borrowed: true},
		{User: route.Pool.ServerUser, Database: pool.DBName, Source: pool.Source, Borrowed: true},
	} {
		if !slices.ContainsFunc(route.Barrier.Logins, func(l barrier.Login) bool { return l.User == login.User && l.Database == login.Database }) {
			route.Barrier.Logins = append(route.Barrier.Logins, login)
		}
	}
}

// monitorLogin is found once for each shard: that takes a pass over all databases.
func (r *routes) monitorLogin(section *config.Shard) barrier.Login {
	if known, ok := r.monitors.Load(section); ok {
		return known.(barrier.Login)
	}
	user, password, database, _ := r.cfg.MonitorLogin(section)
	login := barrier.Login{User: user, Database: database, Source: r.s.keys.source(section.Name, user, password)}
	r.monitors.Store(section, login)
	return login
}
