package shard

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/cluster/evidence"
	"fencepost/internal/role"
)

// This file decides which shard a record belongs to. A record belongs to the servers, and not to a shard's name, because the name changes
// with the hosts where a database lists its own hosts. The system identifier alone is not enough either, because an independent clone has
// the same identifier.

// SharedRecord is a shard's record, together with the facts that show which shards it applies to. Processes send it to each other as JSON.
type SharedRecord struct {
	Shard     string   `json:"shard"`
	Databases []string `json:"databases"`
	// Servers are the hosts as the settings write them, or else the cluster managers that list the hosts. Addresses are the hosts' resolved
	// addresses.
	Servers   []string          `json:"servers"`
	Addresses []string          `json:"addresses"`
	Record    shardstate.Record `json:"record"`
	// LacksPrimary is set while the shard sends writes to no server. It then does not vouch for the primary in Record.
	LacksPrimary bool `json:"lacks_primary,omitempty"`
	// pendingLoads are the unfinished loads of state files, whose results Record still lacks.
	pendingLoads []*stateFileOp
	// unjudgedClaims are the other members' claims that Record lacks because it names no cluster yet. The fleet files claims under the
	// shard's name, so it would not repeat them to a renamed shard.
	unjudgedClaims []evidence.FloorClaim
}

// SetServersAndDatabases sets the fields Servers and Databases of the shard's SharedRecord.
func (s *Shard) SetServersAndDatabases(servers []string, databases ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.Servers = servers
	s.knowledge.Databases = databases
}

// SharedRecord returns the shard's record and identifying facts, as of its actor's last message.
func (s *Shard) SharedRecord() SharedRecord {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.knowledge
	k.Shard = s.Name
	k.LacksPrimary = s.View().Elected == ""
	if names := s.names.Load(); names != nil {
		k.Addresses = slices.Sorted(maps.Keys(*names))
	}
	return k
}

func (s *Shard) setRecord(r shardstate.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.Record = r
}

func (s *Shard) setUnjudgedClaims(claims []evidence.FloorClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.unjudgedClaims = claims
}

// IsSameCluster reports whether both records are about the same PostgreSQL cluster. A common entry in Servers is enough. A common address
// counts only together with the system identifier, because some providers have many clusters at one address, and tell them apart by TLS.
func (k SharedRecord) IsSameCluster(other SharedRecord) bool {
	hasSameIdentifier := k.Record.SystemID != 0 && k.Record.SystemID == other.Record.SystemID
	return haveCommonElement(k.Servers, other.Servers) || hasSameIdentifier && haveCommonElement(k.Addresses, other.Addresses)
}

// IsSameShard reports whether both records are about the same cluster and also serve the same clients. Two shards of one cluster may have
// chosen different primaries, as when one shard was made to save the data of a deposed server.
func (k SharedRecord) IsSameShard(other SharedRecord) bool {
	return k.IsSameCluster(other) && (k.Shard == other.Shard || haveCommonElement(k.Databases, other.Databases))
}

func haveCommonElement(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// RecordsOfSameShard returns the records of the elements of others for which IsSameShard is true.
func (k SharedRecord) RecordsOfSameShard(others []SharedRecord) (records []shardstate.Record) {
	for _, other := range others {
		if k.IsSameShard(other) {
			records = append(records, other.Record)
		}
	}
	return records
}

// recordsToInherit returns the records that a new shard begins with. These are the earlier records of the same shard. If there are none, it
// is the record with the highest floor among those of the same cluster.
func (k SharedRecord) recordsToInherit(earlier []SharedRecord) []shardstate.Record {
	own := k.RecordsOfSameShard(earlier)
	related := slices.DeleteFunc(slices.Clone(earlier), func(other SharedRecord) bool { return !k.IsSameCluster(other) })
	if own != nil || len(related) == 0 {
		return own
	}
	highest := slices.MaxFunc(related, func(a, b SharedRecord) int { return cmp.Compare(a.Record.Floor.Timeline, b.Record.Floor.Timeline) })
	return []shardstate.Record{highest.Record}
}

// InheritRecord merges r into the shard's record. It must be called before the shard's actor is created.
func (s *Shard) InheritRecord(r shardstate.Record) {
	s.setRecord(shardstate.Reconcile(s.SharedRecord().Record, r))
}

// InheritMatchingRecords gives a new shard what earlier shards knew, by calling InheritRecord for each record that applies to it. If none
// applies, it keeps them all, because inheritBySystemID may match one once a server has answered. It also takes over the unfinished state
// file loads and the unjudged claims of the earlier shards for which IsSameShard is true.
func (s *Shard) InheritMatchingRecords(earlier []SharedRecord) {
	own := s.SharedRecord()
	s.predecessors = append(s.predecessors, primariesOf(earlier)...)
	for _, other := range earlier {
		if own.IsSameShard(other) {
			s.addPendingLoads(other.pendingLoads...)
			s.setUnjudgedClaims(slices.Concat(s.SharedRecord().unjudgedClaims, other.unjudgedClaims))
		}
	}
	heritage := own.recordsToInherit(earlier)
	for _, r := range heritage {
		s.InheritRecord(r)
	}
	if heritage == nil {
		s.strangers = append(s.strangers, earlier...)
	}
}

// inheritBySystemID inherits the record of an earlier shard whose settings wrote the same hosts in another way. It matches by a common
// address together with the system identifier in the observation. It must run before that observation can get a server elected.
func (a *decider) inheritBySystemID(now time.Time, o role.Observation) {
	s := a.cfg.Shard
	isOwnCluster := a.mem.record.SystemID == 0 || a.mem.record.SystemID == o.SystemID
	if s.strangers == nil || !isOwnCluster {
		return
	}
	k := s.SharedRecord()
	k.Record.SystemID = o.SystemID
	heritage := k.recordsToInherit(s.strangers)
	for _, r := range heritage {
		a.mergeRecord(now, election.Learnt{Record: r, IsEarlier: true})
	}
	if heritage != nil || a.election.View().Elected != "" {
		s.strangers = nil
	}
}
