package pgbouncer

import (
	"fmt"
	"slices"

	"fencepost/internal/config"
)

// This file gives advice on lines of [databases] whose hosts overlap. It finds each line that shares a server with a line that follows the
// primary, but is not in the same shard.

// databaseLine is a line of [databases], with its servers and its shard.
type databaseLine struct {
	entry
	servers []string // in their canonical forms
	shard   *shard   // nil if the line does not follow the primary
}

func canonicalAddr(addr string) string { return config.Host{Addr: addr}.CanonicalAddr() }

// canonicalServers returns the canonical forms of addrs, sorted and without duplicates.
func canonicalServers(addrs []string) (servers []string) {
	for _, addr := range addrs {
		servers = append(servers, canonicalAddr(addr))
	}
	slices.Sort(servers)
	return slices.Compact(servers)
}

// firstSharedServer returns the first of servers that is also a host of the shard, or "".
func (s *shard) firstSharedServer(servers []string) string {
	for _, server := range servers {
		if slices.Contains(s.servers, server) {
			return server
		}
	}
	return ""
}

// findMissingClusterServer returns a server that belongs to the cluster of s but is not among its hosts, and the shard that lists this
// server. It searches the shards that may need the primary and share a server with s. The returned shard is nil if there is no such server.
func (im *importer) findMissingClusterServer(s *shard) (string, *shard) {
	for _, other := range im.shards {
		if !other.mayNeedPrimary || other.firstSharedServer(s.servers) == "" {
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

// adviseOnOverlaps adds advice for each line of [databases] that shares a server with a shard, but does not follow the primary, or lacks
// some servers of such a shard that may need the primary. It adds no warnings, because a line may well be meant for particular servers.
func (im *importer) adviseOnOverlaps() {
	for _, line := range im.databaseLines {
		var rule string
		if line.shard == nil {
			rule = im.adviceOnMissingSessionAttrs(line.servers)
		} else {
			rule = im.adviceOnMissingHosts(line.shard)
		}
		if rule != "" {
			im.translation.Advice = append(im.translation.Advice, config.Problem{At: line.at, Key: line.key, Rule: rule})
		}
	}
}

// adviceOnMissingSessionAttrs returns the advice for a line without target_session_attrs that shares a server with a shard. It returns ""
// if no shard has any of the servers. If several shards do, the advice points to the shard with the most hosts.
func (im *importer) adviceOnMissingSessionAttrs(servers []string) string {
	var largest *shard
	for _, s := range im.shards {
		if s.firstSharedServer(servers) != "" && (largest == nil || len(s.servers) > len(largest.servers)) {
			largest = s
		}
	}
	if largest == nil {
		return ""
	}
	return fmt.Sprintf("has no %[1]s, so it keeps using %[2]s after a failover, even as an old primary. "+
		"Unless that is intended, add %[1]s and copy host and port from %[3]s", sessionAttrsKey, largest.firstSharedServer(servers), largest.at)
}

// adviceOnMissingHosts returns the advice for a shard that lacks a server of its cluster. It returns "" if the shard has all known servers
// of its cluster.
func (im *importer) adviceOnMissingHosts(s *shard) string {
	server, other := im.findMissingClusterServer(s)
	if other == nil {
		return ""
	}
	consequence := "it cannot check its standbys' lag against that server"
	if s.mayNeedPrimary {
		consequence = "it has no primary while that server is the primary"
	}
	return fmt.Sprintf("lacks %s, so %s. Copy host and port from %s, unless the line must avoid that server", server, consequence, other.at)
}
