package serversession

// Leftovers is a set of the kinds of state that a client may have left in a session. No query has confirmed this state, and it does not pin
// the client to the connection. It is removed before another client could notice it.
type Leftovers uint8

// The kinds of leftover state.
const (
	// UntrackedSettings are settings that a function may have changed, beyond the session's TrackedParams and UnreportedSettings.
	UntrackedSettings Leftovers = 1 << iota
	// SequenceValues are what currval() and lastval() return.
	SequenceValues
	// ConstantFoldedPlans are cached plans in which an IMMUTABLE function was replaced by the value that it had for one client, or
	// that were made under one client's planner settings.
	ConstantFoldedPlans
	// RandomSeed is the effect of a setseed() in code that Fencepost could not read.
	RandomSeed
	// UntrackedLocks are advisory locks, and UntrackedObjects are temporary objects, cursors and channels, for which the server was not
	// queried.
	UntrackedLocks
	UntrackedObjects
	// FDWSessions are the sessions that postgres_fdw keeps on other servers, with their settings and locks.
	FDWSessions
	// IrremovableState is state that only the end of the session removes. The connection is closed before another client can use it.
	IrremovableState
)

// Has reports whether r has any of the given kinds.
func (r Leftovers) Has(kinds Leftovers) bool { return r&kinds != 0 }

// LastClient returns the ID that was last passed to ChangeClient.
func (s *State) LastClient() uint64 { return s.lastClient }

// HasServedOthersThan reports whether any other client has ever used the session.
func (s *State) HasServedOthersThan(id uint64) bool {
	return s.hadSeveralClients || s.lastClient != 0 && s.lastClient != id
}

// ChangeClient notes that a different client begins to use the session. All existing leftovers become EarlierClientLeftovers.
func (s *State) ChangeClient(id uint64) {
	s.hadSeveralClients = s.HasServedOthersThan(id)
	s.lastClient = id
	s.earlierClientLeftovers |= s.lastClientLeftovers
	s.lastClientLeftovers = 0
	s.plans.functions.areInherited = s.HasFunctionPlans()
}

// NoteLeftovers notes the state that the LastClient leaves at the end of a lease. needsReset says that the session has more state than
// UnreportedSettings and the Leftovers describe.
func (s *State) NoteLeftovers(leftovers Leftovers, needsReset bool) {
	s.lastClientLeftovers |= leftovers
	s.needsReset = s.needsReset || needsReset
}

// LastClientLeftovers returns the state that the LastClient has left in its earlier leases.
func (s *State) LastClientLeftovers() Leftovers { return s.lastClientLeftovers }

// TakeLastClientLeftovers reports whether the LastClient has left any of the given kinds of state, and forgets them. The caller must remove
// that state, or close the connection.
func (s *State) TakeLastClientLeftovers(kinds Leftovers) bool {
	has := s.lastClientLeftovers.Has(kinds)
	s.lastClientLeftovers &^= kinds
	return has
}

// EarlierClientLeftovers returns the state that the clients before the LastClient have left.
func (s *State) EarlierClientLeftovers() Leftovers { return s.earlierClientLeftovers }

// AddEarlierClientLeftovers notes that the session may have leftover state that does not belong to the current client.
func (s *State) AddEarlierClientLeftovers(r Leftovers) { s.earlierClientLeftovers |= r }

// NoteEarlierLeftoversRemoved notes that the given kinds of earlier clients' leftover state are gone from the session.
func (s *State) NoteEarlierLeftoversRemoved(removed Leftovers) { s.earlierClientLeftovers &^= removed }

// LeftoversOfUnknownCode returns the state that is removed before each new client, if nothing shows which code the session has run.
func (s *State) LeftoversOfUnknownCode() Leftovers {
	if s.resetConstraints.HasConnectQuery { // The objects and locks of connect_query must stay.
		return UntrackedSettings
	}
	return UntrackedSettings | UntrackedObjects | UntrackedLocks
}
