package supervisor

import (
	"net/url"
	"strconv"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/cluster/membership"
	"fencepost/internal/config"
)

// shardHandles returns a handle for each shard of cfg, and reuses the handles of running shards. A shard whose hosts get roles, or lose
// them, or whose one host without a role is another one, is a new shard.
func (s *Fencepost) shardHandles(cfg *config.Config) map[string]*shard.Shard {
	now := map[string]*shard.Shard{}
	for name, c := range cfg.Shards {
		old := s.shards[name]
		switch {
		case c.IsMonitored() && old != nil && !old.View().Static:
			now[name] = old
		case c.IsMonitored():
			now[name] = shard.NewShard(name)
		case old != nil && old.View().Static && old.View().Elected == staticHost(c):
			now[name] = old
		default:
			now[name] = shard.NewStatic(name, staticHost(c))
		}
	}
	return now
}

// replaceShards makes next the shards of the process. New shards first inherit the records of the old ones, so that no floor is forgotten.
func (s *Fencepost) replaceShards(cfg *config.Config, next map[string]*shard.Shard) {
	s.claimStateFiles(cfg)
	s.passStateToNewShards(cfg, next)
	s.keys.follow(cfg.Shards, next)
	s.shards = next
}

var roles = map[config.Role]election.HostRole{"": election.RoleAuto, config.RoleAuto: election.RoleAuto, config.RolePrimary: election.RolePrimary,
	config.RoleReplica: election.RoleReplica, config.RoleAny: election.RoleAny}

var balances = map[config.Balance]shard.Balance{config.BalanceLeastWaiting: shard.LeastWaiting, config.BalanceRoundRobin: shard.RoundRobin,
	config.BalanceRandom: shard.Random}

// shardSettings are those of a shard with roles.
func shardSettings(s *Fencepost, cfg *config.Config, c *config.Shard) shard.Settings {
	user, password, dbname, _ := cfg.MonitorLogin(c)
	e, h := election.Defaults(), health.Defaults()
	e.TTL, e.UnhealthyAfter, e.SystemID = c.EvidenceTTL, c.UnhealthyAfter, c.SystemIdentifier
	e.LongestClientWait = cfg.LongestQueryWait(c)
	if c.OnTwoWriters == config.TwoWritersRefuse {
		e.TwoWriters = election.Refuse
	}
	if c.OnPromotion == config.PromotionHold {
		e.OnPromotion = election.HoldOnPromotion
	}
	h.UnhealthyAfter, h.DisconnectRatio, h.MinTime = c.UnhealthyAfter, c.FailoverDisconnectRatio, c.FailoverMinTime
	st := shard.Settings{User: user, Source: s.keys.source(c.Name, user, password), Database: dbname, Otherwise: cfg.MonitorDatabases(c, shard.MaxOtherwise),
		Interval: c.RoleCheckInterval, LoginLimit: cfg.Fencepost.ServerConnectTimeout, Election: e, Health: h,
		Refuse: c.FailoverPolicy == config.FailoverRefuse, Warm: c.FailoverWarm, Balance: balances[c.StandbyBalance],
		MaxLagTime: c.MaxLagTime, MaxLagBytes: uint64(c.MaxLagBytes), StateFile: s.StateFile(c), TLS: s.serverTLS.of(c.Name),
		Sources: cfg.SourcesOf(c), SourceTTL: c.SourceTTL, SourceHint: c.SourcePolicy == config.SourceHint, HasLoginOfURL: cfg.IsOfURL()}
	for _, host := range c.Hosts {
		st.Hosts = append(st.Hosts, shard.HostSetting{Addr: host.Addr, Role: roles[host.Role]})
	}
	return st
}

// spawnShard starts the actor of a shard, instead of one that was there under its name.
func (t *tree) spawnShard(ctx actor.Context, sh *shard.Shard) {
	t.stopShard(ctx, sh.Name)
	cfg := t.s.config.Load()
	c := shard.ActorConfig{Shard: sh, Observer: t.s.boot, Fleet: t.fleet, Log: t.s.log, Tracer: t.s.tracer, Lanes: func() []*actor.PID { return t.lanes }}
	c.Room = t.s.room
	if t.fleet != nil {
		c.Mark = membership.LivenessLockKey(t.s.sockets.fleet.Boot)
	}
	if section := cfg.Shards[sh.Name]; section != nil && section.IsMonitored() {
		c.Settings = shardSettings(t.s, cfg, section)
		c.AcceptsNewCluster = t.s.inheritFromStateFiles(cfg, sh, t.listener == nil) // The listener is started last.
	}
	t.spawned++
	pid, err := ctx.SpawnNamed(t.s.parts.Shard(c), shardPrefix+url.QueryEscape(sh.Name)+"-"+strconv.Itoa(t.spawned))
	if err != nil {
		t.s.log.Error().Err(err).Str("shard", sh.Name).Msg("spawn shard")
		return
	}
	t.mu.Lock()
	t.shards[sh.Name] = runningShard{sh, pid}
	t.mu.Unlock()
}

func (t *tree) stopShard(ctx actor.Context, name string) {
	t.mu.Lock()
	old := t.shards[name].pid
	delete(t.shards, name)
	t.mu.Unlock()
	if old != nil {
		ctx.Stop(old)
	}
}

// reshard follows a reload: new shards get an actor, those that stay their new settings, those that are gone end.
func (s *Fencepost) reshard(cfg *config.Config, before map[string]*shard.Shard) {
	for name, sh := range s.shards {
		switch section := cfg.Shards[name]; {
		case before[name] != sh, s.tree.shardPID(name) == nil:
			// The lanes are told next, and must find the actor. If the root fails, it has logged that.
			_ = s.system.Root.RequestFuture(s.root, spawnShard{sh}, stopLimit).Wait()
		case section.IsMonitored():
			s.system.Root.Send(s.tree.shardPID(name), &shard.Configure{Settings: shardSettings(s, cfg, section)})
		}
	}
	for name := range before {
		if s.shards[name] == nil {
			s.system.Root.Send(s.root, endShard{name})
		}
	}
}
