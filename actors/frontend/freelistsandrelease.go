package frontend

import (
	"time"

	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/settingsync"
	"fencepost/internal/cacheline"
)

// This file bounds the memory that an event loop keeps for reuse by its sessions, and releases the memory of clients that have left
// (docs/dev/decisions/0029-cost-of-a-client.md).

const (
	// maxSpareBytes bounds the buffers of an attempt or a feature that is kept for reuse.
	maxSpareBytes = 4 << 10
	// memoryReleaseDelay is how long after a client has left the loop calls releaseMemory. One call covers all clients that leave
	// meanwhile.
	memoryReleaseDelay = 2 * time.Second
	// maxSpares bounds the attempts and the leases that a loop keeps for reuse. maxSpareJournalBytes bounds the total memory of those
	// leases' journals.
	maxSpares            = 1024
	maxSpareJournalBytes = 4 << 20
)

// scheduleMemoryRelease starts the timer that drops the loop's caches and free lists, unless it is running. It is called when a client has
// left.
func (s *Sessions) scheduleMemoryRelease() {
	if !s.release.Armed() {
		s.Loop.SetTimer(&s.release, memoryReleaseDelay)
	}
}

// releaseMemory drops the loop's caches and free lists, which may point to clients that have left. They are not cleared after each use,
// because every transaction would pay for that. The cached results for startup parameters stay, because they let clients log in without a
// server.
func (s *Sessions) releaseMemory() {
	s.preludes = settingsync.PreludeCache{}
	s.pass = relay.ChunkForwarder{}
	s.spares = freeLists{attempts: clearAndTruncate(s.spares.attempts), leases: clearAndTruncate(s.spares.leases), lastLeaseNumber: s.spares.lastLeaseNumber}
	s.place.StatementStore.Shrink()
	s.place.Reader.DropLastRequest()
}

// freeLists keeps an event loop's finished attempts and leases for reuse.
type freeLists struct {
	attempts     []*requestAttempt
	leases       []*lease
	journalBytes int
	// lastLeaseNumber is the number that getLease has assigned last.
	lastLeaseNumber uint64
}

func (s *freeLists) getAttempt() *requestAttempt {
	n := len(s.attempts)
	if n == 0 {
		return new(requestAttempt)
	}
	a := s.attempts[n-1]
	s.attempts = s.attempts[:n-1]
	return a
}

// putAttempt keeps a finished requestAttempt for reuse. The lane must have answered the attempt's checkout, and must hold no pointer to it.
// a may be nil.
func (s *freeLists) putAttempt(a *requestAttempt) {
	if a != nil && a.standbyPlan.BufferBytes() <= maxSpareBytes && len(s.attempts) < maxSpares {
		s.attempts = append(s.attempts, a)
	}
}

// getLease returns a lease that has a new number and no active features.
func (s *freeLists) getLease() *lease {
	var l *lease
	if n := len(s.leases); n > 0 {
		l = s.leases[n-1]
		s.leases = s.leases[:n-1]
		s.journalBytes -= l.Journal.BufferBytes()
	} else {
		l = cacheline.NewPadded(lease{})
	}
	s.lastLeaseNumber++
	l.leaseState = leaseState{number: s.lastLeaseNumber}
	return l
}

// putLease keeps a lease that has ended for reuse, unless its buffers are too large or the list is full.
func (s *freeLists) putLease(l *lease) {
	journalBytes := s.journalBytes + l.Journal.BufferBytes()
	isSmall := journalBytes <= maxSpareJournalBytes && (l.receipts == nil || l.receipts.MemorySize() <= maxSpareBytes)
	if isSmall && len(s.leases) < maxSpares {
		s.leases = append(s.leases, l)
		s.journalBytes = journalBytes
	}
}

// clearAndTruncate empties a list. It also clears the elements beyond the list's length, which still point to objects that were taken from
// it.
func clearAndTruncate[T any](list []*T) []*T {
	clear(list[:cap(list)])
	return list[:0]
}
