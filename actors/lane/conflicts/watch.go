// Package conflicts finds the reads that keep a standby from replaying WAL, and those that wait in vain for a lock which it has replayed
// (docs/dev/decisions/0076-reads-yield-to-replay.md). It ends nothing itself. Lanes apply its Verdict to the reads that Fencepost has moved.
//
//	watch.go    what lanes call
//	watches.go  the parent actor
//	checker.go  the actor that queries a standby while lanes have slow reads there
//	sample.go   the query
//	judge.go    what follows from its answers
package conflicts

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/actors/barrier"
	"fencepost/internal/seldom"
)

const (
	// sampleEvery is the time between two queries, and retryEvery that between two that fail.
	sampleEvery = 100 * time.Millisecond
	retryEvery  = 300 * time.Millisecond
	// sampleFor is how long the queries go on after the last slow read, so that they also see a series of such reads.
	sampleFor = 500 * time.Millisecond
	// keepFor is how long the connections stay open after it. DROP DATABASE waits five seconds for them.
	keepFor = 3 * time.Second
)

// Verdict says which reads on a standby must end. It is immutable.
type Verdict struct {
	// Only reads that began before this time are meant, since a process may serve another read by now.
	before time.Time
	// all stands for every process.
	all      bool
	blockers []uint32
	// stranded are the processes that wait for a lock which no primary is known to hold.
	stranded []uint32
	sampled  time.Time
	// closedUntil is when the standby may get new reads again.
	closedUntil time.Time
}

// BlocksReplay reports whether the read that a server process began at some time may keep the standby from replaying.
func (v *Verdict) BlocksReplay(pid uint32, began time.Time) bool {
	return began.Before(v.before) && (v.all || slices.Contains(v.blockers, pid))
}

// IsStranded reports whether such a read waits for a lock that it would not have to wait for on a primary.
func (v *Verdict) IsStranded(pid uint32, began time.Time) bool {
	return began.Before(v.sampled) && slices.Contains(v.stranded, pid)
}

// Watch follows the replay of one standby. Its exported methods do not block, and are safe for any goroutine.
type Watch struct {
	watches *Watches
	host    string
	verdict atomic.Pointer[Verdict]

	mu        sync.Mutex // guards the next three fields; nothing blocks while it is held
	spec      *barrier.Spec
	wantedAt  time.Time
	isRunning bool

	// These belong to the checker, and pass from one to the next.
	judge   judge
	failure seldom.Line
}

// Verdict returns the latest one, which is never nil.
func (w *Watch) Verdict() *Verdict { return w.verdict.Load() }

// IsClosed reports whether new reads must stay away, so that the standby can catch up. w may be nil.
func (w *Watch) IsClosed(now time.Time) bool {
	return w != nil && now.Before(w.Verdict().closedUntil)
}

// Want says that the standby has a slow read, and must be repeated while it does. spec says how to log in.
func (w *Watch) Want(spec *barrier.Spec) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spec = spec
	w.wantedAt = time.Now()
	if !w.isRunning {
		w.isRunning = true
		w.watches.root.Send(w.watches.self, startChecker{w})
	}
}

// lastWant returns what Want was given last, and how long ago. It returns nil if the checker must end.
func (w *Watch) lastWant() (*barrier.Spec, time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ago := time.Since(w.wantedAt)
	if ago >= keepFor {
		w.isRunning = false
		w.spec = nil
	}
	return w.spec, ago
}

// checkerFailed lets the next Want start another checker. Until that has a sample, the standby counts as one that cannot be queried.
func (w *Watch) checkerFailed() {
	w.verdict.Store(w.judge.failed(time.Now(), true))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isRunning = false
}
