package shared

import (
	"sync/atomic"
	"time"
)

// roleDDL knows when a statement that may have changed roles or their privileges has last passed this process. Roles belong to a
// whole cluster, and two shards may have the same servers, so there is one time for all of them. It is safe for any goroutine.
type roleDDL struct{ last atomic.Pointer[time.Time] }

func (d *roleDDL) Note() {
	for {
		// An earlier time from another event loop must not replace a later one.
		before := d.last.Load()
		if d.last.CompareAndSwap(before, new(time.Now())) {
			return
		}
	}
}

// HasPassedSince reports whether such a statement has passed at or after t.
func (d *roleDDL) HasPassedSince(t time.Time) bool {
	last := d.last.Load()
	return last != nil && !last.Before(t)
}
