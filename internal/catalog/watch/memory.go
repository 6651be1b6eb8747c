package watch

import (
	"cmp"
	"slices"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
)

// All catalogs together stay within max_catalog_bytes. Those of idle databases make room for others.

// idleAfter is how long a catalog must have been out of date before it makes room.
const idleAfter = time.Minute

func (w *Watch) isIdle(now time.Time) bool {
	v := w.load()
	return now.Sub(max(v.began, v.until, mono.Time(w.unchangedUntil.Load())).Time()) > idleAfter
}

// roomFor returns how many bytes the next catalog of w may have. It returns 0 if there is no limit.
func (r *Registry) roomFor(w *Watch, now time.Time) int64 {
	room := r.maxBytes.Load()
	if room == 0 {
		return 0
	}
	for _, other := range r.all() {
		if other != w && !other.isIdle(now) {
			room -= other.Last().Bytes()
		}
	}
	return max(room, 1)
}

// makeRoom drops idle catalogs, the oldest first, until c can replace that of w. It reports false if that would not be enough.
func (r *Registry) makeRoom(w *Watch, c *catalog.Catalog, now time.Time) bool {
	room := r.roomFor(w, now)
	if room == 0 {
		return true
	}
	if c.Bytes() > room {
		return false
	}
	idle := slices.DeleteFunc(r.all(), func(other *Watch) bool { return other == w || !other.isIdle(now) })
	keepNewest(idle, room-c.Bytes())
	return true
}

// keepNewest drops those catalogs of some watches for which there is no room.
func keepNewest(watches []*Watch, room int64) {
	slices.SortFunc(watches, func(a, b *Watch) int { return cmp.Compare(b.load().began, a.load().began) })
	for _, w := range watches {
		if size := w.Last().Bytes(); size <= room {
			room -= size
			continue
		}
		guard.Locked(&w.mu, func() {
			w.last = nil
			w.publish()
		})
	}
}

// SetMaxBytes applies max_catalog_bytes, also to the catalogs that there are. 0 is no limit.
func (r *Registry) SetMaxBytes(limit int64) {
	r.growing.Lock()
	defer r.growing.Unlock()
	r.maxBytes.Store(limit)
	if limit > 0 {
		keepNewest(r.all(), limit)
	}
}
