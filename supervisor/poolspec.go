package supervisor

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/auth"
	"fencepost/internal/config"
)

var fences = map[config.Fence]lane.FenceMode{config.FenceAuto: lane.FenceAuto, config.FenceAlways: lane.FenceAlways, config.FenceOff: lane.FenceOff}

func (r *routeCache) spec(db *config.Database, serverUser string, password config.Secret) (*lane.PoolSpec, shared.PoolMode) {
	f := &r.cfg.Fencepost
	p := r.cfg.PoolSettings(db, serverUser)
	lifetime := p.ServerLifetime
	if lifetime == 0 {
		lifetime = time.Nanosecond // one use
	}
	tls := r.tlsKeepers[db.Shard]
	spec := &lane.PoolSpec{
		TLS: tls, Stamp: tls.Stamp(),
		Shard: r.shards[db.Shard], Size: p.Size, DBLimit: p.MaxDBConnections, DBName: db.DBName, Source: r.source(db, serverUser, password),
		Auto: r.cfg.Databases[db.Name] == nil, Dial: f.ServerConnectTimeout, WaitLimit: p.QueryWaitTimeout, Mode: string(p.Mode), Tune: tune(f), Fence: fences[p.Fence],
		Limits: pool.Config{MinSize: p.MinSize, IdleTimeout: f.ServerIdleTimeout, Lifetime: lifetime, RetryMax: f.ServerLoginRetry,
			Concurrency: r.cfg.Shards[db.Shard].ConnectConcurrency, RoundRobin: f.ServerRoundRobin, PoolSize: p.Size},
	}
	spec.Hosts, spec.Catalog = r.rotation(db), r.s.catalogs.GetOrCreate(db.Shard, db.DBName)
	spec.Catalog.SetWriteFreePeriod(&spec.Shard.Quiet)
	spec.SamplesFunctions = p.Mode != config.PoolSession && r.sessionIsolation(db) != shared.IsolateBySQLText
	spec.IsGuarded = spec.SamplesFunctions && r.sessionIsolation(db) == shared.IsolateAuto
	spec.HasFleetLimit = r.cfg.Fleet != nil && r.cfg.Fleet.MaxServerConnections > 0
	limitPool(spec, f, p)
	careForServers(spec, f, db, p.Mode == config.PoolSession)
	switch p.Mode {
	case config.PoolSession:
		spec.ResetQuery, spec.Session = f.ServerResetQuery, true
		return spec, shared.SessionMode
	case config.PoolStatement:
		return spec, shared.StatementMode
	}
	return spec, shared.TransactionMode
}

// source is what a pool logs in to its servers with.
func (r *routeCache) source(db *config.Database, serverUser string, password config.Secret) auth.Source {
	if password.IsSet() {
		return r.s.keys.source(db.Shard, serverUser, password)
	}
	return r.s.keys.proven(lane.PoolKey{Database: db.Name, ServerUser: serverUser}, r.cfg.Users[serverUser])
}

// specFor finds the present spec of a pool that exists, nil if its database is gone.
func (r *routeCache) specFor(key lane.PoolKey) *lane.PoolSpec {
	db, ok := r.cfg.Database(key.Database)
	if !ok {
		return nil
	}
	_, password := r.cfg.ServerLogin(db, key.ServerUser)
	spec, _ := r.spec(db, key.ServerUser, password)
	if key.Listens {
		return spec.Listening()
	}
	return spec
}

// limitPool sets the limits of a pool beside its size.
func limitPool(spec *lane.PoolSpec, f *config.Fencepost, p config.PoolSettings) {
	spec.UserLimit, spec.ServerLimit = p.MaxUserConnections, f.MaxServerConnections
	spec.Quick = p.Quick
	if f.ReservePoolTimeout > 0 {
		spec.Reserve, spec.ReserveAfter = p.Reserve, f.ReservePoolTimeout
	}
	if p.MinSize == 0 {
		spec.Keep = f.PoolIdleTimeout
	}
	if d := f.AutodbIdleTimeout; spec.Auto && d > 0 {
		spec.Keep = min(cmp.Or(spec.Keep, d), d)
	}
}

// careForServers sets how a pool opens, checks, resets and logs its server connections.
func careForServers(spec *lane.PoolSpec, f *config.Fencepost, db *config.Database, sessions bool) {
	spec.Params = map[string]string{"client_encoding": db.ClientEncoding, "DateStyle": db.DateStyle, "TimeZone": db.TimeZone, "application_name": db.ApplicationName}
	maps.DeleteFunc(spec.Params, func(_, value string) bool { return value == "" })
	if db.ConnectQuery != "" {
		spec.Connect = &backend.ConnectQuery{SQL: db.ConnectQuery}
	}
	if f.ServerCheckQuery != "" || f.ServerCheckIdle {
		spec.Check, spec.CheckAfter = &backend.Fence{Check: true, Query: strings.TrimPrefix(f.ServerCheckQuery, "<empty>")}, f.ServerCheckDelay
	}
	if spec.HasFleetLimit { // The server may have ended an idle session unnoticed.
		spec.CheckAfter = min(spec.CheckAfter, backend.MaxOutageWithKeepalives)
	}
	if !sessions && f.ServerResetQueryAlways && f.ServerResetQuery != "" {
		spec.ResetQuery, spec.ResetAlways = f.ServerResetQuery, true
	}
	spec.FastClose = sessions && f.ServerFastClose
	spec.LogOpens, spec.LogCloses = f.LikePgBouncer && f.LogConnections, f.LikePgBouncer && f.LogDisconnections
}

// staticHost is the one host that lanes see of a shard without roles. Several hosts count as one, so they share the limits.
func staticHost(s *config.Shard) string { return strings.Join(s.Addrs(), ",") }

// rotation chooses among a database's hosts; nil unless they take turns. It outlives reloads, with its bans and its present host.
func (r *routeCache) rotation(db *config.Database) *backend.Rotation {
	s := r.cfg.Shards[db.Shard]
	if s.IsMonitored() || len(s.Hosts) == 1 {
		return nil
	}
	kept, _ := r.s.rotations.LoadOrStore(staticHost(s)+" "+string(db.LoadBalanceHosts), backend.NewRotation(s.Addrs(), db.LoadBalanceHosts == config.HostsSticky))
	return kept.(*backend.Rotation)
}

// ensurePools makes the lanes of pools that are to keep backends open although no client has come: those of databases
// with a user of their own.
func (s *Fencepost) ensurePools(cfg *config.Config) {
	for name, db := range cfg.Databases {
		if name == "*" || db.User == "" {
			continue
		}
		r, err := s.settings.Load().Route(name, db.User)
		if err == nil && r.Spec.Limits.MinSize > 0 {
			s.system.Root.Send(s.tree.lanes[0], &lane.Ensure{Pool: r.Pool, Spec: r.Spec})
		}
	}
}
