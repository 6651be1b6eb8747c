package diagnosis

import (
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
)

// This file finds the clients that have a server connection, but whose statement is blocked on the server. That can happen whether or not
// their pool is full.

// blockedHoldersByPool returns a SaturatedPool for each pool that has clients with a blocked statement. The pool need not be full, and only
// the blocked clients are listed as its holders.
func blockedHoldersByPool(s *introspect.Snapshot) map[lane.PoolKey]*SaturatedPool {
	byPool := map[lane.PoolKey]*SaturatedPool{}
	var all []*SaturatedPool
	for i := range s.Holders {
		if h := &s.Holders[i]; isBlocked(h) {
			c := byPool[h.Pool]
			if c == nil {
				c = &SaturatedPool{Pool: h.Pool}
				byPool[h.Pool] = c
				all = append(all, c)
			}
			c.holders = append(c.holders, *h)
		}
	}
	for _, c := range all {
		// Commits that wait for a standby take precedence as the cause, because they keep their locks while they wait.
		c.cause = causeSyncStandbyWait
		c.culprits = slices.DeleteFunc(slices.Clone(c.holders), func(h introspect.ConnectionHolder) bool { return !h.Wait.ForStandby })
		if len(c.culprits) == 0 {
			c.cause = causeLockWait
			c.culprits = c.holders
			c.findRootBlocker()
		}
		c.setServerTraits(s)
	}
	return byPool
}

// isBlocked reports whether a holder's statement has run for long and is blocked by a lock or waits for a synchronous standby. Advisory
// locks do not count, because applications wait for them on purpose, for example to elect a leader.
func isBlocked(h *introspect.ConnectionHolder) bool {
	if h.Wait == nil || h.InState < frontend.LongWaitThreshold {
		return false
	}
	waitsForLock := h.Wait.Root != nil || h.Wait.ForLock && !h.Wait.IsBrief
	return h.Wait.ForStandby || waitsForLock && !h.Wait.IsAdvisory
}

func findBlockedStatements(run *ruleRun, p *introspect.PoolStatus) {
	c := run.blockedPools[p.Key]
	if c == nil {
		return
	}
	f := run.addFinding(UrgencyClientsWait, SectionHolders, p.Spec.Shard, c.Headline())
	f.affectedClients = len(c.holders)
	oldest := &c.culprits[0]
	f.setPoolAndBlockers(c)
	if len(c.holders) == 1 {
		f.soleLockWaiter = serverProcessKey(oldest.Host, oldest.ServerPID)
	}
	f.addFact("%s on %s as user %q; the first has waited %s.",
		countWaitingPhrase(len(c.holders), "statement"), oldest.Host, c.Pool.ServerUser, humanize.Duration(oldest.InState))
	if c.rootBlocker != nil {
		f.addFact("%s", c.describeBlockers())
	} else if c.cause == causeLockWait {
		f.Headline = "Clients of database " + c.Pool.Database + " wait for a lock" // SaturatedPool.Headline would say that the pool is full.
		f.mergeKey = f.Headline
		f.addFact("No single transaction has been found so far that holds the lock for long. If one does, SHOW HOLDERS names it.")
	}
	f.Statements = c.Statements()
	f.Steps = c.adviceSteps()
}
