package backend

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Cancelling a server process releases its locks. A write that waited for those locks can then reach its commit just as its own cancel
// arrives. This file orders Fencepost's internal cancels so that they cannot race in this way.

// cancelSettleTime is how long the processes that a cancel has unblocked need to show what they do next.
const cancelSettleTime = 100 * time.Millisecond

// lockQueueCancelWindow is how long a cancel is remembered for its lock queue, the processes that wait for the same lock holder. The first
// cancel in a queue is sent alone. A further cancel in that queue within this time does not count as the first.
const lockQueueCancelWindow = 500 * time.Millisecond

// recentCancels tracks the internal cancels that Fencepost has recently sent to one host, or is about to send. The zero value is ready.
type recentCancels struct {
	mu    sync.Mutex // guards byPID; nothing blocks while it is held
	byPID map[uint32]*recentCancel
}

// recentCancel is the state of the recent cancels for one server process.
type recentCancel struct {
	inFlight  int
	settledAt time.Time // when the latest cancel's effects are taken to be over; see refreshEntry
	// blockers is the chain of processes that keep this process from reaching its commit, ending with the lock holder. They must not be
	// cancelled until this process's own cancel has arrived and settledAt has passed.
	blockers []uint32
	// isFirstInLockQueue is set for the first cancel in a lock queue, which is sent alone.
	isFirstInLockQueue bool
}

// inSameLockQueue reports whether the cancelled process waited, directly or indirectly, for the lock holder at the end of the given chain
// of blockers.
func (c *recentCancel) inSameLockQueue(blockers []uint32) bool {
	return len(blockers) > 0 && slices.Contains(c.blockers, blockers[len(blockers)-1])
}

// hasEffectAfter reports whether the cancel is still in flight, or may have had an effect after the given time. c may be nil.
func (c *recentCancel) hasEffectAfter(after time.Time) bool {
	return c != nil && (c.inFlight > 0 || c.settledAt.After(after))
}

// tryReserve reserves a cancel for the server process pid, unless it could race with another cancel. blockers is the chain of processes
// that blocked pid, and seen is when that chain was queried. A cancel has settled once it has arrived and cancelSettleTime has passed.
//
// The reservation fails if one of the blockers is being cancelled, or if a blocker's cancel may have had an effect since seen. It fails too
// if pid itself blocks a process whose cancel has not settled.
//
// It also fails while the first cancel in the same lock queue has not settled. An application that gets the first error often rolls back
// the transaction that holds the lock. All the other waiting writes would then commit just as their cancels arrive.
func (o *recentCancels) tryReserve(pid uint32, blockers []uint32, seen time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, blocker := range blockers {
		if o.byPID[blocker].hasEffectAfter(seen) {
			return false
		}
	}
	now := time.Now()
	first := true
	for _, other := range o.byPID {
		if other.hasEffectAfter(now) && slices.Contains(other.blockers, pid) {
			return false
		}
		if !other.inSameLockQueue(blockers) || !other.hasEffectAfter(now.Add(-lockQueueCancelWindow)) {
			continue
		}
		if other.isFirstInLockQueue && other.hasEffectAfter(seen) {
			return false
		}
		first = false
	}
	claimed := o.refreshEntry(pid)
	claimed.blockers = blockers
	claimed.isFirstInLockQueue = first
	return true
}

// trackInFlight counts a cancel for pid as in flight, until the caller calls the returned function.
func (o *recentCancels) trackInFlight(pid uint32) (arrived func()) {
	count := func(n int) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.refreshEntry(pid).inFlight += n
	}
	count(1)
	return func() { count(-1) }
}

// refreshEntry returns the entry for pid, and restarts its cancelSettleTime. It creates a new entry unless the old one is still in effect.
// It also deletes the entries that are too old to matter to any running safety check. The caller holds o.mu.
func (o *recentCancels) refreshEntry(pid uint32) *recentCancel {
	now := time.Now()
	maps.DeleteFunc(o.byPID, func(_ uint32, c *recentCancel) bool { return !c.hasEffectAfter(now.Add(-cancelCheckTimeout)) })
	if o.byPID == nil {
		o.byPID = map[uint32]*recentCancel{}
	}
	if !o.byPID[pid].hasEffectAfter(now) {
		o.byPID[pid] = &recentCancel{}
	}
	o.byPID[pid].settledAt = now.Add(cancelSettleTime)
	return o.byPID[pid]
}
