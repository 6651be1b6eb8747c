package supervisor

import (
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/rs/zerolog"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// keyring has what logs in to servers. It outlives reloads: keys are derived once, and which of two passwords a server takes is found out once.
type keyring struct {
	log zerolog.Logger
	mu  sync.Mutex // guards what follows
	// pools whose server password is not in the settings, with what clients' proofs have shown of it: clients that are there do not log in again.
	// The specs of pools and routes keep an entry alive. With "*", clients can make up any number of pools.
	pools map[lane.PoolKey]weak.Pointer[auth.Credentials]
	// byVerifier has the keys that clients' proofs have shown for each user whom the settings list with a SCRAM verifier. All pools of the
	// user share them: while its password is being changed, a server may want the keys of a password that no client of this pool has used.
	byVerifier map[string]*auth.Credentials
	// known are the sources of the present settings that somebody has asked for, before those of the settings before.
	known, before map[login]auth.Source
	// The present shards, for whose hosts passwords are renewed.
	sections map[string]*config.Shard
	shards   map[string]*shard.Shard
}

// login is who logs in to the servers of a shard with which password.
type login struct {
	shard, user string
	password    config.Secret
}

// turn begins with new settings, which list these users: what nobody asks for until the next ones is forgotten.
func (r *keyring) turn(users map[string]*config.User) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byVerifier, func(name string, _ *auth.Credentials) bool { return !hasVerifier(users[name]) })
	for who, s := range r.before {
		if t, ok := s.(*tokens.Source); ok && r.known[who] != s {
			t.Close()
		}
	}
	r.known, r.before = map[login]auth.Source{}, r.known
}

// follow takes in the shards of new settings.
func (r *keyring) follow(sections map[string]*config.Shard, shards map[string]*shard.Shard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sections, r.shards = sections, shards
}

// serves reports whether a shard exists and has a server, by its settings or by what it has found. The zero server is any.
func (r *keyring) serves(name string, to auth.Server) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	sh := r.shards[name]
	return sh != nil && (to == auth.Server{} || sh.Has(to) ||
		slices.ContainsFunc(r.sections[name].Hosts, func(h config.Host) bool { return h.Addr == net.JoinHostPort(to.Host, to.Port) }))
}

// close ends the renewals of passwords.
func (r *keyring) close() {
	r.turn(nil)
	r.turn(nil)
}

// tokens describes the commands that print passwords.
func (r *keyring) tokens() (all []tokens.Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.known {
		if t, ok := s.(*tokens.Source); ok {
			all = append(all, t.Status()...)
		}
	}
	return all
}

// source is what logs in to a shard's servers with a password of the settings: the same one for all pools and monitors.
func (r *keyring) source(shard, user string, password config.Secret) auth.Source {
	who := login{shard, user, password}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.known[who]
	if s == nil {
		if s = r.before[who]; s == nil {
			s = tokens.NewSourceFromConfig(user, password, r.log)
			if t, ok := s.(*tokens.Source); ok {
				t.Wanted = func(to auth.Server) bool { return r.serves(shard, to) }
			}
		}
		if r.known == nil {
			r.known = map[login]auth.Source{}
		}
		r.known[who] = s
	}
	return s
}

func hasVerifier(u *config.User) bool { return u != nil && u.Password.IsVerifier() }

// proven returns what a pool without a password logs in with. Its clients' logins add keys to it. listed is the pool's server user in the
// settings, or nil. Other users' keys stay with their pool, because auth_query may vouch for another person in each database.
func (r *keyring) proven(pool lane.PoolKey, listed *config.User) *auth.Credentials {
	r.mu.Lock()
	defer r.mu.Unlock()
	if user := pool.ServerUser; hasVerifier(listed) {
		if r.byVerifier == nil {
			r.byVerifier = map[string]*auth.Credentials{}
		}
		if r.byVerifier[user] == nil {
			r.byVerifier[user] = auth.NewCredentials(user, "")
		}
		return r.byVerifier[user]
	}
	if known := r.pools[pool].Value(); known != nil {
		return known
	}
	if r.pools == nil {
		r.pools = map[lane.PoolKey]weak.Pointer[auth.Credentials]{}
	}
	c := auth.NewCredentials(pool.ServerUser, "")
	r.pools[pool] = weak.Make(c)
	runtime.AddCleanup(c, guard.LogPanicAndContinue, func() { r.forgetUnused(pool) })
	return c
}

func (r *keyring) forgetUnused(pool lane.PoolKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pools[pool].Value() == nil {
		delete(r.pools, pool)
	}
}
