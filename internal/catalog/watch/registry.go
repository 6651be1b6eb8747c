package watch

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/rs/zerolog"

	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
)

// Key names a Watch.
type Key struct {
	Shard    string
	Database string // as the server calls it
	Standby  bool
}

// Registry has the watches of a process. It holds them weakly: one lasts as long as a route or a session has it, so names that clients
// make up take no more memory than their routes, and no database ever has two.
type Registry struct {
	log      zerolog.Logger
	interval atomic.Int64
	maxBytes atomic.Int64
	// growing is held while a catalog is fitted into maxBytes. It is taken before any other mutex, and never on an event loop.
	growing sync.Mutex
	// Unchanged, Changed and Failed count looks.
	Unchanged, Changed, Failed atomic.Uint64

	announcer announcer

	mu       sync.Mutex // guards what follows
	watches  map[Key]weak.Pointer[Watch]
	servers  map[string]*server
	sweepAt  int
	warned   time.Time
	failures int // since then
}

// NewRegistry begins with an interval, which is catalog_interval.
func NewRegistry(interval time.Duration, log zerolog.Logger) *Registry {
	r := &Registry{log: log, watches: map[Key]weak.Pointer[Watch]{}, servers: map[string]*server{}}
	r.interval.Store(int64(interval))
	return r
}

// SetInterval applies another one, also to the catalogs that there are. It is called at each reload, so it also ends the pauses after
// failures: the operator may have removed their cause.
func (r *Registry) SetInterval(interval time.Duration) {
	r.interval.Store(int64(interval))
	for _, w := range r.all() {
		guard.Locked(&w.mu, func() {
			w.notBefore = time.Time{}
			w.publish()
		})
	}
}

// Watch returns that of a database on a shard's primary.
func (r *Registry) Watch(shard, database string) *Watch {
	key := Key{Shard: shard, Database: database}
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.watches[key].Value(); w != nil {
		return w
	}
	if len(r.watches) >= r.sweepAt {
		maps.DeleteFunc(r.watches, func(_ Key, w weak.Pointer[Watch]) bool { return w.Value() == nil })
		r.sweepAt = 2*len(r.watches) + 64
	}
	w := &Watch{key: key, registry: r, standby: &Watch{key: Key{shard, database, true}, registry: r}}
	w.publish()
	w.standby.publish()
	r.watches[key] = weak.Make(w)
	return w
}

// Outdate outdates the watches of some databases, on all shards.
func (r *Registry) Outdate(which func(database string) bool) {
	for _, w := range r.all() {
		if !w.key.Standby && which(w.key.Database) {
			w.Outdate()
		}
	}
}

func (r *Registry) all() (all []*Watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.watches {
		if w := p.Value(); w != nil {
			all = append(all, w, w.standby)
		}
	}
	return all
}

// Status is a Watch for the console.
type Status struct {
	Key
	Catalog  *catalog.Catalog // the last; nil if no look has succeeded
	Known    bool
	Age      time.Duration // since its look began
	Interval time.Duration // in force
	Cost     time.Duration // of the last look, on the server
	Looks    uint64
	Err      error // of the last look
}

// Statuses are those of the watches that have ended a look, sorted. A nil *Registry has none.
func (r *Registry) Statuses(now time.Time) (all []Status) {
	if r == nil {
		return nil
	}
	for _, w := range r.all() {
		guard.Locked(&w.mu, func() {
			if w.last != nil || w.err != nil {
				all = append(all, Status{w.key, w.last, w.Known(mono.Of(now)) != nil, now.Sub(w.began), w.interval(), w.took, w.reads, w.err})
			}
		})
	}
	slices.SortStableFunc(all, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Database, b.Database))
	})
	return all
}

// looked counts a look, and logs when it has found other suspects than the one before. c is nil if it has failed.
func (r *Registry) looked(key Key, before, c *catalog.Catalog, err error) {
	switch c {
	case nil:
		r.Failed.Add(1)
		r.warn(key, err)
		return
	case before:
		r.Unchanged.Add(1)
		return
	}
	r.Changed.Add(1)
	const most = 10
	if names := Names(c); len(names) > 0 && !key.Standby && !slices.Equal(names, Names(before)) {
		r.log.Info().Str("shard", key.Shard).Str("database", key.Database).Int("count", len(names)).Strs("functions", names[:min(len(names), most)]).
			Msg("functions touch the session")
	}
}

// Names are those of a catalog's suspects that its owner can change.
func Names(c *catalog.Catalog) (names []string) {
	for _, s := range c.Suspects() {
		if s.Extension == "" {
			names = append(names, s.Name)
		}
	}
	return names
}

// warn logs the errors of servers, once a minute. A read that ends with its connection is nobody's fault.
func (r *Registry) warn(key Key, err error) {
	if errors.Is(err, catalog.ErrTooLarge) {
		r.log.Warn().Str("shard", key.Shard).Str("database", key.Database).Int64("max_catalog_bytes", r.maxBytes.Load()).Msg("catalog is too large")
		return
	}
	if !errors.Is(err, catalog.ErrLook) {
		return
	}
	r.mu.Lock()
	r.failures++
	now, count := time.Now(), r.failures
	due := now.Sub(r.warned) >= time.Minute
	if due {
		r.warned, r.failures = now, 0
	}
	r.mu.Unlock()
	if due {
		r.log.Warn().Err(err).Str("shard", key.Shard).Str("database", key.Database).Int("count", count).Msg("catalog cannot be read")
	}
}
