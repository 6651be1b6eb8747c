package diagnosis

import (
	"cmp"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
)

// A drain is stuck if a transaction has been idle for stuckDrain. It also is that long after drain_linger, unless drain_timeout is at
// most calmDrainTimeout.
const (
	stuckDrain       = 15 * time.Second
	calmDrainTimeout = time.Minute
)

// findSlowDrain says whom a shutdown waits for, and until when.
func findSlowDrain(s *check) {
	d := s.Drain
	if d == nil {
		return
	}
	c := &d.Oldest
	who := nameClients(survey.ClientGroup{Application: c.ApplicationName, User: c.User})
	waited := s.At.Sub(d.Since)
	f := s.add(Planned, AboutHolders, "", "The shutdown waits for a client of "+who)
	f.fact("It has waited for %s, with %s left.", prose.Duration(waited), prose.Count(d.Clients, "client"))
	holder := holderOf(c.ID, s.Survey)
	f.fact("Client %d (database %.63q, user %.63q) is %s.", c.ID, c.Database, c.User, cmp.Or(string(holder.State), c.State))
	if c.Pinned != "" {
		f.fact("It keeps its server connection because of %s.", pinInWords.Replace(c.Pinned))
	}
	if d.Timeout > 0 {
		f.fact("In %s at the latest, drain_timeout ends the remaining sessions.", prose.Duration(max(d.Linger+d.Timeout-waited, time.Second)))
	} else {
		f.fact("It has no deadline, because drain_timeout is 0.")
	}
	endsSoon := d.Timeout > 0 && d.Timeout <= calmDrainTimeout
	isOverdue := waited >= d.Linger+stuckDrain && !endsSoon
	isAbandoned := holder.State == frontend.IdleInTransaction && min(holder.InState, waited) >= stuckDrain
	if !isOverdue && !isAbandoned {
		return
	}
	f.Urgency = Degraded
	f.step("Have %s finish its work and disconnect. If that work may be lost, run KILL_CLIENT %d; on this process's admin console, "+
		"which its Unix socket serves until the end. That rolls back what the client has not committed, and releases its locks.", who, c.ID)
	f.step("SHOW CLIENTS lists all that are left, and a second SIGTERM ends them. Stop no other member until this one is back.")
}

// holderOf returns the zero value for a client without a server connection.
func holderOf(client uint64, s *survey.Survey) frontend.HolderRow {
	for i := range s.Holders {
		if s.Holders[i].Client == client {
			return s.Holders[i].HolderRow
		}
	}
	return frontend.HolderRow{}
}
