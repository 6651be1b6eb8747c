// Package catalogcache keeps the latest catalog of each database, in a Watch that all event loops share. It decides how long a catalog can
// be trusted, and when it may be fetched again. It fetches nothing itself: a session or a lane that finds a fetch due has package catalogs
// carry it out, under a FetchPermit.
//
//	freshness.go              Watch, with the methods that sessions call
//	fetchpermit.go            the beginning and the end of a fetch
//	freshwhilenowrites.go     a catalog does not age while its server writes nothing
//	checks.go                 whether a catalog is recent enough for a connection
//	ddlbroadcast.go           exchanges reports of DDL with the other fleet members
//	fetchbudget.go            how much of a server's time the fetches may take
//	memorylimit.go            how much memory the catalogs may take
//	settingnamestoinspect.go  the names of custom settings, for the time without a current catalog
//	registry.go               all watches of the process, and their status for the console and the log
package catalogcache

import (
	"sync"
	"sync/atomic"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
)

const (
	// minRefreshLead is how long before its expiry a catalog is fetched again, unless the interval is very short. A pool checks once a
	// second whether a fetch is due.
	minRefreshLead = 1200 * time.Millisecond
	// intervalPerFetchTime is the shortest time for which a catalog is trusted, as a multiple of a fetch's CPU time. The next fetch comes
	// after nine tenths of a long interval, so this keeps the routine fetches of one database at about 1 % of a core.
	intervalPerFetchTime = 110
)

// Watch holds the latest catalog of one database, and tracks whether it is current. It is either for a shard's primary or for the shard's
// standbys. A nil *Watch has no catalog, and never has a fetch due.
type Watch struct {
	// CurrvalUsed is set once a client has run or defined something that may call currval or lastval.
	CurrvalUsed atomic.Bool
	// SequenceDiscards says, for each catalog.SideEffects.SequenceKey, whether to discard other clients' sequence values before such a
	// call of nextval(), because a call of currval() or lastval() tends to follow.
	SequenceDiscards Precautions
	// SettingAvoidance says, for each custom setting, whether a transaction block should avoid the connections that have it, because a
	// later statement tends to test it.
	SettingAvoidance Precautions
	// FormatSettingsVary is set once a transaction has set TimeZone or a similar setting, and has then run code with the effect
	// catalog.PlanDependsOnFormats. From then on, no client inherits such plans from another.
	FormatSettingsVary atomic.Bool
	// HadTempBuffersConflict is set once a client could not set temp_buffers because of another client's temporary table.
	HadTempBuffersConflict atomic.Bool
	// OpenDDLTransactions counts the open transactions that may have run DDL. A DROP, GRANT or REVOKE alone need not count. When such a
	// transaction ends, its session first calls Invalidate or InvalidateOnPossibleDDL, or increments MinorDDLCount, and then subtracts it.
	OpenDDLTransactions atomic.Int32
	// MinorDDLCount grows when a transaction with a DROP, GRANT, REVOKE or an ALTER TABLE that adds no code has ended, and when a fleet
	// member reports one. Such DDL need not invalidate the catalog.
	MinorDDLCount atomic.Uint64
	// HadTwoPhaseDDL is set once a transaction with DDL has ended in PREPARE TRANSACTION.
	HadTwoPhaseDDL atomic.Bool
	// FunctionsSampled is set once a server connection has run catalog.FunctionSampleQuery.
	FunctionsSampled atomic.Bool

	key             Key
	registry        *Registry
	standby         *Watch
	published       atomic.Pointer[publishedState]
	forStandbyReads atomic.Bool
	// writeActivity and unchangedUntil are explained in freshwhilenowrites.go.
	writeActivity  atomic.Pointer[WriteFreePeriod]
	unchangedUntil atomic.Int64
	// inspections counts the calls of CountAvoidableInspection since inspectionsSince.
	inspections atomic.Int64

	mu sync.Mutex // guards what follows; nothing blocks while it is held

	latest     *catalog.Catalog
	fetchBegan time.Time // when the fetch of latest began
	// isInvalidated says that DDL has been reported since fetchBegan. hasPossibleDDL says that InvalidateOnPossibleDDL has invalidated the
	// catalog since the last permit was issued.
	isInvalidated, hasPossibleDDL bool
	// needsRefetch says that DDL invalidated latest while it was still being fetched.
	needsRefetch               bool
	invalidations              uint64
	checks                     []hostCheck
	hiddenStateFoundAt         monotime.Time
	settingHints, settingNames []string
	settingsRead               []string

	// fetchingSince is when the fetch that is under way began, and zero if there is none.
	fetchingSince time.Time
	// nextFetchNotBefore delays the next fetch after a failure, after a refusal by the budget, or during a migration.
	nextFetchNotBefore time.Time
	backoff            time.Duration
	inspectionsSince   time.Time
	// regularFetchTimes has the fetches that were due only by the catalog's age. ddlFetchTimes has all other fetches, including the first.
	regularFetchTimes, ddlFetchTimes fetchTimes
	// lastFetchTime is the server's time for the last successful fetch. shortestSinceChange is the shortest such time since the catalog
	// last changed, or an estimate after the first fetch.
	lastFetchTime, shortestSinceChange time.Duration
	falseAlarmBudget                   cpuBudget
	fetchCount                         uint64
	lastErr                            error
}

