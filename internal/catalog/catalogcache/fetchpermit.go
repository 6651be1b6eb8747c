package catalogcache

import (
	"errors"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/monotime"
)

const (
	// fetchOverdueAfter is how long a fetch may run before a second fetch may begin beside it. The first may hang on a server that has lost
	// its role.
	fetchOverdueAfter = 30 * time.Second
	// minBackoff and maxBackoff bound the pause after a failure, which doubles each time.
	minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute
	// tooLargeBackoff is the pause after a catalog has exceeded the memory limit. A reload ends the pause.
	tooLargeBackoff = time.Hour
	// idleRefetchIntervals is how many times catalog_interval passes between the fetches for a database that has less than one transaction
	// per interval.
	idleRefetchIntervals = 10
	// maxStaleAge is the age from which the next fetch of a catalog is urgent.
	maxStaleAge = time.Hour
	// maxShortCheck is how long a check for changes of the catalog may be expected to take, if it is to run on a pooled connection. A
	// client may have to wait for that connection meanwhile.
	maxShortCheck = 50 * time.Millisecond
	// checksPerFullFetch is a low estimate of how many fetches that find no change take as long as one fetch of the whole catalog.
	checksPerFullFetch = 5
	// pausePerCost is the pause between fetches during a long migration, as a multiple of a fetch's cost. It keeps them at about 5 % of a
	// core.
	pausePerCost = 20
)

// FetchPermit is the right to fetch a catalog once. Its holder must call Finish exactly once.
type FetchPermit struct {
	watch         *Watch
	budget        *serverBudget
	host          string
	began         time.Time
	invalidations uint64
	// isRoutine says that the fetch is charged to the budget of routineRate too. It is false for the first attempt, for a fetch after DDL,
	// for a check that a connection needs, and for a fetch that saves the server more time in session inspections than it takes.
	isRoutine bool
	// isDueByAge says that the fetch is due only because of the age of the latest catalog. hadExpired says that this catalog had already
	// expired when the fetch began.
	isDueByAge, hadExpired bool
	// followsPossibleDDL says that InvalidateOnPossibleDDL was among the invalidations that made the fetch due.
	followsPossibleDDL bool
	// IsShortCheck says that the fetch is expected to find no change, and to be quick, so that it may borrow an idle pooled connection.
	IsShortCheck bool
	// OpenedConnection is set by the holder if it has opened a connection for the fetch. The login is then charged to the budget too.
	OpenedConnection bool
}

