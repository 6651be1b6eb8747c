// Package watch keeps the last catalog of each database. It says for how long that can be trusted, and when it may be read again. It
// reads nothing itself: a session that finds a read due takes a Ticket, and sends it to package catalogs. All event loops share a Watch.
//
//	watch.go      what sessions ask and tell a Watch
//	tickets.go    the beginning and the end of a read
//	quiet.go      a catalog does not age while its server writes nothing
//	newcode.go    code that a read has found after statements may have run it
//	fleet.go      DDL that other members have relayed
//	budget.go     how much of a server's time the reads may take
//	memory.go     how much memory the catalogs may take
//	guesses.go    the names of custom settings, for the time without a current catalog
//	registry.go   all watches of the process, for the console and the log
package watch

import (
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/mono"
)

const (
	// leastLead is how long before the end of its interval a catalog is read again. A pool looks once a second whether that is due.
	leastLead = 1200 * time.Millisecond
	// intervalPerWork keeps the checks of one database, which come after nine tenths of a long interval, at about 1 % of a core.
	intervalPerWork = 110
)

// Watch belongs to one database on the primary of a shard, or on its standbys. A nil *Watch never knows anything, and has no read due.
type Watch struct {
	// NumbersAsked is set once a client has run something that calls currval or lastval.
	NumbersAsked atomic.Bool
	// FormatsVary is set once a transaction has set TimeZone or the like, and has then run code that Converts.
	FormatsVary atomic.Bool
	// TempBuffersVary is set once a client could not set temp_buffers because of the temporary table of another.
	TempBuffersVary atomic.Bool
	// Defining counts the open transactions that have DDL. Each calls Outdate or Suspect, or adds to Dropped, before it leaves the count.
	Defining atomic.Int32
	// Dropped counts the transactions with a DROP, GRANT, REVOKE or an ALTER TABLE that adds no code, which need not outdate the catalog.
	Dropped atomic.Uint64
	// PreparedDDL is set once a transaction with DDL has ended in PREPARE TRANSACTION.
	PreparedDDL atomic.Bool
	// Sampled is set once a server connection has run catalog.SampleQuery.
	Sampled atomic.Bool

	key      Key
	registry *Registry
	standby  *Watch
	view     atomic.Pointer[view]
	forReads atomic.Bool
	// quiet and unchangedUntil are explained in quiet.go.
	quiet          atomic.Pointer[Quiet]
	unchangedUntil atomic.Int64
	// inspections counts the calls of NoteInspection since countedSince.
	inspections atomic.Int64

	mu sync.Mutex // guards what follows; nothing blocks while it is held

	last  *catalog.Catalog
	began time.Time // when the read of last began
	// isOutdated says that DDL has passed since then. isSuspected says that Suspect has reported some since the last Take.
	isOutdated, isSuspected bool
	// owesRead says that DDL has outdated last before its read had ended.
	owesRead       bool
	outdatings     uint64
	discoveries    []Discovery
	hints, guesses []string

	// reading is when the read that is under way began, and zero if there is none.
	reading time.Time
	// notBefore puts the next read off, after a failure, after a refusal by the budget, or during a migration.
	notBefore    time.Time
	backoff      time.Duration
	countedSince time.Time
	// regular has the reads that only time has made due. afterDDL has the others, including the first.
	regular, afterDDL readTimes
	// took is the server's time for the last read.
	took, shortestSinceChange time.Duration
	inVain                    account
	reads                     uint64
	err                       error
}

// view is what sessions read without the mutex.
type view struct {
	last                *catalog.Catalog
	began, until, due   mono.Time
	ignoresSuspectUntil time.Time
	discoveries         []Discovery
	outdatings          uint64
	guesses             []string
}

var nothing = &view{}

func (w *Watch) load() *view {
	if w == nil {
		return nothing
	}
	return w.view.Load()
}

// Standby is the watch of the same database on the shard's standbys, which may lag.
func (w *Watch) Standby() *Watch {
	if w == nil || w.standby == nil {
		return w
	}
	return w.standby
}

