package pgbouncer

import (
	"fmt"
	"slices"

	"fencepost/internal/config"
)

// This file finds the lines of [databases] that share a server with a line that follows the primary, and are not in that line's shard.

// lineHosts are the servers of one line.
type lineHosts struct {
	entry
	servers []string // in their canonical forms
	shard   *shard   // nil if the line does not follow the primary
}

func canonical(addr string) string { return config.Host{Addr: addr}.Canonical() }

// canonicalServers returns the distinct servers of a line, sorted.
func canonicalServers(addrs []string) (servers []string) {
	for _, addr := range addrs {
		servers = append(servers, canonical(addr))
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}

// firstShared returns the first of servers that is also a host of the shard, or "".
func (s *shard) firstShared(servers []string) string {
	for _, server := range servers {
		if slices.Contains(s.servers, server) {
			return server
		}
	}
	return ""
}

// unlistedServer returns a server of the same cluster that the shard lacks, and the shard for writers that has it. That is nil if the file
// shows no such server.
func (im *importer) unlistedServer(s *shard) (string, *shard) {
	for _, other := range im.shards {
		if !other.mayNeedPrimary || other.firstShared(s.servers) == "" {
			continue
		}
		for _, server := range other.servers {
			if !slices.Contains(s.servers, server) {
				return server, other
			}
		}
	}
	return "", nil
}

// adviseOnOverlaps gives advice and no warnings, because a line may well be meant for particular servers.
func (im *importer) adviseOnOverlaps() {
	for _, line := range im.lines {
		var rule string
		if line.shard == nil {
			rule = im.adviceWithoutKey(line.servers)
		} else {
			rule = im.adviceOnPartialList(line.shard)
		}
		if rule != "" {
			im.made.Advice = append(im.made.Advice, config.Problem{At: line.at, Key: line.key, Rule: rule})
		}
	}
}

// adviceWithoutKey returns "" if no shard has one of the servers. Of several shards, it points to the one with the most hosts.
func (im *importer) adviceWithoutKey(servers []string) string {
	var largest *shard
	for _, s := range im.shards {
		if s.firstShared(servers) != "" && (largest == nil || len(s.servers) > len(largest.servers)) {
			largest = s
		}
	}
	if largest == nil {
		return ""
	}
	return fmt.Sprintf("has no %[1]s, so it keeps using %[2]s after a failover, even as an old primary. "+
		"Unless that is intended, add %[1]s and copy host and port from %[3]s", sessionAttrsKey, largest.firstShared(servers), largest.at)
}

// adviceOnPartialList returns "" if the shard has all known servers of its cluster.
func (im *importer) adviceOnPartialList(s *shard) string {
	server, other := im.unlistedServer(s)
	if other == nil {
		return ""
	}
	consequence := "it cannot check its standbys' lag against that server"
	if s.mayNeedPrimary {
		consequence = "it has no primary while that server is the primary"
	}
	return fmt.Sprintf("lacks %s, so %s. Copy host and port from %s, unless the line must avoid that server", server, consequence, other.at)
}
