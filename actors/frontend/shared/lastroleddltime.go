package shared

import (
	"sync/atomic"

	"fencepost/internal/monotime"
)

// roleDDLClock records when this process last relayed a statement that may have changed roles or their privileges. Roles belong to a whole
// cluster, and two shards may have the same servers, so one time serves all shards. It is safe for any goroutine.
type roleDDLClock struct{ last atomic.Int64 }

func (d *roleDDLClock) RecordNow() {
	for {
		// An earlier time from another event loop must not replace a later one.
		before := d.last.Load()
		if d.last.CompareAndSwap(before, int64(monotime.Now())) {
			return
		}
	}
}

// SeenSince reports whether a statement that may have changed roles was recorded at or after t.
func (d *roleDDLClock) SeenSince(t monotime.Time) bool {
	last := monotime.Time(d.last.Load())
	return last != 0 && last >= t
}
