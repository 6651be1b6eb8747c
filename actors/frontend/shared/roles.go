package shared

import (
	"sync/atomic"

	"fencepost/internal/mono"
)

// roleDDL knows when a statement that may have changed roles or their privileges has last passed this process. Roles belong to a
// whole cluster, and two shards may have the same servers, so there is one time for all of them. It is safe for any goroutine.
type roleDDL struct{ last atomic.Int64 }

func (d *roleDDL) Note() {
	for {
		// An earlier time from another event loop must not replace a later one.
		before := d.last.Load()
		if d.last.CompareAndSwap(before, int64(mono.Now())) {
			return
		}
	}
}

// HasPassedSince reports whether such a statement has passed at or after t.
func (d *roleDDL) HasPassedSince(t mono.Time) bool {
	last := mono.Time(d.last.Load())
	return last != 0 && last >= t
}