// Known returns the catalog if it is current. It returns nil if there is none, if DDL has passed since it was read, or if it is too old.
func (w *Watch) Known(now mono.Time) *catalog.Catalog {
	if v := w.load(); now < v.until || now < v.until.Add(w.timeUnchanged(v)) {
		return v.last
	}
	return nil
}

// ForReads is Known for a catalog.Chooser. Its first call makes a read due, and from then on the catalogs have what a Chooser needs.
func (w *Watch) ForReads(now mono.Time) *catalog.Catalog {
	if w != nil && !w.forReads.Load() && !w.forReads.Swap(true) {
		w.Outdate()
	}
	return w.Known(now)
}

// Last is the newest catalog however old it is, or nil.
func (w *Watch) Last() *catalog.Catalog { return w.load().last }

// Outdatings is how often DDL has outdated the catalog.
func (w *Watch) Outdatings() uint64 { return w.load().outdatings }

// OwesRead reports whether DDL has passed during the last successful read. If that was the last step of a migration, no session may ask
// for another read soon.
func (w *Watch) OwesRead() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.owesRead
}

// Since is Last if its read began no earlier than t, and otherwise nil.
func (w *Watch) Since(t mono.Time) *catalog.Catalog {
	if v := w.load(); v.began >= t {
		return v.last
	}
	return nil
}

// HasFailed reports whether the last read has ended with an error.
func (w *Watch) HasFailed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err != nil
}

// Interval is catalog_interval. w must not be nil.
func (w *Watch) Interval() time.Duration { return time.Duration(w.registry.interval.Load()) }

// Due reports whether a read is wanted, which it is towards the end of the interval, and after DDL.
func (w *Watch) Due(now mono.Time) bool {
	if w == nil {
		return false
	}
	v := w.view.Load()
	return now >= v.due && now >= v.due.Add(w.timeUnchanged(v))
}

// NoteInspection notes that a session had to be inspected only because the catalog was not current.
func (w *Watch) NoteInspection() {
	if w != nil {
		w.inspections.Add(1)
	}
}

// Outdate says that a transaction with DDL is over. It holds for the standbys too.
func (w *Watch) Outdate() { w.outdate(false) }

func (w *Watch) outdate(isSuspected bool) {
	if w == nil {
		return
	}
	w.standby.outdate(isSuspected)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outdatings++
	w.isOutdated = true
	w.isSuspected = w.isSuspected || isSuspected
	w.publish()
}

// Suspect says that a function has run which has DDL in its body. It counts as Outdate, and reports true, unless too many reads have
// been in vain for such functions. A trigger that makes a partition once a month is suspect at every row.
func (w *Watch) Suspect(now time.Time) bool {
	if w == nil || now.Before(w.view.Load().ignoresSuspectUntil) {
		return false
	}
	w.outdate(true)
	return true
}

// interval is how long the last catalog is trusted. That is longer than the setting if this database's reads are expensive.
func (w *Watch) interval() time.Duration {
	return max(w.Interval(), intervalPerWork*w.regular.work())
}

// lead is the time that a read has to end before the last catalog expires.
func lead(interval time.Duration) time.Duration {
	return min(max(interval/10, leastLead), interval/2)
}

func (w *Watch) publish() {
	v := &view{
		last:                w.last,
		began:               mono.Of(w.began),
		ignoresSuspectUntil: w.inVain.paidAt,
		discoveries:         w.discoveries,
		outdatings:          w.outdatings,
		guesses:             w.guesses,
	}
	if w.last != nil && !w.isOutdated {
		v.until = v.began.Add(w.interval())
		v.due = v.until.Add(-lead(w.interval()))
	}
	if !w.reading.IsZero() {
		v.due = mono.Of(w.reading).Add(overdueAfter)
	}
	v.due = max(v.due, mono.Of(w.notBefore))
	w.view.Store(v)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
