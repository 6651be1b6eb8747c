package watch

import (
	"errors"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/guard"
	"fencepost/internal/mono"
)

const (
	// overdueAfter is when another read may begin although one is under way. That one may hang on a server that has lost its role.
	overdueAfter = 30 * time.Second
	// minBackoff and maxBackoff bound the pause after a failure, which doubles each time.
	minBackoff, maxBackoff = 100 * time.Millisecond, time.Minute
	// tooLargeBackoff is the pause after a catalog that did not fit. A reload ends it.
	tooLargeBackoff = time.Hour
	// seldomIntervals is how many intervals pass between the reads of a database that has less than one transaction in each.
	seldomIntervals = 10
	// maxAge is the age from which an expired catalog saves no inspection, and its next read is urgent.
	maxAge = time.Hour
	// maxShortCheck is the longest time for which a client may usually have to wait for a check on a connection of its pool.
	maxShortCheck = 50 * time.Millisecond
	// checksPerFirstRead is less than how many checks take as long as a read of everything.
	checksPerFirstRead = 5
	// pausePerCost keeps the reads during a long migration at about 5 % of a core.
	pausePerCost = 20
)

// Ticket is the right to read a catalog once. It must end with one call of Done.
type Ticket struct {
	watch      *Watch
	server     *server
	began      time.Time
	outdatings uint64
	// isRoutine is false for the first read, after DDL, and for a read that saves the server more time than it takes.
	isRoutine bool
	// isRegular says that nothing but the age of the last catalog has made the read due, and hadExpired that it is late.
	isRegular, hadExpired bool
	// followsSuspect says that Suspect has reported some of the DDL that has made the read due.
	followsSuspect bool
	// IsShortCheck says that the read is expected to find no change, and to be quick.
	IsShortCheck bool
	// HasLoggedIn is set by a reader that has opened a connection.
	HasLoggedIn bool
}

// Take returns a ticket if a read is due, and the budget of the server at host allows it.
func (w *Watch) Take(now time.Time, host string) (t Ticket, ok bool) {
	if !w.Due(mono.Of(now)) {
		return Ticket{}, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.Due(mono.Of(now)) {
		return Ticket{}, false
	}
	if now.Sub(w.countedSince) >= w.Interval() {
		w.restartCount(now)
		if w.mayBeUsedTooSeldom(now) {
			return Ticket{}, false
		}
	}
	defer w.publish()
	t = Ticket{watch: w, server: w.registry.server(host), began: now, outdatings: w.outdatings}
	isFirst := w.reads == 0 && w.err == nil
	paysForItself := time.Duration(w.inspections.Load())*inspectionCost >= loginCost+w.expectedCheck()
	t.isRoutine = !isFirst && !w.isOutdated && !paysForItself
	t.isRegular = w.last != nil && !w.isOutdated
	t.hadExpired = w.hasExpired(now)
	t.IsShortCheck = t.isRegular && w.expectedCheck() <= maxShortCheck
	// Without this, the same few databases could get all routine reads.
	hasWaitedLong := w.last != nil && now.Sub(w.began) >= maxAge
	if !t.server.admit(now, !t.isRoutine || hasWaitedLong) {
		w.notBefore = now.Add(minBackoff)
		return Ticket{}, false
	}
	t.followsSuspect = w.isSuspected
	w.isSuspected = false
	w.reading = now
	w.restartCount(now)
	return t, true
}

// expectedCheck is how long a read should take that finds no change. Dead rows can slow it down while the catalog stays the same.
func (w *Watch) expectedCheck() time.Duration { return max(w.shortestSinceChange, w.regular.work()) }

// MaySkipInspection is asked after reads that the last catalog shows to be harmless. It reports true if that catalog has merely expired,
// no read of it is under way, and the server at host has used up its budget for such inspections.
func (w *Watch) MaySkipInspection(now time.Time, host string) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	waitsForItsTurn := w.hasExpired(now) && w.err == nil && w.reading.IsZero()
	if !waitsForItsTurn || now.Sub(w.began) >= maxAge {
		return false
	}
	return !w.registry.server(host).admitInspection(now)
}

// hasExpired reports whether nothing but its age speaks against the last catalog.
func (w *Watch) hasExpired(now time.Time) bool {
	return w.last != nil && !w.isOutdated && w.Known(mono.Of(now)) == nil
}

func (w *Watch) restartCount(now time.Time) {
	w.countedSince = now
	w.inspections.Store(0)
}

// mayBeUsedTooSeldom reports whether the catalog has expired because the database was idle. The next one might expire unused too, so it
// takes a second transaction within the interval to have it read.
func (w *Watch) mayBeUsedTooSeldom(now time.Time) bool {
	return w.hasExpired(now) && now.Sub(w.began) < seldomIntervals*w.Interval()
}

