package source

import (
	"slices"

	"fencepost/actors/shard/election"
)

// Warnings says what an operator should change in the manager or in a shard with these hosts.
func (a Answer) Warnings(hosts []election.HostConfig) (warnings []string) {
	if a.Advice != "" {
		warnings = append(warnings, a.Advice)
	}
	if !listsNodes(hosts, a.Members) {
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

// listsNodes reports whether the hosts are single nodes at the addresses that the manager has for them. They may instead be a name
// that follows the primary, a virtual IP or forwarded ports, and then nothing shows which nodes they can reach.
func listsNodes(hosts []election.HostConfig, members []Member) bool {
	hosts, found := electable(hosts), 0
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

func electable(hosts []election.HostConfig) []election.HostConfig {
	return slices.DeleteFunc(slices.Clone(hosts), func(h election.HostConfig) bool { return h.Role == election.Replica })
}
