package shard

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// What is known belongs to the servers, and not to a shard's name: that changes with every host where a database lists its own.
// The system identifier alone cannot say whose it is, because a clone that lives its own life has the same one.

// Knowledge is a record, and what tells which shards it concerns. Processes send it to each other as JSON.
type Knowledge struct {
	Shard     string   `json:"shard"`
	Databases []string `json:"databases"`
	// Servers are the hosts as the settings write them, or else the cluster managers that list them. Addresses are resolved.
	Servers   []string     `json:"servers"`
	Addresses []string     `json:"addresses"`
	Record    known.Record `json:"record"`
	// unread are the loads of state files that Record lacks so far.
	unread []*visit
}

// SetServers gives Knowledge.Servers, and the databases that are on them.
func (s *Shard) SetServers(servers []string, databases ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.Servers, s.knowledge.Databases = servers, databases
}

// Knowledge is what the shard knows, as of its actor's last message.
func (s *Shard) Knowledge() Knowledge {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.knowledge
	k.Shard = s.Name
	if names := s.names.Load(); names != nil {
		k.Addresses = slices.Sorted(maps.Keys(*names))
	}
	return k
}

func (s *Shard) setRecord(r known.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.knowledge.Record = r
}

// SharesServer reports whether both are about one cluster. An address counts only together with the system identifier, because some
// providers have many clusters at one, and tell them apart by TLS.
func (k Knowledge) SharesServer(other Knowledge) bool {
	hasSameIdentifier := k.Record.SystemID != 0 && k.Record.SystemID == other.Record.SystemID
	return overlap(k.Servers, other.Servers) || hasSameIdentifier && overlap(k.Addresses, other.Addresses)
}

// IsSameShard reports whether both also serve the same clients. Two shards of one cluster may have chosen different primaries, as when
// one was made to save the data of a deposed server.
func (k Knowledge) IsSameShard(other Knowledge) bool {
	return k.SharesServer(other) && (k.Shard == other.Shard || overlap(k.Databases, other.Databases))
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// Among returns the records of those others that are the same shard.
func (k Knowledge) Among(others []Knowledge) (records []known.Record) {
	for _, other := range others {
		if k.IsSameShard(other) {
			records = append(records, other.Record)
		}
	}
	return records
}

// heritage returns what a new shard begins with: its own earlier record, or else that of its cluster with the highest floor.
func (k Knowledge) heritage(earlier []Knowledge) []known.Record {
	own := k.Among(earlier)
	related := slices.DeleteFunc(slices.Clone(earlier), func(other Knowledge) bool { return !k.SharesServer(other) })
	if own != nil || len(related) == 0 {
		return own
	}
	highest := slices.MaxFunc(related, func(a, b Knowledge) int { return cmp.Compare(a.Record.Floor.Timeline, b.Record.Floor.Timeline) })
	return []known.Record{highest.Record}
}

// Inherit adds a record to that of a shard whose actor has not been made yet.
func (s *Shard) Inherit(r known.Record) { s.setRecord(known.Learn(s.Knowledge().Record, r)) }

// InheritFrom is Inherit for whichever of some earlier shards concern this one.
func (s *Shard) InheritFrom(earlier []Knowledge) {
	own := s.Knowledge()
	for _, other := range earlier {
		if own.IsSameShard(other) {
			s.addUnread(other.unread...)
		}
	}
	heritage := own.heritage(earlier)
	for _, r := range heritage {
		s.Inherit(r)
	}
	if heritage == nil {
		s.strangers = append(s.strangers, earlier...)
	}
}

// recogniseCluster inherits from a shard that has written the same hosts in another way. It runs before an answer can elect anybody.
func (a *decider) recogniseCluster(now time.Time, o role.Observation) {
	s := a.cfg.Shard
	isOwnCluster := a.mem.record.SystemID == 0 || a.mem.record.SystemID == o.SystemID
	if s.strangers == nil || !isOwnCluster {
		return
	}
	k := s.Knowledge()
	k.Record.SystemID = o.SystemID
	heritage := k.heritage(s.strangers)
	for _, r := range heritage {
		a.learn(now, election.Learnt{Record: r, IsEarlier: true})
	}
	if heritage != nil || a.election.View().Elected != "" {
		s.strangers = nil
	}
}
