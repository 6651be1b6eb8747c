package shard

import (
	"slices"

	"fencepost/internal/guard"
	"fencepost/internal/supervision"
)

// A reload may replace a shard whose state file is still being read. The new shard may have another state file, so it also takes the result
// of the unfinished load.

func (s *Shard) addPendingLoads(loads ...*stateFileOp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.pendingLoads = slices.Concat(s.knowledge.pendingLoads, loads)
}

func (s *Shard) removePendingLoad(load *stateFileOp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.pendingLoads = slices.DeleteFunc(slices.Clone(s.knowledge.pendingLoads), func(v *stateFileOp) bool { return v == load })
}

// awaitInheritedLoads waits for the loads of state files that were unfinished when a reload replaced the shard. It sends the actor an
// inheritedLoad as each one finishes. Its goroutines end with the loads.
func (a *decider) awaitInheritedLoads() {
	root, self := a.ctx.ActorSystem().Root, a.ctx.Self()
	for _, load := range a.cfg.Shard.SharedRecord().pendingLoads {
		guard.Go(supervision.PanicForwarder(a.ctx), func() {
			<-load.Done
			root.Send(self, inheritedLoad{load})
		})
	}
}
