package watch

import (
	"sync/atomic"
	"time"

	"fencepost/internal/mono"
	"fencepost/internal/role"
)

// Every change of a catalog is a transaction that writes. While the primary's count of those stands still, a catalog that was read in
// that time does not age.

// Quiet knows for how long that count has stood still on the primary of a shard. The zero value knows nothing.
type Quiet struct{ span atomic.Pointer[quietSpan] }

// quietSpan is a time in which no transaction that has written has ended on one run of one server.
type quietSpan struct {
	host         role.Host
	started      time.Time
	count        uint64
	since, until mono.Time
}

// Note takes an answer of the primary. Only one goroutine may call it.
func (q *Quiet) Note(o role.Observation) {
	if o.Ended == 0 {
		return
	}
	next := quietSpan{host: o.Host, started: o.Started, count: o.Ended, since: mono.Of(o.Answered)}
	if last := q.span.Load(); last != nil && last.continuesIn(next) {
		next.since = last.since
		next.until = max(last.until, mono.Of(o.Asked))
	}
	q.span.Store(&next)
}

func (s *quietSpan) continuesIn(next quietSpan) bool {
	return s.host == next.host && s.started.Equal(next.started) && s.count == next.count
}

// Follow names the primary on which the catalog is read. A standby's count says nothing, so its watch follows none.
func (w *Watch) Follow(q *Quiet) { w.quiet.Store(q) }

// timeUnchanged is for how long after its read the catalog of v is known to have stayed the same.
func (w *Watch) timeUnchanged(v *view) time.Duration {
	if v.until == 0 { // There is none, or DDL has passed.
		return 0
	}
	unchangedUntil := mono.Time(w.unchangedUntil.Load())
	if q := w.quiet.Load(); q != nil {
		// The time is kept, because it still holds when the span is over.
		if s := q.span.Load(); s != nil && s.since <= v.began && s.until > unchangedUntil {
			unchangedUntil = s.until
			w.unchangedUntil.Store(int64(s.until))
		}
	}
	return max(unchangedUntil.Sub(v.began), 0)
}
