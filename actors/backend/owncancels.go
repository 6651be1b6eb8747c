package backend

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// The cancel of one process frees its locks. A write that waited for them can then reach its commit just as its own cancel arrives.
// This file keeps two cancels of Fencepost's from meeting in that way.

// settling is how long the processes that a cancel has freed need to show what they do next.
const settling = 100 * time.Millisecond

// queueMemory is how long after the last cancel in a lock queue a further one does not count as the first.
const queueMemory = 500 * time.Millisecond

// ownCancels are the recent cancels that Fencepost has sent to one host, or is about to send. The zero value is ready.
type ownCancels struct {
	mu    sync.Mutex // guards byPID; nothing blocks while it is held
	byPID map[uint32]*ownCancel
}

// ownCancel is about one server process.
type ownCancel struct {
	inFlight int
	settled  time.Time // when the effects of the last cancel that has arrived are over
	// blockers keep the process from its commit. They must not be cancelled until its own cancel has arrived.
	blockers []uint32
	// first is set for the first cancel in a lock queue, which is sent alone.
	first bool
}

// inQueueOf reports whether the process waited, directly or not, for the same lock holder as one with these blockers.
func (c *ownCancel) inQueueOf(blockers []uint32) bool {
	return len(blockers) > 0 && slices.Contains(c.blockers, blockers[len(blockers)-1])
}

// counts reports whether the cancel may have had an effect after a time.
func (c *ownCancel) counts(after time.Time) bool {
	return c != nil && (c.inFlight > 0 || c.settled.After(after))
}

// claim reserves a cancel for a process that waited for blockers at a time. It fails if one of these is being cancelled, or if the
// process itself keeps another one waiting whose cancel is under way.
//
// It also fails while the first cancel of its queue has not settled. An application that gets the first error often rolls back the
// transaction that holds the lock, and all the other writes would commit as their cancels arrive.
func (o *ownCancels) claim(pid uint32, blockers []uint32, seen time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, blocker := range blockers {
		if o.byPID[blocker].counts(seen) {
			return false
		}
	}
	now := time.Now()
	first := true
	for _, other := range o.byPID {
		if other.counts(now) && slices.Contains(other.blockers, pid) {
			return false
		}
		if !other.inQueueOf(blockers) || !other.counts(now.Add(-queueMemory)) {
			continue
		}
		if other.first && other.counts(seen) {
			return false
		}
		first = false
	}
	claimed := o.note(pid)
	claimed.blockers = blockers
	claimed.first = first
	return true
}

// sending notes that a cancel is on its way, until arrived is called.
func (o *ownCancels) sending(pid uint32) (arrived func()) {
	count := func(n int) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.note(pid).inFlight += n
	}
	count(1)
	return func() { count(-1) }
}

// note returns the entry of a process, which counts for the time of settling from now on. It drops the entries that no check can
// still ask about. The caller holds o.mu.
func (o *ownCancels) note(pid uint32) *ownCancel {
	now := time.Now()
	maps.DeleteFunc(o.byPID, func(_ uint32, c *ownCancel) bool { return !c.counts(now.Add(-checkLimit)) })
	if o.byPID == nil {
		o.byPID = map[uint32]*ownCancel{}
	}
	if !o.byPID[pid].counts(now) {
		o.byPID[pid] = &ownCancel{}
	}
	o.byPID[pid].settled = now.Add(settling)
	return o.byPID[pid]
}
