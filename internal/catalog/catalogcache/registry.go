package catalogcache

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
	"fencepost/internal/monotime"
)

// Key identifies a Watch, which holds the cached catalog of one database on a shard's primary or on its standbys.
type Key struct {
	Shard    string
	Database string // as the server calls it
	Standby  bool
}

// Registry has all watches of a process. A Watch holds the cached catalog of one database. The Registry refers to them by weak pointers, so
// a Watch lasts as long as a route or a session refers to it. Database names that clients make up therefore take no more memory than their
// routes, and no database ever has two watches for one Key.
type Registry struct {
	log      zerolog.Logger
	interval atomic.Int64
	maxBytes atomic.Int64
	// evictionMu is held while a catalog is fitted into maxBytes. It is taken before any other mutex, and never on an event loop.
	evictionMu sync.Mutex
	// UnchangedFetches, ChangedFetches and FailedFetches count the catalog fetches by their result.
	UnchangedFetches, ChangedFetches, FailedFetches atomic.Uint64

	broadcaster ddlBroadcaster

	mu                   sync.Mutex // guards what follows
	watches              map[Key]weak.Pointer[Watch]
	budgets              map[string]*serverBudget
	sweepAtSize          int
	lastWarning          time.Time
	failuresSinceWarning int // since lastWarning
}

// NewRegistry returns an empty Registry. interval is the setting catalog_interval.
func NewRegistry(interval time.Duration, log zerolog.Logger) *Registry {
	r := &Registry{log: log, watches: map[Key]weak.Pointer[Watch]{}, budgets: map[string]*serverBudget{}}
	r.interval.Store(int64(interval))
	return r
}

// SetInterval applies a new catalog_interval, also to the existing catalogs. It is called at each reload, so it also ends the pauses after
// failed fetches: the operator may have removed their cause.
func (r *Registry) SetInterval(interval time.Duration) {
	r.interval.Store(int64(interval))
	for _, w := range r.allWatches() {
		guard.WithLock(&w.mu, func() {
			w.nextFetchNotBefore = time.Time{}
			w.publish()
		})
	}
}

// GetOrCreate returns the Watch of a database on a shard's primary, and creates it if there is none.
func (r *Registry) GetOrCreate(shard, database string) *Watch {
	key := Key{Shard: shard, Database: database}
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.watches[key].Value(); w != nil {
		return w
	}
	if len(r.watches) >= r.sweepAtSize {
		maps.DeleteFunc(r.watches, func(_ Key, w weak.Pointer[Watch]) bool { return w.Value() == nil })
		r.sweepAtSize = 2*len(r.watches) + 64
	}
	w := &Watch{key: key, registry: r, standby: &Watch{key: Key{shard, database, true}, registry: r}}
	w.publish()
	w.standby.publish()
	r.watches[key] = weak.Make(w)
	return w
}

// InvalidateDatabases invalidates the catalogs of the databases for which the function returns true, on all shards.
func (r *Registry) InvalidateDatabases(which func(database string) bool) {
	for _, w := range r.allWatches() {
		if !w.key.Standby && which(w.key.Database) {
			w.Invalidate()
		}
	}
}

func (r *Registry) allWatches() (all []*Watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.watches {
		if w := p.Value(); w != nil {
			all = append(all, w, w.standby)
		}
	}
	return all
}

// Status is a snapshot of a Watch for the console.
type Status struct {
	Key
	Catalog       *catalog.Catalog // the latest catalog, or nil if there is none
	IsCurrent     bool
	Age           time.Duration // since the catalog's fetch began
	Interval      time.Duration // the effective interval
	LastFetchTime time.Duration // the server's time for the last successful fetch
	FetchCount    uint64
	Err           error // of the last fetch
}

// Statuses returns the status of each Watch that has a catalog or a fetch error, sorted by shard and database. A nil *Registry has none.
func (r *Registry) Statuses(now time.Time) (all []Status) {
	if r == nil {
		return nil
	}
	for _, w := range r.allWatches() {
		guard.WithLock(&w.mu, func() {
			if w.latest != nil || w.lastErr != nil {
				all = append(all, Status{w.key, w.latest, w.CurrentCatalog(monotime.FromTime(now)) != nil, now.Sub(w.fetchBegan), w.effectiveInterval(), w.lastFetchTime, w.fetchCount, w.lastErr})
			}
		})
	}
	slices.SortStableFunc(all, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Database, b.Database))
	})
	return all
}

// recordFetchResult counts a fetch. For a primary's catalog, it also logs the UserStatefulCodeNames if there are any and they have changed.
// c is nil if the fetch has failed.
func (r *Registry) recordFetchResult(key Key, before, c *catalog.Catalog, err error) {
	switch c {
	case nil:
		r.FailedFetches.Add(1)
		r.logFetchError(key, err)
		return
	case before:
		r.UnchangedFetches.Add(1)
		return
	}
	r.ChangedFetches.Add(1)
	const most = 10
	if names := UserStatefulCodeNames(c); len(names) > 0 && !key.Standby && !slices.Equal(names, UserStatefulCodeNames(before)) {
		r.log.Info().Str("shard", key.Shard).Str("database", key.Database).Int("count", len(names)).Strs("functions", names[:min(len(names), most)]).
			Msg("functions touch the session")
	}
}

// UserStatefulCodeNames returns the names of the code in c, such as functions, that touches the session's state and belongs to no
// extension. This is the code that the database's owner can change.
func UserStatefulCodeNames(c *catalog.Catalog) (names []string) {
	for _, s := range c.StatefulCode() {
		if s.Extension == "" {
			names = append(names, s.Name)
		}
	}
	return names
}

// logFetchError logs a catalog that is too large, and the errors of servers, the latter at most once a minute. A fetch that fails because
// its connection has ended is not logged, because that is nobody's fault.
func (r *Registry) logFetchError(key Key, err error) {
	if errors.Is(err, catalog.ErrTooLarge) {
		r.log.Warn().Str("shard", key.Shard).Str("database", key.Database).Int64("max_catalog_bytes", r.maxBytes.Load()).Msg("catalog is too large")
		return
	}
	if !errors.Is(err, catalog.ErrFetch) {
		return
	}
	r.mu.Lock()
	r.failuresSinceWarning++
	now, count := time.Now(), r.failuresSinceWarning
	due := now.Sub(r.lastWarning) >= time.Minute
	if due {
		r.lastWarning = now
		r.failuresSinceWarning = 0
	}
	r.mu.Unlock()
	if due {
		r.log.Warn().Err(err).Str("shard", key.Shard).Str("database", key.Database).Int("count", count).Msg("catalog cannot be read")
	}
}
