package source

import (
	"slices"

	"fencepost/actors/shard/election"
)

// Warnings returns advice for the operator about the cluster manager's settings, and about nodes that are missing from the shard's hosts.
func (a Answer) Warnings(hosts []election.HostConfig) (warnings []string) {
	if a.Advice != "" {
		warnings = append(warnings, a.Advice)
	}
	if !hostsAreManagerNodes(hosts, a.Members) {
		return warnings
	}
	for _, m := range a.Members {
		if !m.isAmong(hosts) && !slices.Contains(a.NeverPromoted, m.Name) {
			warnings = append(warnings, "the cluster manager has the node "+m.Name+", which is not in hosts. If it is promoted, writes stop. Add it to hosts")
		}
	}
	return warnings
}

func (m Member) isAmong(hosts []election.HostConfig) bool {
	return slices.ContainsFunc(hosts, func(h election.HostConfig) bool { return m.Is(h.Host, h.Name) })
}

// hostsAreManagerNodes reports whether the hosts are individual nodes, at the addresses that the manager has for them. The hosts may
// instead be a name that follows the primary, a virtual IP or forwarded ports. Nothing then shows which nodes they can reach.
func hostsAreManagerNodes(hosts []election.HostConfig, members []Member) bool {
	hosts, found := electableHosts(hosts), 0
	for _, m := range members {
		if slices.ContainsFunc(hosts, func(h election.HostConfig) bool { return h.Name == m.Name }) {
			return true
		}
		if m.isAmong(hosts) {
			found++
		}
	}
	return found > 1 // A name that follows the primary leads to one node at a time.
}

func electableHosts(hosts []election.HostConfig) []election.HostConfig {
	return slices.DeleteFunc(slices.Clone(hosts), func(h election.HostConfig) bool { return h.Role == election.RoleReplica })
}
