package diagnosis

import (
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

// This file finds the clients that have a server connection and wait on the server. They do so whether or not their pool is full.

// blockedClients returns a Crowd for each pool that has such clients. They are its only holders.
func blockedClients(s *survey.Survey) map[lane.PoolKey]*Crowd {
	byPool := map[lane.PoolKey]*Crowd{}
	var all []*Crowd
	for i := range s.Holders {
		if h := &s.Holders[i]; isBlocked(h) {
			c := byPool[h.Pool]
			if c == nil {
				c = &Crowd{Pool: h.Pool}
				byPool[h.Pool] = c
				all = append(all, c)
			}
			c.holders = append(c.holders, *h)
		}
	}
	for _, c := range all {
		// Commits come first, because they keep their locks while they wait.
		c.cause = unconfirmed
		c.culprits = slices.DeleteFunc(slices.Clone(c.holders), func(h survey.Holder) bool { return !h.Wait.ForStandby })
		if len(c.culprits) == 0 {
			c.cause = locked
			c.culprits = c.holders
			c.findRoot()
		}
		c.noteServer(s)
	}
	return byPool
}

// isBlocked leaves out advisory locks, because applications wait for them on purpose, for example to elect a leader.
func isBlocked(h *survey.Holder) bool {
	if h.Wait == nil || h.InState < frontend.LongWait {
		return false
	}
	waitsForLock := h.Wait.Root != nil || h.Wait.ForLock && !h.Wait.IsBrief
	return h.Wait.ForStandby || waitsForLock && !h.Wait.IsAdvisory
}

func findBlocked(run *check, p *survey.Pool) {
	c := run.blocked[p.Key]
	if c == nil {
		return
	}
	f := run.add(ClientsWait, AboutHolders, p.Spec.Shard, c.Headline())
	f.clients = len(c.holders)
	oldest := &c.culprits[0]
	f.noteWaits(c)
	if len(c.holders) == 1 {
		f.soleWaiter = processAt(oldest.Host, oldest.ServerPID)
	}
	f.fact("%s on %s as user %q; the first has waited %s.",
		waiting(len(c.holders), "statement"), oldest.Host, c.Pool.ServerUser, prose.Duration(oldest.InState))
	if c.root != nil {
		f.fact("%s", c.describeBlockers())
	} else if c.cause == locked {
		f.Headline = "Clients of database " + c.Pool.Database + " wait for a lock" // The crowd's own headline is for a full pool.
		f.key = f.Headline
		f.fact("No single transaction has been found so far that holds the lock for long. If one does, SHOW HOLDERS names it.")
	}
	f.Statements = c.Statements()
	f.Steps = c.steps()
}
