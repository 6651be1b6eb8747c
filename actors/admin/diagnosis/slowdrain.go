package diagnosis

import (
	"cmp"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
)

// A drain counts as stuck in two cases. In the first, the oldest client that it waits for has been idle in a transaction for
// stuckDrainThreshold of the drain.
//
// In the second, the drain has lasted stuckDrainThreshold longer than its linger, the time for which connected clients are still served
// (see DrainProgress.Linger). That case does not apply if a drain_timeout of at most shortDrainTimeout is going to end the drain.
const (
	stuckDrainThreshold = 15 * time.Second
	shortDrainTimeout   = time.Minute
)

// findSlowDrain reports which client a shutdown is waiting for, and how long it will wait at most.
func findSlowDrain(s *ruleRun) {
	d := s.Drain
	if d == nil {
		return
	}
	c := &d.Oldest
	who := describeClientGroup(introspect.ClientCountByAppAndUser{Application: c.ApplicationName, User: c.User})
	waited := s.At.Sub(d.Since)
	f := s.addFinding(UrgencyInformational, SectionHolders, "", "The shutdown waits for a client of "+who)
	f.addFact("It has waited for %s, with %s left.", humanize.Duration(waited), humanize.CountWithNoun(d.Clients, "client"))
	holder := holderRowOfClient(c.ID, s.Snapshot)
	f.addFact("Client %d (database %.63q, user %.63q) is %s.", c.ID, c.Database, c.User, cmp.Or(string(holder.State), c.State))
	if c.Pinned != "" {
		f.addFact("It keeps its server connection because of %s.", pinReasonReplacer.Replace(c.Pinned))
	}
	if d.Timeout > 0 {
		f.addFact("In %s at the latest, drain_timeout ends the remaining sessions.", humanize.Duration(max(d.Linger+d.Timeout-waited, time.Second)))
	} else {
		f.addFact("It has no deadline, because drain_timeout is 0.")
	}
	endsSoon := d.Timeout > 0 && d.Timeout <= shortDrainTimeout
	isOverdue := waited >= d.Linger+stuckDrainThreshold && !endsSoon
	isAbandoned := holder.State == frontend.IdleInTransaction && min(holder.InState, waited) >= stuckDrainThreshold
	if !isOverdue && !isAbandoned {
		return
	}
	f.Urgency = UrgencyDegraded
	f.addStep("Have %s finish its work and disconnect. If that work may be lost, run KILL_CLIENT %d; on this process's admin console, "+
		"which its Unix socket serves until the end. That rolls back what the client has not committed, and releases its locks.", who, c.ID)
	f.addStep("SHOW CLIENTS lists all that are left, and a second SIGTERM ends them. Stop no other member until this one is back.")
}

// holderRowOfClient returns the zero value for a client without a server connection.
func holderRowOfClient(client uint64, s *introspect.Snapshot) frontend.HolderRow {
	for i := range s.Holders {
		if s.Holders[i].Client == client {
			return s.Holders[i].HolderRow
		}
	}
	return frontend.HolderRow{}
}