// publishedState is an immutable copy of the fields of a Watch that sessions read without the mutex.
type publishedState struct {
	latest                             *catalog.Catalog
	fetchBegan, validUntil, fetchDueAt monotime.Time
	ignoresPossibleDDLUntil            time.Time
	checks                             []hostCheck
	hiddenStateFoundAt                 monotime.Time
	invalidations                      uint64
	settingNames                       []string
	// mayFetchAt is the earliest time for the next fetch, and checkTime is Watch.expectedCheckTime.
	mayFetchAt monotime.Time
	checkTime  time.Duration
}

var emptyState = &publishedState{}

func (w *Watch) loadState() *publishedState {
	if w == nil {
		return emptyState
	}
	return w.published.Load()
}

// ForStandbys returns the Watch of the same database on the shard's standbys. It is separate because standbys may lag.
func (w *Watch) ForStandbys() *Watch {
	if w == nil || w.standby == nil {
		return w
	}
	return w.standby
}

// CurrentCatalog returns the catalog if it is current. It returns nil if there is none, if DDL has invalidated it, or if it is too old.
func (w *Watch) CurrentCatalog(now monotime.Time) *catalog.Catalog {
	if v := w.loadState(); now < v.validUntil || now < v.validUntil.Add(w.timeUnchanged(v)) {
		return v.latest
	}
	return nil
}

// CurrentWithStandbySafety is CurrentCatalog for callers that decide which reads may run on a standby, with a catalog.ReadClassifier. The
// first call invalidates the catalog, so that a fetch is due. All later fetches include the extra data that the classifier needs.
func (w *Watch) CurrentWithStandbySafety(now monotime.Time) *catalog.Catalog {
	if w != nil && !w.forStandbyReads.Load() && !w.forStandbyReads.Swap(true) {
		w.Invalidate()
	}
	return w.CurrentCatalog(now)
}

// LatestCatalog is the newest catalog however old it is, or nil.
func (w *Watch) LatestCatalog() *catalog.Catalog { return w.loadState().latest }

// InvalidationCount returns how often the catalog has been invalidated.
func (w *Watch) InvalidationCount() uint64 { return w.loadState().invalidations }

// SawDDLDuringLastFetch reports whether DDL was reported during the last successful fetch. If that DDL was the last step of a migration, it may be
// long before any session requests another fetch.
func (w *Watch) SawDDLDuringLastFetch() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.needsRefetch
}

