package diagnosis

import (
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

// This file finds the clients that have a server connection and wait on the server. They do so whether or not their pool is full.

// blockedClients returns a Crowd whose holders are only such clients of a pool, or nil if it has none.
func blockedClients(key lane.PoolKey, s *survey.Survey) *Crowd {
	c := &Crowd{Pool: key}
	for i := range s.Holders {
		if s.Holders[i].Pool == key && isBlocked(&s.Holders[i]) {
			c.holders = append(c.holders, s.Holders[i])
		}
	}
	if len(c.holders) == 0 {
		return nil
	}
	// Commits come first, because they keep their locks while they wait.
	c.cause = unconfirmed
	c.culprits = slices.DeleteFunc(slices.Clone(c.holders), func(h survey.Holder) bool { return !h.Wait.ForStandby })
	if len(c.culprits) == 0 {
		c.cause = locked
		c.culprits = c.holders
		c.findRoot()
	}
	c.noteServer(s)
	return c
}

// isBlocked leaves out advisory locks, because applications wait for them on purpose, for example to elect a leader.
func isBlocked(h *survey.Holder) bool {
	if h.Wait == nil || h.InState < frontend.LongWait {
		return false
	}
	return h.Wait.ForStandby || h.Wait.Root != nil && !h.Wait.IsAdvisory
}

func (all *findings) addBlocked(shardName string, c *Crowd) {
	f := all.add(ClientsWait, AboutHolders, shardName, c.Headline())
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
	}
	f.Statements = c.Statements()
	f.Steps = c.steps()
}
