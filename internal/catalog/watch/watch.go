// Package watch says how long a look at a database's catalog holds, and when the next is due. It makes no look itself: a session that finds
// one due runs it on the server connection that it holds. All event loops share a Watch.
package watch

import (
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/catalog"
)

const (
	// Looks at the interval may take a hundredth of the server's time, those after DDL half. What was not used within a window is lost.
	intervalShare, intervalWindow = 100, 25 * time.Second
	ddlShare, ddlWindow           = 2, time.Minute

	suspicionWindow = 10 * time.Second

	patience   = time.Second      // of those who wait for a look
	lease      = 30 * time.Second // after which a look counts as abandoned
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// Watch belongs to one database on the primary of a shard, or on its standbys. A nil *Watch never knows anything, and has no look due.
type Watch struct {
	// NumbersAsked: a client has run something that calls currval or lastval.
	NumbersAsked atomic.Bool
	// Defining counts the open transactions that have DDL. Each calls Outdate or Suspect before it leaves the count.
	Defining atomic.Int32
	// Dropped counts the transactions with a DROP, GRANT or REVOKE, which need not outdate the catalog.
	Dropped atomic.Uint64
	// PreparedDDL: a transaction with DDL has ended in PREPARE TRANSACTION.
	PreparedDDL atomic.Bool
	// OfLogins is the last catalog that a new server connection has built, to read its login triggers.
	OfLogins atomic.Pointer[catalog.Catalog]

	key      Key
	registry *Registry
	standby  *Watch
	view     atomic.Pointer[view]
	forReads atomic.Bool

	mu        sync.Mutex // guards what follows; nothing blocks while it is held
	last      *catalog.Catalog
	outdated  bool   // DDL has passed since last's look began
	suspected bool   // by Suspect
	ddls      uint64 // calls of Outdate
	tickets   uint64
	running   Ticket    // the zero value: none
	began     time.Time // last's look
	retry     time.Time // no look before, after a failure
	backoff   time.Duration
	cost      time.Duration // of the last look
	paced     time.Duration // of the last at the interval
	// The times at which the shares will have paid for the looks so far.
	intervalPaid, ddlPaid, suspicionPaid time.Time
	looks                                uint64
	err                                  error
}

// view is what is read without the mutex.
type view struct {
	last                                     *catalog.Catalog
	began, until, due, awaited, unsuspecting time.Time
	ddls                                     uint64
}

// Ticket is the right to make one look.
type Ticket struct {
	id, ddls uint64
	began    time.Time
	urgent   bool // the first, or after DDL
}

// Standby is the watch of the same database on the shard's standbys, which may be behind.
func (w *Watch) Standby() *Watch {
	if w == nil || w.standby == nil {
		return w
	}
	return w.standby
}

var nothing = &view{}

func (w *Watch) load() *view {
	if w == nil {
		return nothing
	}
	return w.view.Load()
}

// Known is the catalog; nil if there never was one, DDL has passed since its look began, or that is longer ago than the interval.
func (w *Watch) Known(now time.Time) *catalog.Catalog {
	if v := w.load(); now.Before(v.until) {
		return v.last
	}
	return nil
}

// ForReads is Known, for a catalog.Chooser. From its first call on, which makes a look due, the looks are for reads.
func (w *Watch) ForReads(now time.Time) *catalog.Catalog {
	if w != nil && !w.forReads.Load() && !w.forReads.Swap(true) {
		w.Outdate()
	}
	return w.Known(now)
}

// Begin returns the look that follows Take, and its first query.
func (w *Watch) Begin() (*catalog.Look, string) {
	if w.forReads.Load() {
		return catalog.BeginForReads(w.Last())
	}
	return catalog.Begin(w.Last())
}

// Last is the newest catalog however old it is, or nil.
func (w *Watch) Last() *catalog.Catalog { return w.load().last }

// Outdatings is how often DDL has outdated the catalog.
func (w *Watch) Outdatings() uint64 { return w.load().ddls }

// Since is Last, if its look began no earlier than t.
func (w *Watch) Since(t time.Time) *catalog.Catalog {
	if v := w.load(); !v.began.Before(t) {
		return v.last
	}
	return nil
}

// Interval is catalog_interval. w must not be nil.
func (w *Watch) Interval() time.Duration { return time.Duration(w.registry.interval.Load()) }

// Due reports whether Take would succeed: from half the interval on, and after DDL.
func (w *Watch) Due(now time.Time) bool { return w != nil && !now.Before(w.view.Load().due) }

// Awaited reports whether a look is under way that is worth waiting for. That ends a second after it began at the latest.
func (w *Watch) Awaited(now time.Time) bool { return now.Before(w.load().awaited) }

// Outdate says that DDL has passed, when its transaction is over. It holds for the standbys, too.
func (w *Watch) Outdate() { w.outdate(false) }

func (w *Watch) outdate(suspected bool) {
	if w == nil {
		return
	}
	w.standby.outdate(suspected)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ddls++
	w.outdated, w.suspected = true, w.suspected || suspected
	w.publish()
}

// Suspect says that a function has run which has DDL in it. That counts as Outdate while the looks that it has caused in vain have taken no
// more than a hundredth of the server's time; else the interval must do. A trigger that makes a partition once a month is suspect at every row.
// It reports whether it has counted.
func (w *Watch) Suspect(now time.Time) bool {
	if w == nil || now.Before(w.view.Load().unsuspecting) {
		return false
	}
	w.outdate(true)
	return true
}

// Take begins a look if one is due. Done must follow; without it the next is due after half a minute.
func (w *Watch) Take(now time.Time) (t Ticket, ok bool) {
	if !w.Due(now) {
		return t, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.Due(now) {
		return t, false
	}
	w.tickets++
	w.running = Ticket{w.tickets, w.ddls, now, w.outdated || w.last == nil}
	w.publish()
	return w.running, true
}

// Done ends a look, with a catalog and the server's time for it (Look.Cost), or with an error, also if it was abandoned. It may be called
// from any goroutine. A ticket that has run out is ignored.
func (w *Watch) Done(t Ticket, c *catalog.Catalog, cost time.Duration, err error) {
	w.mu.Lock()
	if t.id == 0 || t.id != w.running.id {
		w.mu.Unlock()
		return
	}
	before := w.last
	w.running, w.err = Ticket{}, err
	if err != nil || c == nil {
		w.backoff = min(max(2*w.backoff, minBackoff), maxBackoff)
		w.retry, c = t.began.Add(cost+w.backoff), nil
	} else {
		w.last, w.began, w.outdated, w.backoff, w.cost = c, t.began, t.ddls != w.ddls, 0, cost
		w.looks++
		if w.suspected && c == before {
			w.suspicionPaid = later(w.suspicionPaid, t.began.Add(-suspicionWindow)).Add(intervalShare * cost)
		}
		w.suspected = w.suspected && w.outdated
		w.charge(t, cost)
	}
	w.publish()
	w.mu.Unlock()
	w.registry.looked(w.key, before, c, err)
}

func (w *Watch) charge(t Ticket, cost time.Duration) {
	if t.urgent {
		w.ddlPaid = later(w.ddlPaid, t.began.Add(-ddlWindow)).Add(ddlShare * cost)
		return
	}
	// One slow look may be a server that stood still, which is no reason to know less for minutes.
	cost, w.paced = min(cost, w.paced), cost
	w.intervalPaid = later(w.intervalPaid, t.began.Add(-intervalWindow)).Add(intervalShare * cost)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// interval is how long the last look holds: the setting, or more if looks take more than their share.
func (w *Watch) interval() time.Duration {
	return max(time.Duration(w.registry.interval.Load()), 2*later(w.intervalPaid, w.began).Sub(w.began))
}

func (w *Watch) publish() {
	v := &view{last: w.last, began: w.began, due: w.ddlPaid, unsuspecting: w.suspicionPaid, ddls: w.ddls}
	if w.last != nil && !w.outdated {
		v.until, v.due = w.began.Add(w.interval()), w.began.Add(w.interval()/2)
	}
	v.due = later(v.due, w.retry)
	if w.running.id != 0 {
		v.due = w.running.began.Add(lease)
		if w.running.ddls == w.ddls && w.cost < patience/2 && w.err == nil {
			v.awaited = w.running.began.Add(patience)
		}
	}
	w.view.Store(v)
}
