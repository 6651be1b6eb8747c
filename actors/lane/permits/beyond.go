package permits

// A connection that finishes the request of a client that has left is beyond its pool's size, and counts under the shared limits only.

// CountBeyond takes a permit for such a connection whatever the limits are, because it exists already.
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
