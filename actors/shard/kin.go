package shard

import (
	"slices"

	"fencepost/actors/shard/known"
)

// What is known belongs to the servers, and not to a shard's name: that changes with every host where a database lists its own.
// The system identifier cannot say whose it is, because a clone that lives its own life has the same one.

// Knowledge is a record, and what tells which shards it concerns. Processes send it to each other as JSON.
type Knowledge struct {
	Shard   string       `json:"shard"`
	Servers []string     `json:"servers"`
	Record  known.Record `json:"record"`
}

// SetServers gives the shard's hosts as the settings write them, or else the cluster managers that list them.
func (s *Shard) SetServers(servers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servers = servers
}

// Knowledge is what the shard knows, as of its actor's last message.
func (s *Shard) Knowledge() Knowledge {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := Knowledge{Shard: s.Name, Servers: slices.Clone(s.servers), Record: s.record}
	if names := s.names.Load(); names != nil {
		// A resolved address counts only under the same name. Some providers have many clusters at one, and tell them apart by TLS.
		for address := range *names {
			k.Servers = append(k.Servers, s.Name+" at "+address)
		}
	}
	return k
}

// SharesServer reports whether both are about the same cluster.
func (k Knowledge) SharesServer(other Knowledge) bool {
	return slices.ContainsFunc(k.Servers, func(server string) bool { return slices.Contains(other.Servers, server) })
}

// Among returns the records of those shards that share a server with k's. If one has its name too, the others do not count, because a
// server may have left it to become a cluster of its own.
func (k Knowledge) Among(others []Knowledge) []known.Record {
	var related, named []known.Record
	for _, other := range others {
		switch {
		case !k.SharesServer(other):
		case other.Shard == k.Shard:
			named = append(named, other.Record)
		default:
			related = append(related, other.Record)
		}
	}
	if named != nil {
		return named
	}
	return related
}

// Inherit adds a record to that of a shard whose actor has not been made yet.
func (s *Shard) Inherit(r known.Record) { s.setRecord(known.Learn(s.Knowledge().Record, r)) }

func (s *Shard) setRecord(r known.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record = r
}
