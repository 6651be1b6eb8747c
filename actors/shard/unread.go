package shard

import (
	"slices"

	"fencepost/actors/strategy"
	"fencepost/internal/guard"
)

// A reload may replace a shard whose state file has not answered yet. The heir may have another file, so it takes that answer too.

func (s *Shard) addUnread(loads ...*visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.unread = slices.Concat(s.knowledge.unread, loads)
}

func (s *Shard) dropUnread(load *visit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.unread = slices.DeleteFunc(slices.Clone(s.knowledge.unread), func(v *visit) bool { return v == load })
}

// awaitInheritedLoads has the actor told of each answer. The goroutines end with the loads.
func (a *decider) awaitInheritedLoads() {
	root, self := a.ctx.ActorSystem().Root, a.ctx.Self()
	for _, load := range a.cfg.Shard.Knowledge().unread {
		guard.Go(strategy.Owner(a.ctx), func() {
			<-load.Done
			root.Send(self, inheritedLoad{load})
		})
	}
}
