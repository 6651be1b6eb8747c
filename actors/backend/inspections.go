package backend

import (
	"strings"
	"time"

	"fencepost/internal/state"
)

// inspections is what a connection remembers of the queries by which sessions find out what a transaction has left.
type inspections struct {
	privileges state.Privileges
	hidesLocks bool
	// count is their number in the second from countedSince on, and previousCount that in the second before.
	countedSince         time.Time
	count, previousCount int
}

// InspectionPrivileges says which system catalogs an inspection on this connection may try to read.
func (b *Backend) InspectionPrivileges() state.Privileges { return b.inspections.privileges }

// HidesLocks reports whether the server has refused to list its locks.
func (b *Backend) HidesLocks() bool { return b.inspections.hidesLocks }

// LowerInspectionPrivileges takes the message of a server that has refused an inspection. It reports false if there is no simpler one to try.
func (b *Backend) LowerInspectionPrivileges(refusal string) bool {
	if strings.Contains(refusal, state.LocksFunction) && !b.inspections.hidesLocks {
		b.inspections.hidesLocks = true
		return true
	}
	if b.inspections.privileges == state.NoCatalogs {
		return false
	}
	b.inspections.privileges++
	return true
}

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
