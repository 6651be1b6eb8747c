package permits

import (
	"slices"
)

// Some connections are beyond their pool's size, and count under the shared limits only: those of quick_pool_size, and those that finish
// the request of a client that has left.

// AcquireBeyond takes a permit for such a connection, if that leaves a place for somebody else under each limit.
func (s *Seat) AcquireBeyond() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	for _, l := range s.account.shared() {
		if l.size != NoLimit && l.used+l.kept+1 >= l.places() {
			return false
		}
	}
	s.account.countBeyond(1)
	return true
}

// CountBeyond takes such a permit whatever the limits are, for a connection that exists already.
func (s *Seat) CountBeyond() {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.countBeyond(1)
}

// ReleaseBeyond gives such a permit back.
func (s *Seat) ReleaseBeyond() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.countBeyond(-1)
	serve(s.account.shared()...)
}

// IsContended reports whether one of the shared limits is exceeded, or a seat waits at it.
func (s *Seat) IsContended() bool {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	return slices.ContainsFunc(s.account.shared(), func(l *limit) bool { return len(l.queue) > 0 || l.excess() > 0 })
}
