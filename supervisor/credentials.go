package supervisor

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/rs/zerolog"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/config"
)

// keyring has what logs in to servers. It outlives reloads: keys are derived once, and which of two passwords a server takes is found out once.
type keyring struct {
	log zerolog.Logger
	mu  sync.Mutex // guards what follows
	// pools whose server password is not in the settings, with what clients' proofs have shown of it: clients that are there do not log in again.
	pools map[lane.PoolKey]*auth.Credentials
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

// turn begins with new settings: what nobody asks for until the next ones is forgotten.
func (r *keyring) turn() {
	r.mu.Lock()
	defer r.mu.Unlock()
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
	r.turn()
	r.turn()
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

// sourceOf makes what logs in to servers with a password of the settings.
func sourceOf(user string, password config.Secret, log zerolog.Logger) auth.Source {
	if args := password.Command(); args != nil {
		return tokens.New(user, args, log)
	}
	return auth.NewSource(user, password.Reveal(), password.Old())
}

// source is what logs in to a shard's servers with a password of the settings: the same one for all pools and monitors.
func (r *keyring) source(shard, user string, password config.Secret) auth.Source {
	who := login{shard, user, password}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.known[who]
	if s == nil {
		if s = r.before[who]; s == nil {
			s = sourceOf(user, password, r.log)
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

// learn notes the keys of a client that has logged in, and returns how many the pool has had.
func (r *keyring) learn(pool lane.PoolKey, k *auth.Keys) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.pools[pool]
	if c == nil {
		c = auth.NewCredentials(pool.ServerUser, "")
		if r.pools == nil {
			r.pools = map[lane.PoolKey]*auth.Credentials{}
		}
		r.pools[pool] = c
	}
	return c.Learn(k)
}

// proven is the auth.Source of such a pool.
type proven struct {
	ring *keyring
	pool lane.PoolKey
}

// LogIn implements auth.Source.
func (p proven) LogIn(ctx context.Context, to auth.Server, login func(*auth.Credentials) error) error {
	p.ring.mu.Lock()
	c := p.ring.pools[p.pool]
	p.ring.mu.Unlock()
	if c == nil {
		c = auth.NewCredentials(p.pool.ServerUser, "")
	}
	return c.LogIn(ctx, to, login)
}
