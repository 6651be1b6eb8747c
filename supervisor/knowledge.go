package supervisor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard"
	"fencepost/actors/shard/known"
	"fencepost/actors/shard/store"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// This file passes the shards' records on: to the shards that a reload makes, and between the processes on one port.

const (
	// shareEvery is shorter than the second for which a process elects nobody after a standstill.
	shareEvery = 250 * time.Millisecond
	// maxEndedShards bounds how many removed shards are remembered.
	maxEndedShards = 256
	// lastSaveLimit is how long the end of the process waits for the disk.
	lastSaveLimit = time.Second
)

// serverNames is the argument of Shard.SetServers.
func serverNames(section *config.Shard) []string {
	servers := section.Addrs()
	for _, source := range section.Sources {
		if len(section.Hosts) == 0 && source.Manager != config.Webhook {
			servers = append(servers, source.URL)
		}
	}
	return servers
}

func knowledgeOf(shards map[string]*shard.Shard) (all []shard.Knowledge) {
	for _, name := range slices.Sorted(maps.Keys(shards)) {
		if k := shards[name].Knowledge(); len(k.Servers) > 0 {
			all = append(all, k)
		}
	}
	return all
}

// bequeath gives each new shard what this process has known of its servers, and remembers the shards that end without an heir.
func (s *Fencepost) bequeath(cfg *config.Config, next map[string]*shard.Shard) {
	earlier := slices.Concat(knowledgeOf(s.shards), s.endedShards)
	databases := map[string][]string{}
	for name, db := range cfg.Databases {
		databases[db.Shard] = append(databases[db.Shard], name)
	}
	for name, sh := range next {
		if section := cfg.Shards[name]; section.HasRoles() {
			sh.SetServers(serverNames(section), databases[name]...)
		}
		if sh != s.shards[name] {
			sh.InheritFrom(earlier)
			sh.FormerNames = formerNames(databases[name], s.shards, next)
		}
	}
	present := knowledgeOf(next)
	ended := slices.DeleteFunc(earlier, func(k shard.Knowledge) bool { return slices.ContainsFunc(present, k.IsSameShard) })
	s.endedShards = ended[:min(len(ended), maxEndedShards)]
}

// formerNames returns the names of the shards that have served some databases and end with this reload, and the names before those.
func formerNames(databases []string, before, next map[string]*shard.Shard) (names []string) {
	isAmong := func(database string) bool { return slices.Contains(databases, database) }
	for _, k := range knowledgeOf(before) {
		if next[k.Shard] == nil && slices.ContainsFunc(k.Databases, isAmong) {
			names = slices.Concat([]string{k.Shard}, names, before[k.Shard].FormerNames)
		}
	}
	return names[:min(len(names), maxEndedShards)]
}

// inheritFrom gives the shards what another process knows, before their actors start.
func (s *Fencepost) inheritFrom(a *answer) {
	for name, sh := range s.shards {
		sh.Inherit(known.Record{Notice: a.Notices[name]}) // Versions up to 0.4.0 tell no more.
		sh.InheritFrom(a.Knowledge)
	}
}

// presentShards blocks while a reload runs. The map is never changed.
func (s *Fencepost) presentShards() map[string]*shard.Shard {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	return s.shards
}

// learnFrom gives the running shards what another process knows.
func (s *Fencepost) learnFrom(others []shard.Knowledge) {
	for _, own := range knowledgeOf(s.presentShards()) {
		for _, r := range own.Among(others) {
			s.system.Root.Send(s.tree.shardPID(own.Shard), &shard.Learn{Record: r})
		}
	}
}

// ShareKnowledge implements admin.Operations.
func (s *Fencepost) ShareKnowledge(ctx context.Context) []orders.Other {
	const tooOld = "its version is older"
	own := knowledgeOf(s.presentShards())
	hasOtherHosts := func(k shard.Knowledge) bool {
		return !slices.ContainsFunc(own, k.IsSameShard)
	}
	answers := s.others.ask(ctx, &question{Knowledge: own, Orders: s.ordersForPort()})
	for _, a := range answers {
		s.learnFrom(a.Knowledge)
		s.learnOrders(a.Orders)
		if !a.Learns {
			a.Refusal = cmp.Or(a.Refusal, tooOld)
		} else if i := slices.IndexFunc(a.Knowledge, hasOtherHosts); i >= 0 {
			a.Refusal = "its shard " + a.Knowledge[i].Shard + " has other hosts"
		}
	}
	return s.others.describe(answers, tooOld)
}

// keepSharing runs until this process is alone on its port. One that starts later does the same, and an exchange goes both ways.
func (s *Fencepost) keepSharing() {
	for len(s.ShareKnowledge(context.Background())) > 0 {
		select {
		case <-s.stopped:
			return
		case <-time.After(shareEvery):
		}
	}
}

// saveRecords writes what the shards knew when they stopped. Their last news may have come while the disk was busy.
func (s *Fencepost) saveRecords() {
	var saves guard.Group
	for _, k := range knowledgeOf(s.presentShards()) {
		if section := s.Config().Shards[k.Shard]; section != nil && section.StateFile != "" {
			saves.Go(func() { _, _ = store.Disk{}.Save(section.StateFile, k.Record) }) // The shard has logged a disk that fails.
		}
	}
	saved := make(chan struct{})
	guard.Go(guard.LogOnly, func() {
		defer close(saved)
		saves.Wait()
	})
	select {
	case <-saved:
	case <-time.After(lastSaveLimit):
	}
}
