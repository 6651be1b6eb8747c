package permits

// An overflow connection is one that is finishing the request of a client that has left. It does not count against its pool's size, but
// only against the shared limits.

// AcquireForAbandoned takes a permit for a connection that is finishing the request of a client that has left. It succeeds whatever the limits
// are, because the connection exists already.
func (s *LaneAccount) AcquireForAbandoned() {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	s.account.addAbandoned(1)
}

// ReleaseForAbandoned gives back a permit from AcquireForAbandoned.
func (s *LaneAccount) ReleaseForAbandoned() {
	s.ledger.lock()
	defer s.ledger.unlock()
	s.account.addAbandoned(-1)
	offerFreeSlots(s.account.sharedLimits()...)
}
