package admin

import (
	"context"
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
)

// This file finds the clients that have a server connection and wait on the server. They do so whether or not their pool is full.

// blockedClients returns a Crowd for each pool that has such clients. Its holders are only those clients.
func blockedClients(ctx context.Context, ops Operations, pools []*PoolRow) map[lane.PoolKey]*Crowd {
	isInUse := func(p *PoolRow) bool { return p.Servers[pool.Leased]+p.Servers[pool.Cleaning] > 0 }
	if !slices.ContainsFunc(pools, isInUse) {
		return nil
	}
	held, _ := holders(ctx, ops) // The clients of the loops that have answered are blocked all the same.
	ops.LockChecks().annotate(ctx, ops, held, func(h *Holder) bool { return h.InState >= frontend.LongWait })
	found := map[lane.PoolKey]*Crowd{}
	for i := range held {
		h := &held[i]
		if !h.isBlocked() {
			continue
		}
		if found[h.Pool] == nil {
			found[h.Pool] = &Crowd{Pool: h.Pool}
		}
		found[h.Pool].holders = append(found[h.Pool].holders, *h)
	}
	for _, c := range found {
		// Commits come first, because they keep their locks while they wait.
		c.cause = unconfirmed
		c.culprits = slices.DeleteFunc(slices.Clone(c.holders), func(h Holder) bool { return !h.wait.forStandby })
		if len(c.culprits) == 0 {
			c.cause = locked
			c.culprits = c.holders
			c.findRoot()
		}
	}
	return found
}

// isBlocked leaves out advisory locks, because applications wait for them on purpose, for example to elect a leader.
func (h *Holder) isBlocked() bool {
	if h.wait == nil || h.InState < frontend.LongWait {
		return false
	}
	return h.wait.forStandby || h.wait.root != nil && !h.wait.isAdvisory
}

func (all *findings) addBlocked(shardName string, c *Crowd) {
	f := all.add(ClientsWait, AboutHolders, shardName, c.Headline())
	f.clients = len(c.holders)
	oldest := &c.culprits[0]
	f.fact("%s on %s as user %q; the first has waited %s.",
		waiting(len(c.holders), "statement"), oldest.Host, c.Pool.ServerUser, prose.Duration(oldest.InState))
	if c.root != nil {
		f.fact("%s", c.root.describe())
	}
	f.Statements = c.Statements()
	f.Steps = c.steps()
}
