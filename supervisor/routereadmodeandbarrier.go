package supervisor

import (
	"slices"

	"fencepost/actors/barrier"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/config"
	"fencepost/internal/reads"
)

// configureStandbyReads sets a route's read mode and barrier. It sets the barrier whatever the settings say, because a client may ask for
// fresh reads itself.
func (r *routeCache) configureStandbyReads(route *shared.Route, db *config.Database, user string) {
	mode, wait := r.cfg.ReadRoutingFor(db, user, route.Pool.ServerUser)
	route.ReadMode = reads.Mode(max(0, slices.Index(reads.ModeNames[:], string(mode))))
	section, pool := r.cfg.Shards[db.Shard], route.Spec
	route.Barrier = &barrier.RouteWaitAndLoginConfig{Shard: pool.Shard, MaxWait: wait, ConnectTimeout: pool.Dial, TuneSocket: pool.Tune, TLS: pool.TLS, TLSStamp: pool.Stamp}
	if !section.IsMonitored() {
		return
	}
	// The monitor's login is preferred. It may have the privilege to see a standby's timeline, and a connection to its database is in no
	// client's way.
	own := r.monitorLogin(section)
	monitor, database, source := own.User, own.Database, own.Source
	for _, login := range []barrier.LoginCandidate{
		{User: monitor, Database: database, Source: source},
		{User: route.Pool.ServerUser, Database: database, Source: pool.Source},
		{User: monitor, Database: pool.DBName, Source: source, IsClientDatabase: true},
		{User: route.Pool.ServerUser, Database: pool.DBName, Source: pool.Source, IsClientDatabase: true},
	} {
		if !slices.ContainsFunc(route.Barrier.Logins, func(l barrier.LoginCandidate) bool { return l.User == login.User && l.Database == login.Database }) {
			route.Barrier.Logins = append(route.Barrier.Logins, login)
		}
	}
}

// monitorLogin returns the login of a shard's monitor. The result is cached for each shard, because finding it takes a pass over all
// databases.
func (r *routeCache) monitorLogin(section *config.Shard) barrier.LoginCandidate {
	if known, ok := r.monitorLogins.Load(section); ok {
		return known.(barrier.LoginCandidate)
	}
	user, password, database, _ := r.cfg.MonitorLogin(section)
	login := barrier.LoginCandidate{User: user, Database: database, Source: r.s.keys.source(section.Name, user, password)}
	r.monitorLogins.Store(section, login)
	return login
}
