package supervisor

import (
	"cmp"
	"maps"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/config"
)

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
		spec.CheckAfter = min(spec.CheckAfter, backend.KeepaliveOutage)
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
func (r *routes) rotation(db *config.Database) *backend.Rotation {
	s := r.cfg.Shards[db.Shard]
	if s.HasRoles() || len(s.Hosts) == 1 {
		return nil
	}
	kept, _ := r.s.rotations.LoadOrStore(staticHost(s)+" "+string(db.LoadBalanceHosts), backend.NewRotation(s.Addrs(), db.LoadBalanceHosts == config.HostsSticky))
	return kept.(*backend.Rotation)
}
