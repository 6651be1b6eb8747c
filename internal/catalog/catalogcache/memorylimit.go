package catalogcache

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/monotime"
)

// All catalogs together stay within max_catalog_bytes. The catalogs of idle databases are evicted when others need the memory.

// idleAfter is how long ago a catalog must have expired before it may be evicted for another. For a catalog that DDL has invalidated, the
// time counts from its fetch, or from when it was last known to be unchanged.
const idleAfter = time.Minute

func (w *Watch) isIdle(now time.Time) bool {
	v := w.loadState()
	return now.Sub(max(v.fetchBegan, v.validUntil, monotime.Time(w.unchangedUntil.Load())).ToTime()) > idleAfter
}

// bytesAvailableFor returns how many bytes the next catalog of w may have. It returns 0 if there is no limit.
func (r *Registry) bytesAvailableFor(w *Watch, now time.Time) int64 {
	room := r.maxBytes.Load()
	if room == 0 {
		return 0
	}
	for _, other := range r.allWatches() {
		if other != w && !other.isIdle(now) {
			room -= other.LatestCatalog().MemoryBytes()
		}
	}
	return max(room, 1)
}

// evictToFit drops idle catalogs, the oldest first, until c can replace the catalog of w. It returns false, and drops nothing, if dropping
// all of them would not be enough.
func (r *Registry) evictToFit(w *Watch, c *catalog.Catalog, now time.Time) bool {
	room := r.bytesAvailableFor(w, now)
	if room == 0 {
		return true
	}
	if c.MemoryBytes() > room {
		return false
	}
	idle := slices.DeleteFunc(r.allWatches(), func(other *Watch) bool { return other == w || !other.isIdle(now) })
	evictOldest(idle, room-c.MemoryBytes())
	return true
}

// evictOldest keeps the newest catalogs of the given watches that fit into room bytes, and drops the others.
func evictOldest(watches []*Watch, room int64) {
	slices.SortFunc(watches, func(a, b *Watch) int { return cmp.Compare(b.loadState().fetchBegan, a.loadState().fetchBegan) })
	for _, w := range watches {
		if size := w.LatestCatalog().MemoryBytes(); size <= room {
			room -= size
			continue
		}
		guard.WithLock(&w.mu, func() {
			w.latest = nil
			w.publish()
		})
	}
}

// SetMaxBytes applies max_catalog_bytes. It keeps the newest catalogs that fit into the limit together, and evicts the others. 0 is no
// limit.
func (r *Registry) SetMaxBytes(limit int64) {
	r.evictionMu.Lock()
	defer r.evictionMu.Unlock()
	r.maxBytes.Store(limit)
	if limit > 0 {
		evictOldest(r.allWatches(), limit)
	}
}
