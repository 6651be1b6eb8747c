package backend

import (
	"time"

	"fencepost/internal/state"
)

// inspections is what a connection remembers of the queries by which sessions find out what a transaction has left.
type inspections struct {
	access state.Access
	// count is their number in the second from countedSince on, and previousCount that in the second before.
	countedSince         time.Time
	count, previousCount int
}

// InspectionAccess says what an inspection on this connection may try to read. The holder may lower it.
func (b *Backend) InspectionAccess() *state.Access { return &b.inspections.access }

// CountInspection counts one, and returns about how many there are in a second.
func (b *Backend) CountInspection() (perSecond int) {
	i, now := &b.inspections, b.loop.Now()
	if age := now.Sub(i.countedSince); age >= time.Second {
		i.previousCount = int(float64(i.count) / age.Seconds())
		i.count = 0
		i.countedSince = now
	}
	i.count++
	return max(i.count, i.previousCount)
}
