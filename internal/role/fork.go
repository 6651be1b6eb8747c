package role

// Fork records that a server was seen with WAL that is not part of the primary's history. Members of a fleet tell it to each other,
// and the state file keeps it. The zero value means that nothing of the kind is known.
type Fork struct {
	// Position is how far the server had replayed or written then. It is never 0.
	Position uint64 `json:"position,string"`
	// Timeline is the one that the server showed, or 0 if it showed none.
	Timeline uint32 `json:"timeline"`
	// StartedMicros is the start time of the server's postmaster, in microseconds since 1970 by its own clock.
	StartedMicros int64 `json:"started,string"`
	// StillWrites is set for a server that was out of recovery on the primary's timeline, and has not been seen as a standby since.
	StillWrites bool `json:"still_writes,omitempty"`
}
