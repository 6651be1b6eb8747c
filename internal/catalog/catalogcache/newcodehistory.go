package catalogcache

import (
	"slices"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
)

// NewStatefulCodeEvent records that a fetch has found new code that can leave state in a session.
type NewStatefulCodeEvent struct {
	// CreatedAfter is a time at which the code did not exist yet. FoundAt is when the fetch found it, and is greater for each later event.
	CreatedAfter, FoundAt monotime.Time
	Effects               catalog.NewEffects
}

// maxNewCodeEvents is how many events a Watch keeps. Beyond that the oldest two are merged, which at worst causes a needless reset of a
// server's session.
const maxNewCodeEvents = 8

// HasNewCodeAfter reports whether NewCodeAfter would return any event. It is cheap enough to call for each transaction.
func (w *Watch) HasNewCodeAfter(t monotime.Time) bool {
	all := w.loadState().newCodeEvents
	return len(all) > 0 && all[len(all)-1].FoundAt > t
}

// NewCodeAfter returns the events whose FoundAt is after t, the oldest first. The caller must not change them.
func (w *Watch) NewCodeAfter(t monotime.Time) []NewStatefulCodeEvent {
	all := w.loadState().newCodeEvents
	first := len(all)
	for first > 0 && all[first-1].FoundAt > t {
		first--
	}
	return all[first:]
}

// KnownCompleteUntil returns the last time at which the latest catalog is known to have included all the code in the database. w must not
// be nil.
func (w *Watch) KnownCompleteUntil() monotime.Time {
	return max(w.loadState().fetchBegan, monotime.Time(w.unchangedUntil.Load()))
}

// recordNewCode adds a NewStatefulCodeEvent. It must be called before the catalog that contains the code is published.
func (w *Watch) recordNewCode(now time.Time, code catalog.NewEffects) {
	found := NewStatefulCodeEvent{CreatedAfter: w.KnownCompleteUntil(), FoundAt: monotime.FromTime(now), Effects: code}
	all := slices.Clone(w.newCodeEvents) // Sessions may be reading the old list.
	if len(all) > 0 {
		found.FoundAt = max(found.FoundAt, all[len(all)-1].FoundAt+1)
	}
	if len(all) == maxNewCodeEvents {
		all[1].CreatedAfter = all[0].CreatedAfter
		for usage, reach := range all[0].Effects {
			all[1].Effects[usage].Merge(reach)
		}
		all = all[1:]
	}
	all = append(all, found)
	w.newCodeEvents = all
}