// TryBeginFetch returns a permit to fetch from need.Host if IsFetchDueFor is true, and that server's budget allows it. It may also refuse
// the first request after an idle time (see expiredWhileIdle).
func (w *Watch) TryBeginFetch(now time.Time, need Need) (t FetchPermit, ok bool) {
	if !w.IsFetchDueFor(monotime.FromTime(now), need) {
		return FetchPermit{}, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.IsFetchDueFor(monotime.FromTime(now), need) {
		return FetchPermit{}, false
	}
	isNeeded := w.isCheckDue(monotime.FromTime(now), need) && need.Since != 0
	if !isNeeded && now.Sub(w.inspectionsSince) >= w.ConfiguredInterval() {
		w.resetInspectionCount(now)
		if w.expiredWhileIdle(now) {
			return FetchPermit{}, false
		}
	}
	defer w.publish()
	t = FetchPermit{watch: w, budget: w.registry.budgetOf(need.Host), host: need.Host, began: now, invalidations: w.invalidations}
	isFirst := w.fetchCount == 0 && w.lastErr == nil
	paysForItself := time.Duration(w.inspections.Load())*inspectionCost >= loginCost+w.expectedCheckTime()
	t.isRoutine = !isFirst && !w.isInvalidated && !paysForItself && !isNeeded
	t.isDueByAge = w.latest != nil && !w.isInvalidated
	t.hadExpired = w.hasExpired(now)
	t.IsShortCheck = t.isDueByAge && w.expectedCheckTime() <= maxShortCheck
	// A catalog that has waited long counts as urgent. Otherwise the same few databases could get all routine fetches.
	hasWaitedLong := w.latest != nil && now.Sub(w.fetchBegan) >= maxStaleAge
	if !t.budget.admitFetch(now, !t.isRoutine || hasWaitedLong) {
		w.nextFetchNotBefore = now.Add(minBackoff)
		return FetchPermit{}, false
	}
	t.followsPossibleDDL = w.hasPossibleDDL
	w.hasPossibleDDL = false
	w.fetchingSince = now
	w.resetInspectionCount(now)
	return t, true
}

// expectedCheckTime is how long a fetch that finds no change should take. Dead rows can slow such a fetch down while the catalog stays the
// same.
func (w *Watch) expectedCheckTime() time.Duration {
	return max(w.shortestSinceChange, w.regularFetchTimes.estimatedCPUTime())
}

// hasExpired reports whether the latest catalog is out of date only because of its age, and not because of DDL.
func (w *Watch) hasExpired(now time.Time) bool {
	return w.latest != nil && !w.isInvalidated && w.CurrentCatalog(monotime.FromTime(now)) == nil
}

func (w *Watch) resetInspectionCount(now time.Time) {
	w.inspectionsSince = now
	w.inspections.Store(0)
}

// expiredWhileIdle reports whether the catalog has expired because the database was idle. A new catalog might expire unused too, so
// TryBeginFetch then waits for a second transaction within one interval.
func (w *Watch) expiredWhileIdle(now time.Time) bool {
	return w.hasExpired(now) && now.Sub(w.fetchBegan) < idleRefetchIntervals*w.ConfiguredInterval()
}

// Watch returns the Watch that has issued the permit.
func (t FetchPermit) Watch() *Watch { return t.watch }

// FetchOptions returns the options for catalog.Fetch. It goes through all watches, so it should not be called on an event loop.
func (t FetchPermit) FetchOptions() catalog.FetchOptions {
	return catalog.FetchOptions{ForStandbyReads: t.watch.forStandbyReads.Load(), MaxBytes: t.watch.registry.bytesAvailableFor(t.watch, t.began)}
}

// Finish ends the fetch with a catalog or an error. took is the time that the server spent on the queries. Finish should not be called on
// an event loop.
func (t FetchPermit) Finish(now time.Time, c *catalog.Catalog, took time.Duration, err error) {
	w := t.watch
	before := w.LatestCatalog()
	hasChanged := err == nil && c != before
	hasNewHiddenState := hasChanged && c.HasNewHiddenStateSince(before)
	cost := t.budgetCost(took, err)
	t.budget.finishFetch(t, cost)

	w.registry.evictionMu.Lock()
	defer w.registry.evictionMu.Unlock()
	if hasChanged && !w.registry.evictToFit(w, c, now) {
		c, err = nil, catalog.ErrTooLarge
	}
	var isRepeatedError bool
	guard.WithLock(&w.mu, func() {
		isRepeatedError = errors.Is(err, catalog.ErrTooLarge) && errors.Is(w.lastErr, catalog.ErrTooLarge)
		if w.fetchingSince.Equal(t.began) {
			w.fetchingSince = time.Time{}
		}
		switch {
		case t.began.Before(w.fetchBegan): // a later fetch has overtaken this one
		case err != nil:
			w.recordFetchFailure(now, err)
		default:
			w.paceFetchesAfterDDL(t, now, cost, c != w.latest)
			w.storeCatalog(t, c, took)
		}
		if hasNewHiddenState {
			w.hiddenStateFoundAt = monotime.FromTime(now)
		}
		w.publish()
	})

	if isRepeatedError {
		w.registry.FailedFetches.Add(1)
		return
	}
	w.registry.recordFetchResult(w.key, before, c, err)
}

// budgetCost returns how much the budgets are charged for this fetch.
func (t FetchPermit) budgetCost(took time.Duration, err error) time.Duration {
	cost := took
	if err == nil {
		guard.WithLock(&t.watch.mu, func() { cost = t.matchingFetchTimes().withSample(took).estimatedCPUTime() })
	}
	if t.OpenedConnection {
		cost += loginCost
	}
	return cost
}

// matchingFetchTimes returns the watch's recorded durations for this kind of fetch. The caller must hold the watch's mutex.
func (t FetchPermit) matchingFetchTimes() *fetchTimes {
	if t.isDueByAge {
		return &t.watch.regularFetchTimes
	}
	return &t.watch.ddlFetchTimes
}

func (w *Watch) recordFetchFailure(now time.Time, err error) {
	w.lastErr = err
	w.backoff = min(max(2*w.backoff, minBackoff), maxBackoff)
	if errors.Is(err, catalog.ErrTooLarge) {
		w.backoff = tooLargeBackoff
		w.latest = nil
	}
	w.nextFetchNotBefore = now.Add(w.backoff)
}

// paceFetchesAfterDDL keeps frequent DDL, or frequent reports of possible DDL, from causing one fetch after another.
//
// A single statement can invalidate one fetch before that fetch ends. Two such fetches in a row show that a migration is going on, so the
// next fetch is delayed. The delay ends at the latest when a routine fetch would be due, because hidden state from new code can leak until
// a fetch finds the code.
func (w *Watch) paceFetchesAfterDDL(t FetchPermit, now time.Time, cost time.Duration, hasChanged bool) {
	switch {
	case t.followsPossibleDDL && !hasChanged:
		w.falseAlarmBudget.charge(falseAlarmRate, t.began, cost)
	case w.needsRefetch && t.wasInvalidated():
		w.nextFetchNotBefore = earlier(now.Add(pausePerCost*cost), t.began.Add(w.effectiveInterval()-refreshLead(w.effectiveInterval())))
	}
}

// wasInvalidated reports whether DDL has invalidated the catalog since the fetch began. The caller must hold the watch's mutex.
func (t FetchPermit) wasInvalidated() bool { return t.invalidations != t.watch.invalidations }

func (w *Watch) storeCatalog(t FetchPermit, c *catalog.Catalog, took time.Duration) {
	times := t.matchingFetchTimes()
	*times = times.withSample(took)
	switch w.latest {
	case nil:
		w.shortestSinceChange = took / checksPerFullFetch
		// Start with a cheap sample. One slow fetch may only mean that the server stalled, which should not delay the next fetches for
		// minutes.
		w.regularFetchTimes = fetchTimes{smallCheckCost}
	case c:
		w.shortestSinceChange = min(w.shortestSinceChange, took)
	default:
		w.shortestSinceChange = took
	}
	w.recordCheck(t, c)
	w.latest = c
	w.fetchBegan = t.began
	w.lastFetchTime = took
	w.fetchCount++
	w.lastErr = nil
	w.backoff = 0
	w.isInvalidated = t.wasInvalidated()
	w.needsRefetch = w.isInvalidated
	w.updateSettingNames()
}
