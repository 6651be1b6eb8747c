package supervisor

import (
	"cmp"
	"math"
	"sync"

	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/tlsconf"
)

// routeCache finds the pool of a client. It keeps up to maxCachedRoutes of the routes that it has found, until a reload replaces the
// settings.
type routeCache struct {
	s      *Fencepost
	cfg    *config.Config
	shards map[string]*shard.Shard
	// tlsKeepers has the TLS configuration for the servers of each shard. A login may outlive its settings, and a later reload may drop a
	// shard's name or give it to other servers, so the Keepers are held here and not looked up in the process.
	tlsKeepers map[string]*tlsconf.Keeper

	mu     sync.Mutex // guards cached
	cached map[[2]string]*shared.Route

	monitorLogins sync.Map // see monitorLogin
}

// maxCachedRoutes limits the cache's memory, because clients can make up names under the database "*" and with trust authentication.
const maxCachedRoutes = 10000

func (r *routeCache) findRoute(database, user string) (*shared.Route, *pgerr.Error) {
	key := [2]string{database, user}
	r.mu.Lock()
	found := r.cached[key]
	r.mu.Unlock()
	if found != nil {
		return found, nil
	}
	db, ok := r.cfg.Database(database)
	if !ok {
		return nil, pgerr.NoSuchDatabase(database)
	}
	if db.User == "" && r.cfg.Fencepost.AuthType == config.AuthAny { // Without a forced user, a client could be whichever user it names.
		return nil, pgerr.NoDatabaseUser(database)
	}
	serverUser, password := r.cfg.ServerLogin(db, user)
	found = &shared.Route{
		Pool:       lane.PoolKey{Database: database, ServerUser: serverUser},
		Target:     laneTargets[db.Target],
		RefusePins: db.Pin == config.PinRefuse,
		TimeLimits: shared.TimeLimits(r.cfg.TimeLimits(user, serverUser)),
	}
	found.ClientLimits.Database, found.ClientLimits.User = r.cfg.ClientLimits(db, user)
	found.DisableSimpleQuery = r.cfg.Fencepost.DisablePQExec
	if most := r.cfg.Fencepost.MaxPacketSize; most < math.MaxInt32 {
		found.MaxPacketSize = most
	}
	found.Spec, found.Mode = r.spec(db, serverUser, password)
	found.Failover = replay.FailoverPolicy(r.cfg.Failover(db, user, serverUser))
	found.CatalogWatch = found.Spec.Catalog
	found.SessionIsolation = r.sessionIsolation(db)
	found.LastvalWait = r.cfg.Fencepost.LastvalWait
	found.DeferBegin = r.cfg.Fencepost.DeferBegin
	found.PrepareUnnamed = r.cfg.Fencepost.PrepareUnnamed
	r.configureStandbyReads(found, db, user)
	found.RefusePins = found.RefusePins && found.Mode != shared.SessionMode
	if !password.IsSet() && serverUser == user {
		found.LearnSCRAMKeys = r.s.keys.proven(found.Pool, r.cfg.Users[user]).Learn
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if again := r.cached[key]; again != nil {
		return again, nil
	}
	if len(r.cached) < maxCachedRoutes {
		r.cached[key] = found
	}
	return found, nil
}

func (r *routeCache) sessionIsolation(db *config.Database) shared.SessionIsolation {
	switch cmp.Or(db.SessionIsolation, r.cfg.Fencepost.SessionIsolation) {
	case config.IsolateCatalog:
		return shared.IsolateByCatalog
	case config.IsolateAlways:
		return shared.IsolateAlways
	case config.IsolateText:
		return shared.IsolateBySQLText
	}
	return shared.IsolateAuto
}

var laneTargets = map[config.Target]lane.Target{config.TargetReadWrite: lane.ReadWrite, config.TargetStandby: lane.Standby,
	config.TargetPreferStandby: lane.PreferStandby, config.TargetAny: lane.Any}
