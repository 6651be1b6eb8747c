package catalogcache

import (
	"sync/atomic"
	"time"

	"fencepost/internal/monotime"
	"fencepost/internal/role"
)

// Every change of a catalog is made by a transaction that writes. While the primary's count of ended write transactions stays the same, a
// catalog that was fetched during that time does not age. Watch.unchangedUntil is the last time up to which this is known to hold.

// WriteFreePeriod tracks for how long no write transaction has ended on the primary of a shard. The zero value knows of no such period.
type WriteFreePeriod struct{ span atomic.Pointer[writeFreeSpan] }

// writeFreeSpan is a period in which no write transaction has ended on one server, and that server has not restarted.
type writeFreeSpan struct {
	host              role.Host
	serverStarted     time.Time
	endedTransactions uint64
	since, until      monotime.Time
}

// RecordProbe records the primary's answer to a probe. Only one goroutine may call it.
func (q *WriteFreePeriod) RecordProbe(o role.Observation) {
	if o.Ended == 0 {
		return
	}
	next := writeFreeSpan{host: o.Host, serverStarted: o.Started, endedTransactions: o.Ended, since: monotime.FromTime(o.Answered)}
	if last := q.span.Load(); last != nil && last.continuesIn(next) {
		next.since = last.since
		next.until = max(last.until, monotime.FromTime(o.Asked))
	}
	q.span.Store(&next)
}

func (s *writeFreeSpan) continuesIn(next writeFreeSpan) bool {
	return s.host == next.host && s.serverStarted.Equal(next.serverStarted) && s.endedTransactions == next.endedTransactions
}

// SetWriteFreePeriod gives w the WriteFreePeriod of the primary from which its catalog is fetched. The catalog is known to be unchanged
// during that period. The Watch of the standbys gets none, because a standby's count of ended transactions does not prove that nothing was
// written.
func (w *Watch) SetWriteFreePeriod(q *WriteFreePeriod) { w.writeActivity.Store(q) }

// timeUnchanged returns for how long after the start of its fetch the catalog in v is known to have stayed the same.
func (w *Watch) timeUnchanged(v *publishedState) time.Duration {
	if v.validUntil == 0 { // There is no catalog, or DDL has invalidated it.
		return 0
	}
	unchangedUntil := monotime.Time(w.unchangedUntil.Load())
	if q := w.writeActivity.Load(); q != nil {
		// The end of the span is stored in w, because it stays valid after a write has ended the span.
		if s := q.span.Load(); s != nil && s.since <= v.fetchBegan && s.until > unchangedUntil {
			unchangedUntil = s.until
			w.unchangedUntil.Store(int64(s.until))
		}
	}
	return max(unchangedUntil.Sub(v.fetchBegan), 0)
}
