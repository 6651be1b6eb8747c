package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
)

// This file answers the backend's questions while a standby stands in for the primary. heldanswer.go and yield.go have the others.

// MayMoveToPrimary implements backend.StandbyClient.
func (f *Frontend) MayMoveToPrimary() bool { return f.lease.standby.MayMoveToPrimary() }

// HasSetParameter implements backend.StandbyClient.
func (f *Frontend) HasSetParameter() bool { return f.lease.standby.HasSentSet }

// RetriesWithParse implements backend.StandbyClient.
func (f *Frontend) RetriesWithParse() bool { return f.lease.reuse.RetriesWithParse() }

// TakeRefusal implements backend.StandbyClient.
func (f *Frontend) TakeRefusal(refusal backend.Refusal) bool {
	l := f.lease
	if !f.canLeaveStandbyNow() || !l.standby.LeavesErrorToPrimary(refusal) {
		return false
	}
	f.attempt.OrStandby = f.Reading == reads.Lagging && refusal.Reason == reads.Conflict
	condition := l.ConditionWithoutInspection()
	if refusal.Reason == reads.Defaults { // Each RESET ALL on this connection would bring the reloaded value back.
		condition = pool.Broken
	}
	f.fallBack(refusal.Reason, condition)
	f.endTurn()
	return true
}

// OutlivesIdleLimit implements backend.StandbyClient.
func (f *Frontend) OutlivesIdleLimit() bool {
	return f.canLeaveStandbyNow() && !f.lease.standby.HasAskedFor(pgerr.IdleInTransactionTimeout)
}