// Watch is the watch that has given the ticket.
func (t Ticket) Watch() *Watch { return t.watch }

// Options are those for catalog.Read. It goes through all watches, so it should not be called on an event loop.
func (t Ticket) Options() catalog.Options {
	return catalog.Options{ForReads: t.watch.forReads.Load(), MaxBytes: t.watch.registry.roomFor(t.watch, t.began)}
}

// Done ends a read with a catalog or an error. took is the server's time for its queries. It should not be called on an event loop.
func (t Ticket) Done(now time.Time, c *catalog.Catalog, took time.Duration, err error) {
	w := t.watch
	before := w.Last()
	hasChanged := err == nil && c != before
	var newCode catalog.NewCode
	if hasChanged {
		newCode = c.NewCodeSince(before)
	}
	cost := t.cost(took, err)
	t.server.finish(t, cost)

	w.registry.growing.Lock()
	defer w.registry.growing.Unlock()
	if hasChanged && !w.registry.makeRoom(w, c, now) {
		c, err = nil, catalog.ErrTooLarge
	}
	var isRepeatedError bool
	guard.Locked(&w.mu, func() {
		isRepeatedError = errors.Is(err, catalog.ErrTooLarge) && errors.Is(w.err, catalog.ErrTooLarge)
		if w.reading.Equal(t.began) {
			w.reading = time.Time{}
		}
		switch {
		case t.began.Before(w.began): // a later read has overtaken this one
		case err != nil:
			w.noteFailure(now, err)
		default:
			w.paceReadsAfterDDL(t, now, cost, c != w.last)
			w.noteCatalog(t, c, took)
		}
		if !newCode.IsEmpty() {
			w.noteDiscovery(now, newCode)
		}
		w.publish()
	})

	if isRepeatedError {
		w.registry.Failed.Add(1)
		return
	}
	w.registry.looked(w.key, before, c, err)
}

// cost is what the budgets are charged for a read.
func (t Ticket) cost(took time.Duration, err error) time.Duration {
	cost := took
	if err == nil {
		guard.Locked(&t.watch.mu, func() { cost = t.timesOfItsKind().with(took).work() })
	}
	if t.HasLoggedIn {
		cost += loginCost
	}
	return cost
}

// timesOfItsKind needs the watch's mutex.
func (t Ticket) timesOfItsKind() *readTimes {
	if t.isRegular {
		return &t.watch.regular
	}
	return &t.watch.afterDDL
}

func (w *Watch) noteFailure(now time.Time, err error) {
	w.err = err
	w.backoff = min(max(2*w.backoff, minBackoff), maxBackoff)
	if errors.Is(err, catalog.ErrTooLarge) {
		w.backoff = tooLargeBackoff
		w.last = nil
	}
	w.notBefore = now.Add(w.backoff)
}

// paceReadsAfterDDL keeps frequent DDL, or a frequent suspicion of it, from causing one read after another.
//
// A single statement can outdate one read before its end. Two such reads in a row show that a migration is going on, so the next one
// is put off. That pause ends when a routine read would be due, because hidden state from new code can leak until a read finds the code.
func (w *Watch) paceReadsAfterDDL(t Ticket, now time.Time, cost time.Duration, hasChanged bool) {
	switch {
	case t.followsSuspect && !hasChanged:
		w.inVain.charge(inVainRate, t.began, cost)
	case w.owesRead && t.isOutdated():
		w.notBefore = earlier(now.Add(pausePerCost*cost), t.began.Add(w.interval()-lead(w.interval())))
	}
}

// isOutdated reports whether DDL has passed since the read began. It needs the watch's mutex.
func (t Ticket) isOutdated() bool { return t.outdatings != t.watch.outdatings }

func (w *Watch) noteCatalog(t Ticket, c *catalog.Catalog, took time.Duration) {
	times := t.timesOfItsKind()
	*times = times.with(took)
	switch w.last {
	case nil:
		w.shortestSinceChange = took / checksPerFirstRead
		w.regular = readTimes{smallCheckCost} // One slow check may be a server that stood still, which is no reason to know less for minutes.
	case c:
		w.shortestSinceChange = min(w.shortestSinceChange, took)
	default:
		w.shortestSinceChange = took
	}
	w.last = c
	w.began = t.began
	w.took = took
	w.reads++
	w.err = nil
	w.backoff = 0
	w.isOutdated = t.isOutdated()
	w.owesRead = w.isOutdated
	w.updateGuesses()
}