// CatalogFetchedSince returns the latest catalog if its fetch began no earlier than t, and otherwise nil.
func (w *Watch) CatalogFetchedSince(t monotime.Time) *catalog.Catalog {
	if v := w.loadState(); v.fetchBegan >= t {
		return v.latest
	}
	return nil
}

// LastFetchFailed reports whether the last fetch has ended with an error.
func (w *Watch) LastFetchFailed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastErr != nil
}

// ConfiguredInterval is catalog_interval. w must not be nil.
func (w *Watch) ConfiguredInterval() time.Duration { return time.Duration(w.registry.interval.Load()) }

// IsFetchDue reports whether the catalog should be fetched now. A fetch is due if there is no catalog, after DDL, and shortly before the
// catalog expires. None is due during a pause (nextFetchNotBefore), or while another fetch runs that is not yet overdue.
func (w *Watch) IsFetchDue(now monotime.Time) bool {
	if w == nil {
		return false
	}
	v := w.published.Load()
	return now >= v.fetchDueAt && now >= v.fetchDueAt.Add(w.timeUnchanged(v))
}

// CountAvoidableInspection notes that the server had to be asked what had changed in a session, only because the catalog was not current.
func (w *Watch) CountAvoidableInspection() {
	if w != nil {
		w.inspections.Add(1)
	}
}

// Invalidate marks the catalog as out of date, and that of the standbys too. Call it when a transaction with DDL has ended.
func (w *Watch) Invalidate() { w.invalidate(false) }

func (w *Watch) invalidate(isSuspected bool) {
	if w == nil {
		return
	}
	w.standby.invalidate(isSuspected)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.invalidations++
	w.isInvalidated = true
	w.hasPossibleDDL = w.hasPossibleDDL || isSuspected
	w.publish()
}

// InvalidateOnPossibleDDL is called after a function with DDL in its body has run, whether or not it reached that DDL. It normally acts
// like Invalidate and returns true. If too many fetches after such calls have found no change, it does nothing and returns false. A trigger
// that creates a partition once a month, for example, counts as possible DDL at every row.
func (w *Watch) InvalidateOnPossibleDDL(now time.Time) bool {
	if w == nil || now.Before(w.published.Load().ignoresPossibleDDLUntil) {
		return false
	}
	w.invalidate(true)
	return true
}

// effectiveInterval is how long the latest catalog is trusted. It is longer than catalog_interval if this database's fetches are expensive.
func (w *Watch) effectiveInterval() time.Duration {
	return max(w.ConfiguredInterval(), intervalPerFetchTime*w.regularFetchTimes.estimatedCPUTime())
}

// refreshLead returns how long before a catalog expires its next fetch becomes due.
func refreshLead(interval time.Duration) time.Duration {
	return min(max(interval/10, minRefreshLead), interval/2)
}

// publish makes the present state visible to the methods that do not take the mutex. Once w is shared, the caller must hold w.mu.
func (w *Watch) publish() {
	v := &publishedState{
		latest:                  w.latest,
		fetchBegan:              monotime.FromTime(w.fetchBegan),
		ignoresPossibleDDLUntil: w.falseAlarmBudget.overdrawnUntil,
		checks:                  w.checks,
		hiddenStateFoundAt:      w.hiddenStateFoundAt,
		checkTime:               w.expectedCheckTime(),
		invalidations:           w.invalidations,
		settingNames:            w.settingNames,
	}
	if w.latest != nil && !w.isInvalidated {
		v.validUntil = v.fetchBegan.Add(w.effectiveInterval())
		v.fetchDueAt = v.validUntil.Add(-refreshLead(w.effectiveInterval()))
	}
	v.mayFetchAt = monotime.FromTime(w.nextFetchNotBefore)
	if !w.fetchingSince.IsZero() {
		v.mayFetchAt = max(v.mayFetchAt, monotime.FromTime(w.fetchingSince).Add(fetchOverdueAfter))
		v.fetchDueAt = 0
	}
	v.fetchDueAt = max(v.fetchDueAt, v.mayFetchAt)
	w.published.Store(v)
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
