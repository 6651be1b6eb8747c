// Package recoveryconflict finds the reads that keep a standby from replaying WAL, and the reads that wait in vain for a lock which the
// standby has replayed (docs/dev/decisions/0076-reads-yield-to-replay.md). It aborts nothing itself. Lanes apply its ReadsToAbort to the
// reads that Fencepost has routed to a standby.
//
//	standbywatch.go    the API that lanes call
//	registry.go        the parent actor
//	messages.go        its messages
//	standbychecker.go  the actor that queries a standby while lanes have slow reads there
//	samplequery.go     the query, and the connection that runs it
//	detector.go        decides from the query's answers which reads to abort
package recoveryconflict

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/actors/barrier"
	"fencepost/internal/loglimit"
)

const (
	// sampleInterval is the time between two queries. retryInterval replaces it after a query has failed.
	sampleInterval = 100 * time.Millisecond
	retryInterval  = 300 * time.Millisecond
	// sampleAfterLastRead is how long the queries go on after the last slow read, so that they also see a series of such reads.
	sampleAfterLastRead = 500 * time.Millisecond
	// idleConnTimeout is how long a checker's connections stay open after the last slow read. DROP DATABASE waits only five seconds for
	// them.
	idleConnTimeout = 3 * time.Second
)

// ReadsToAbort says which reads on a standby must end. It is immutable.
type ReadsToAbort struct {
	// abortAll and blockerPIDs apply only to reads that began before beganBefore, since a server process may have moved on to another read.
	beganBefore time.Time
	// abortAll selects every process, and not only those in blockerPIDs.
	abortAll    bool
	blockerPIDs []uint32
	// standbyOnlyLockPIDs are the processes that wait for a lock which no primary is known to hold.
	standbyOnlyLockPIDs []uint32
	sampledAt           time.Time
	// noNewReadsUntil is when the standby may get new reads again.
	noNewReadsUntil time.Time
}

// BlocksWALReplay reports whether the read that the server process pid began at the given time may keep the standby from replaying WAL.
func (v *ReadsToAbort) BlocksWALReplay(pid uint32, began time.Time) bool {
	return began.Before(v.beganBefore) && (v.abortAll || slices.Contains(v.blockerPIDs, pid))
}

// WaitsForStandbyOnlyLock reports whether the read that the server process pid began at the given time waits for a lock that it would not
// have to wait for on a primary.
func (v *ReadsToAbort) WaitsForStandbyOnlyLock(pid uint32, began time.Time) bool {
	return began.Before(v.sampledAt) && slices.Contains(v.standbyOnlyLockPIDs, pid)
}

// ReplayBlockerWatch follows the WAL replay of one standby, to find the reads that block it. Its exported methods do not block, and are
// safe for any goroutine.
type ReplayBlockerWatch struct {
	registry     *Registry
	host         string
	readsToAbort atomic.Pointer[ReadsToAbort]

	mu            sync.Mutex // guards the next three fields; nothing blocks while it is held
	spec          *barrier.RouteWaitAndLoginConfig
	lastRequestAt time.Time
	isRunning     bool

	// The running standbyChecker owns these fields. They pass from one checker to the next.
	detector   detector
	failureLog loglimit.Limiter
}

// ReadsToAbort returns the latest decision on which reads to abort. The result is never nil.
func (w *ReplayBlockerWatch) ReadsToAbort() *ReadsToAbort { return w.readsToAbort.Load() }

// RejectsNewReads reports whether new reads must stay away, so that the standby can catch up. w may be nil.
func (w *ReplayBlockerWatch) RejectsNewReads(now time.Time) bool {
	return w != nil && now.Before(w.ReadsToAbort().noNewReadsUntil)
}

// RequestSampling starts or prolongs the sampling of the standby. A lane must call it repeatedly for as long as it has a slow read there.
// spec says how to log in.
func (w *ReplayBlockerWatch) RequestSampling(spec *barrier.RouteWaitAndLoginConfig) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spec = spec
	w.lastRequestAt = time.Now()
	if !w.isRunning {
		w.isRunning = true
		w.registry.root.Send(w.registry.self, startChecker{w})
	}
}

// lastRequest returns the login details (spec) from the last call of RequestSampling, and how long ago that call was. After idleConnTimeout
// without a call it returns a nil spec, and the actor that queries the standby must stop.
func (w *ReplayBlockerWatch) lastRequest() (*barrier.RouteWaitAndLoginConfig, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ago := time.Since(w.lastRequestAt)
	if ago >= idleConnTimeout {
		w.isRunning = false
		w.spec = nil
	}
	return w.spec, ago
}

// checkerFailed records that the standbyChecker, the actor that queries the standby, has failed, so that the next RequestSampling starts
// another. Until the new one has a sample, the standby is treated as if it could not be queried.
func (w *ReplayBlockerWatch) checkerFailed() {
	w.readsToAbort.Store(w.detector.onSampleFailure(time.Now(), true))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isRunning = false
}
