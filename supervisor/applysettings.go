package supervisor

import (
	"strings"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// pendingSettings are settings that have been built, but that no login uses yet.
type pendingSettings struct {
	cfg     *config.Config
	routes  *routeCache
	lookups *lookups
	logins  *shared.Settings
}

// buildSettings makes the shard handles, routes, auth_query lookups and secrets of cfg, and changes nothing in the running process. The
// caller must hold s.reloading, unless it is starting the process. The caller passes the result to configureResources, and then to
// commitSettings.
func (s *Fencepost) buildSettings(cfg *config.Config) *pendingSettings {
	shards := s.shardHandles(cfg)
	r := &routeCache{s: s, cfg: cfg, shards: shards, tlsKeepers: s.shardKeepers(shards), cached: map[[2]string]*shared.Route{}}
	l := newLookups(r, s.lookups)
	return &pendingSettings{cfg: cfg, routes: r, lookups: l, logins: s.loginSettings(cfg, r, l)}
}

// configureResources applies pending settings to the resources that outlive a reload: the shares of open files, the keyring, the catalogs,
// the shards and the TLS of servers. This cannot be left to commitSettings, because a reload starts the actors of new shards between the
// two calls, and those actors need their passwords and TLS settings.
func (s *Fencepost) configureResources(pending *pendingSettings) {
	cfg := pending.cfg
	s.files.Store(filesOf(cfg))
	s.keys.turn(cfg.Users)
	s.catalogs.SetInterval(cfg.Fencepost.CatalogInterval)
	s.catalogs.SetMaxBytes(cfg.Fencepost.MaxCatalogBytes)
	s.replaceShards(cfg, pending.routes.shards)
	s.serverTLS.apply(cfg, pending.routes.tlsKeepers, s.log)
}

// commitSettings puts pending settings in force for new logins. The previous auth_query lookups are closed only afterwards, because closed
// lookups keep no server connection. Each login that still used them would have to open its own connection, which the server may refuse.
func (s *Fencepost) commitSettings(pending *pendingSettings) {
	previous := s.lookups
	s.lookups = pending.lookups
	s.routes.Store(pending.routes)
	s.settings.Store(pending.logins)
	if previous != nil {
		previous.close()
	}
}

// loginSettings returns the part of cfg that logins and sessions read.
func (s *Fencepost) loginSettings(cfg *config.Config, r *routeCache, l *lookups) *shared.Settings {
	f := &cfg.Fencepost
	method := authMethodOf(f.AuthType)
	secrets := s.parseSecrets(cfg)
	precomputeSCRAMKeys(method, secrets)
	return &shared.Settings{
		MaxClients:             f.MaxClientConn,
		Access:                 auth.NewClientPolicy(method, cfg.Rules, cfg.Maps, secrets),
		AuthQueryFor:           l.of,
		NamesUser:              cfg.MentionsUser,
		Route:                  r.findRoute,
		IgnoredParams:          stringSet(f.IgnoreStartupParameters, strings.ToLower),
		AdminUsers:             stringSet(f.AdminUsers, nil),
		StatsUsers:             stringSet(f.StatsUsers, nil),
		IgnoredParamsExactCase: stringSet(f.IgnoreStartupParameters, nil),
		MaxPreparedBytes:       f.MaxPreparedBytes,
		MaxPreparedStatements:  f.MaxPreparedStatements,
		LogConnections:         f.LogConnections,
		LogDisconnects:         f.LogDisconnections,
		LogErrors:              f.LogPoolerErrors,
		LogDebugSteps:          f.LogLevel == config.LogDebug,
		TrackQueries:           f.TrackQueries,
		HasTimeLimits:          cfg.HasTimeLimits(),
		LikePgBouncer:          f.LikePgBouncer,
		AppNameAddHost:         f.ApplicationNameAddHost,
		LoginNotice:            f.LoginNotifyMessage,
		TrustListedOnly:        f.TrustListedOnly && f.AuthType != config.AuthAny,
		ConsoleLimits: func(user string) (limits shared.ClientLimits) {
			limits.Database, limits.User = cfg.ClientLimits(&config.Database{}, user)
			return limits
		},
	}
}

// parseSecrets returns the secrets of the users that cfg lists. A secret that cannot be parsed is logged and left out.
func (s *Fencepost) parseSecrets(cfg *config.Config) map[string]*auth.Secret {
	secrets := map[string]*auth.Secret{}
	for name, u := range cfg.Users {
		if !cfg.IsListedUser(name) {
			continue
		}
		secret, err := auth.ParseChange(name, u.Password.Reveal(), u.Password.Old())
		if err != nil {
			s.log.Error().Err(err).Str("user", name).Msg("secret")
			continue
		}
		secret.SetIterations(cfg.Fencepost.SCRAMIterations)
		secrets[name] = secret
	}
	return secrets
}

// precomputeSCRAMKeys derives the SCRAM keys of plaintext passwords ahead of the first login. It does not block, and its goroutine ends
// when all keys are derived.
func precomputeSCRAMKeys(m auth.Method, secrets map[string]*auth.Secret) {
	var slow []*auth.Secret
	for _, s := range secrets {
		if !s.Ready(m) {
			slow = append(slow, s)
		}
	}
	if len(slow) > 0 {
		guard.Go(guard.LogOnly, func() {
			for _, s := range slow {
				s.Derive(m)
			}
		})
	}
}

// authMethodOf returns the method with which all clients authenticate under auth_type t. If HBA rules choose the method, it returns SCRAM,
// which is the most likely to need derived keys.
func authMethodOf(t config.AuthType) auth.Method {
	if t == config.AuthAny {
		return auth.Trust
	}
	m, err := auth.ParseMethod(string(t))
	if err != nil {
		return auth.SCRAM
	}
	return m
}

func stringSet(names []string, fold func(string) string) map[string]bool {
	m := map[string]bool{}
	for _, n := range names {
		if fold != nil {
			n = fold(n)
		}
		m[n] = true
	}
	return m
}
