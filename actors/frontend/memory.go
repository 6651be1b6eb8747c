package frontend

import (
	"time"

	"fencepost/actors/frontend/carry"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/cacheline"
)

// This file bounds what an event loop keeps for its sessions, and releases what clients have left behind
// (docs/dev/decisions/0029-cost-of-a-client.md).

const (
	// maxSpareBytes bounds the buffers of an attempt or a feature that is kept for later.
	maxSpareBytes = 4 << 10
	// releaseDelay is how long after a client's end the loop releases its memory. All who leave meanwhile share one release.
	releaseDelay = 2 * time.Second
	// maxSpares bounds the attempts and the leases that a loop keeps for later, and maxSpareJournalBytes the memory of their journals.
	maxSpares            = 1024
	maxSpareJournalBytes = 4 << 20
)

// releaseSoon is called when a client has left.
func (s *Sessions) releaseSoon() {
	if !s.release.Armed() {
		s.Loop.SetTimer(&s.release, releaseDelay)
	}
}

// releaseMemory drops what only saves work, and may point to clients that have left. It is not cleared after each use, because every
// transaction would pay for that. The answers to wishes stay, because they let clients log in without a server.
func (s *Sessions) releaseMemory() {
	s.preludes = carry.Preludes{}
	s.pass = relay.Pass{}
	s.spares = spares{attempts: emptied(s.spares.attempts), leases: emptied(s.spares.leases), lastNumber: s.spares.lastNumber}
	s.place.StatementStore.Shrink()
	s.place.Reader.Forget()
}

// spares is the memory of a loop's attempts and leases that are over.
type spares struct {
	attempts     []*attempt
	leases       []*lease
	journalBytes int
	// lastNumber is that of the last lease.
	lastNumber uint64
}

func (s *spares) attempt() *attempt {
	n := len(s.attempts)
	if n == 0 {
		return new(attempt)
	}
	a := s.attempts[n-1]
	s.attempts = s.attempts[:n-1]
	return a
}

// keepAttempt takes one that the lane has answered, and to which it keeps no pointer. a may be nil.
func (s *spares) keepAttempt(a *attempt) {
	if a != nil && a.standby.Memory() <= maxSpareBytes && len(s.attempts) < maxSpares {
		s.attempts = append(s.attempts, a)
	}
}

// lease returns one with a new number, in which no feature is in force.
func (s *spares) lease() *lease {
	var l *lease
	if n := len(s.leases); n > 0 {
		l = s.leases[n-1]
		s.leases = s.leases[:n-1]
		s.journalBytes -= l.Journal.Memory()
	} else {
		l = cacheline.New(lease{})
	}
	s.lastNumber++
	l.sessionsPart = sessionsPart{number: s.lastNumber}
	return l
}

// keepLease takes one that has ended.
func (s *spares) keepLease(l *lease) {
	journalBytes := s.journalBytes + l.Journal.Memory()
	isSmall := journalBytes <= maxSpareJournalBytes && (l.receipts == nil || l.receipts.Memory() <= maxSpareBytes)
	if isSmall && len(s.leases) < maxSpares {
		s.leases = append(s.leases, l)
		s.journalBytes = journalBytes
	}
}

// emptied also clears the elements beyond the length of a list, which were taken from it.
func emptied[T any](list []*T) []*T {
	clear(list[:cap(list)])
	return list[:0]
}
