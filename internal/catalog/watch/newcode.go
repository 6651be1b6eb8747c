package watch

import (
	"slices"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/mono"
)

// Discovery says that a read has found new code that can leave state in a session.
type Discovery struct {
	// The code was created after CreatedAfter. FoundAt grows from each discovery to the next.
	CreatedAfter, FoundAt mono.Time
	Code                  catalog.NewCode
}

// maxDiscoveries is how many a watch keeps apart. Older ones are merged, which can only cause a needless reset.
const maxDiscoveries = 8

// HasDiscoveryAfter reports whether DiscoveriesAfter would return any. It is cheap enough for each transaction.
func (w *Watch) HasDiscoveryAfter(t mono.Time) bool {
	all := w.load().discoveries
	return len(all) > 0 && all[len(all)-1].FoundAt > t
}

// DiscoveriesAfter returns those with a later FoundAt, the oldest first. The caller must not change them.
func (w *Watch) DiscoveriesAfter(t mono.Time) []Discovery {
	all := w.load().discoveries
	first := len(all)
	for first > 0 && all[first-1].FoundAt > t {
		first--
	}
	return all[first:]
}

// CompleteUntil is the last time at which the database is known to have had no code that its last catalog lacks. w must not be nil.
func (w *Watch) CompleteUntil() mono.Time {
	return max(w.load().began, mono.Time(w.unchangedUntil.Load()))
}

// noteDiscovery must be called before the catalog that has the code is published.
func (w *Watch) noteDiscovery(now time.Time, code catalog.NewCode) {
	found := Discovery{CreatedAfter: w.CompleteUntil(), FoundAt: mono.Of(now), Code: code}
	all := slices.Clone(w.discoveries) // Sessions may be reading the old list.
	if len(all) > 0 {
		found.FoundAt = max(found.FoundAt, all[len(all)-1].FoundAt+1)
	}
	if len(all) == maxDiscoveries {
		all[1].CreatedAfter = all[0].CreatedAfter
		for usage, reach := range all[0].Code {
			all[1].Code[usage].Add(reach)
		}
		all = all[1:]
	}
	all = append(all, found)
	w.discoveries = all
}
