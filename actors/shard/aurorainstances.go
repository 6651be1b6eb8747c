package shard

import (
	"regexp"
	"slices"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// Aurora's cluster endpoint is NAME.cluster-ID.DOMAIN, and an instance's endpoint is INSTANCE.ID.DOMAIN. Reader endpoints and custom
// endpoints look like the cluster endpoint, but have cluster-ro- and cluster-custom-.
var (
	auroraClusterEndpoint = regexp.MustCompile(`(?i)^[^.]+\.cluster-`)
	auroraWriterEndpoint  = regexp.MustCompile(`(?i)^[^.]+\.cluster-([a-z0-9]+\..+)$`)
	auroraInstanceName    = regexp.MustCompile(`(?i)^[a-z0-9][a-z0-9-]{0,62}$`)
)

// maxAuroraInstances is twice the number of instances that an Aurora cluster may have.
const maxAuroraInstances = 32

// IsAuroraClusterEndpoint reports whether an address is one that Aurora moves between its instances.
func IsAuroraClusterEndpoint(addr string) bool { return auroraClusterEndpoint.MatchString(addr) }

// discoversAuroraInstances reports whether the instances of an Aurora cluster are added to the hosts. That requires every configured host
// to be a cluster endpoint, because an operator who lists anything else has chosen the hosts. It also requires that no host has TLS
// settings of its own, because there would be none for an instance.
func (s *Settings) discoversAuroraInstances() bool {
	return len(s.TLS.Hosts()) == 0 && !slices.ContainsFunc(s.Hosts, func(h HostSetting) bool { return !auroraClusterEndpoint.MatchString(h.Addr) })
}

// hostsWithAuroraInstances returns the hosts of the settings, followed by the Aurora instances that were discovered.
func (n *addresses) hostsWithAuroraInstances(s *Settings) []HostSetting {
	hosts := slices.Clip(s.Hosts)
	for _, endpoint := range s.Hosts {
		if endpoint.Role != election.RoleAuto || !s.discoversAuroraInstances() {
			continue
		}
		for _, name := range n.instances[endpoint.Addr] {
			hosts = append(hosts, HostSetting{Addr: name})
		}
	}
	return hosts
}

// updateAuroraInstances takes the list of instances from the answer of a host at a cluster endpoint, and reports whether the list has
// changed. Only an answer of the primary removes an instance, because a server that has just been restarted may know only itself.
func (n *addresses) updateAuroraInstances(s *Settings, o role.Observation, v election.View) (changed bool) {
	if o.Roster.All == "" || o.SystemID != v.Floor.SystemID && v.Floor.SystemID != 0 || !s.discoversAuroraInstances() {
		return false
	}
	for _, endpoint := range s.Hosts {
		match := auroraWriterEndpoint.FindStringSubmatch(endpoint.Addr)
		if match == nil || !slices.Contains(n.resolved[endpoint.Addr], o.Host) {
			continue
		}
		var names []string
		if o.Host != v.Elected {
			names = slices.Clone(n.instances[endpoint.Addr])
		}
		for _, id := range o.Roster.Names() {
			if name := id + "." + match[1]; auroraInstanceName.MatchString(id) && len(names) < maxAuroraInstances && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		changed = changed || !slices.Equal(names, n.instances[endpoint.Addr])
		n.instances[endpoint.Addr] = names
	}
	return changed
}
