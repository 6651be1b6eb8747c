package supervisor

import (
	"context"
	"maps"
	"slices"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard"
	"fencepost/actors/shard/statefile"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// This file passes the shards' records on: to the shards that a reload makes, and between the processes on one port.

const (
	// shardStateSharePeriod is how often the processes on one port exchange their shard records. It is shorter than the second for which a
	// process elects no primary after it has been stalled.
	shardStateSharePeriod = 250 * time.Millisecond
	// maxRemovedShards bounds how many removed shards are remembered.
	maxRemovedShards = 256
	// finalSaveTimeout is how long an exiting process waits for its state files to be written.
	finalSaveTimeout = time.Second
)

// shardServerNames returns the names that identify a shard's servers, for Shard.SetServersAndDatabases. These are its hosts, or the URLs of
// its cluster managers if it lists no hosts.
func shardServerNames(section *config.Shard) []string {
	servers := section.Addrs()
	for _, source := range section.Sources {
		if len(section.Hosts) == 0 && source.Manager != config.Webhook {
			servers = append(servers, source.URL)
		}
	}
	return servers
}

func sharedRecordsOf(shards map[string]*shard.Shard) (all []shard.SharedRecord) {
	for _, name := range slices.Sorted(maps.Keys(shards)) {
		if k := shards[name].SharedRecord(); len(k.Servers) > 0 {
			all = append(all, k)
		}
	}
	return all
}

// passStateToNewShards gives each shard that a reload creates the records that this process has about the same servers. The parameter next
// has all shards after the reload. If no shard in next matches the record of a removed shard, that record is kept for a later reload.
func (s *Fencepost) passStateToNewShards(cfg *config.Config, next map[string]*shard.Shard) {
	earlier := slices.Concat(sharedRecordsOf(s.shards), s.endedShards)
	databases := databasesByShard(cfg)
	for name, sh := range next {
		if section := cfg.Shards[name]; section.IsMonitored() {
			sh.SetServersAndDatabases(shardServerNames(section), databases[name]...)
		}
		if sh != s.shards[name] {
			sh.InheritMatchingRecords(earlier)
			sh.FormerNames = formerShardNames(databases[name], s.shards, next)
		}
	}
	present := sharedRecordsOf(next)
	ended := slices.DeleteFunc(earlier, func(k shard.SharedRecord) bool { return slices.ContainsFunc(present, k.IsSameShard) })
	s.endedShards = ended[:min(len(ended), maxRemovedShards)]
}

// databasesByShard returns the sorted names of each shard's databases.
func databasesByShard(cfg *config.Config) map[string][]string {
	databases := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(cfg.Databases)) {
		shard := cfg.Databases[name].Shard
		databases[shard] = append(databases[shard], name)
	}
	return databases
}

// formerShardNames returns the names of the shards that served any of the databases and that this reload removes, together with those
// shards' own former names.
func formerShardNames(databases []string, before, next map[string]*shard.Shard) (names []string) {
	isAmong := func(database string) bool { return slices.Contains(databases, database) }
	for _, k := range sharedRecordsOf(before) {
		if next[k.Shard] == nil && slices.ContainsFunc(k.Databases, isAmong) {
			names = slices.Concat([]string{k.Shard}, names, before[k.Shard].FormerNames)
		}
	}
	return names[:min(len(names), maxRemovedShards)]
}

// seedShardsFromPeer gives the shards the records from another process's response. It must be called before the shards' actors start.
func (s *Fencepost) seedShardsFromPeer(a *peerResponse) {
	for _, sh := range s.shards {
		sh.InheritMatchingRecords(a.ShardRecords)
	}
}

// currentShards returns the shards by name. It blocks while a reload runs. The map is never changed.
func (s *Fencepost) currentShards() map[string]*shard.Shard {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	return s.shards
}

// mergePeerShardRecords sends each running shard the matching records of another process.
func (s *Fencepost) mergePeerShardRecords(others []shard.SharedRecord) {
	for _, own := range sharedRecordsOf(s.currentShards()) {
		for _, r := range own.RecordsOfSameShard(others) {
			s.system.Root.Send(s.tree.shardPID(own.Shard), &shard.Learn{Record: r})
		}
	}
}

// ExchangeShardRecords implements orders.Process. It exchanges the shards' records with the other processes on the same port, and returns
// those processes.
func (s *Fencepost) ExchangeShardRecords(ctx context.Context) []orders.PeerProcess {
	own := sharedRecordsOf(s.currentShards())
	hasOtherHosts := func(k shard.SharedRecord) bool {
		return !slices.ContainsFunc(own, k.IsSameShard)
	}
	answers := s.peerProcesses.askAll(ctx, &peerRequest{ShardRecords: own, Orders: s.encodeOrdersForPeers()})
	for _, a := range answers {
		s.mergePeerShardRecords(a.ShardRecords)
		s.mergePeerOrders(a.Orders)
		if i := slices.IndexFunc(a.ShardRecords, hasOtherHosts); i >= 0 {
			a.Refusal = "its shard " + a.ShardRecords[i].Shard + " has other hosts"
		}
	}
	return peerProcessesOf(answers)
}

// shareShardStateUntilAlone exchanges shard records periodically, until this process is alone on its port. It need not resume for a process
// that starts later, because that process runs the same loop, and an exchange goes both ways.
func (s *Fencepost) shareShardStateUntilAlone() {
	for len(s.ExchangeShardRecords(context.Background())) > 0 {
		select {
		case <-s.stopped:
			return
		case <-time.After(shardStateSharePeriod):
		}
	}
}

// saveStateFiles writes the final record of each stopped shard to its state file, and waits for at most finalSaveTimeout. A shard's last
// change may be unsaved, if it came while an earlier write was still in progress.
func (s *Fencepost) saveStateFiles() {
	var saves guard.Group
	for _, k := range sharedRecordsOf(s.currentShards()) {
		if section := s.Config().Shards[k.Shard]; section != nil && s.StateFile(section) != "" {
			saves.Go(func() { _, _ = statefile.Disk{}.Save(s.StateFile(section), k.Record) }) // The shard has already logged a failing disk.
		}
	}
	saved := make(chan struct{})
	guard.Go(guard.LogOnly, func() {
		defer close(saved)
		saves.Wait()
	})
	select {
	case <-saved:
	case <-time.After(finalSaveTimeout):
	}
}
