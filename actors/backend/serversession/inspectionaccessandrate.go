package serversession

import (
	"time"

	"fencepost/internal/state"
)

// inspectionStats records the restrictions and the rate of a connection's inspections. An inspection is the query that finds out what state
// a transaction has left in the session.
type inspectionStats struct {
	access state.InspectionRestrictions
	// count is the number of inspections since countedSince, and previousCount is the number per second before that time.
	countedSince         time.Time
	count, previousCount int
}

// InspectionRestrictions returns the restrictions on what an inspection on this connection may read. The holder may tighten them.
func (s *State) InspectionRestrictions() *state.InspectionRestrictions { return &s.inspections.access }

// CountInspection counts an inspection, and returns the approximate number of inspections per second.
func (s *State) CountInspection(now time.Time) (perSecond int) {
	i := &s.inspections
	if age := now.Sub(i.countedSince); age >= time.Second {
		i.previousCount = int(float64(i.count) / age.Seconds())
		i.count = 0
		i.countedSince = now
	}
	i.count++
	return max(i.count, i.previousCount)
}
