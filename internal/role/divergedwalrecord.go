package role

// DivergedWALRecord records that a server was seen with WAL that is not part of the primary's history. Fleet members send the record to each other,
// and the state file keeps it. The zero value means that no such WAL is known.
type DivergedWALRecord struct {
	// LSN is how far the server had replayed or written when its diverged WAL was seen. It is 0 only in the zero record.
	LSN uint64 `json:"position,string"`
	// Timeline is the timeline that the server reported, or 0 if it reported none.
	Timeline uint32 `json:"timeline"`
	// StartedMicros is the start time of the server's postmaster, in microseconds since 1970 by its own clock.
	StartedMicros int64 `json:"started,string"`
	// MayStillWrite is set for a server that was out of recovery on the primary's timeline. It is cleared when the server is seen as a
	// standby, and by FORGET.
	MayStillWrite bool `json:"still_writes,omitempty"`
}
