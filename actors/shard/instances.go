package shard

import (
	"regexp"
	"slices"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// Aurora's cluster endpoint is NAME.cluster-ID.DOMAIN, and an instance's INSTANCE.ID.DOMAIN. The endpoints for readers and the custom ones
// begin alike, with cluster-ro- and cluster-custom-.
var (
	anyEndpoint    = regexp.MustCompile(`(?i)^[^.]+\.cluster-`)
	writerEndpoint = regexp.MustCompile(`(?i)^[^.]+\.cluster-([a-z0-9]+\..+)$`)
	instanceName   = regexp.MustCompile(`(?i)^[a-z0-9][a-z0-9-]{0,62}$`)
)

// maxInstances is twice what a cluster may have.
const maxInstances = 32

// IsClusterEndpoint reports whether an address is one that Aurora moves between its instances.
func IsClusterEndpoint(addr string) bool { return anyEndpoint.MatchString(addr) }

// finds reports whether the instances behind cluster endpoints are hosts, too. Who lists anything else has chosen the hosts. Where hosts
// have TLS settings of their own there are none for an instance.
func (s *Settings) finds() bool {
	return len(s.TLS.Hosts()) == 0 && !slices.ContainsFunc(s.Hosts, func(h HostSetting) bool { return !anyEndpoint.MatchString(h.Addr) })
}

// withInstances are the hosts of the settings and, behind them, the instances that were found.
func (n *addresses) withInstances(s *Settings) []HostSetting {
	hosts := slices.Clip(s.Hosts)
	for _, endpoint := range s.Hosts {
		if endpoint.Role != election.Auto || !s.finds() {
			continue
		}
		for _, name := range n.instances[endpoint.Addr] {
			hosts = append(hosts, HostSetting{Addr: name})
		}
	}
	return hosts
}

// find takes the instances from the answer of a host at a cluster endpoint, and reports whether they are others than before. Only the
// primary's word removes one: a server that has just been restarted may know no more than itself.
func (n *addresses) find(s *Settings, o role.Observation, v election.View) (changed bool) {
	if o.Roster.All == "" || o.SystemID != v.Floor.SystemID && v.Floor.SystemID != 0 || !s.finds() {
		return false
	}
	for _, endpoint := range s.Hosts {
		match := writerEndpoint.FindStringSubmatch(endpoint.Addr)
		if match == nil || !slices.Contains(n.resolved[endpoint.Addr], o.Host) {
			continue
		}
		var names []string
		if o.Host != v.Elected {
			names = slices.Clone(n.instances[endpoint.Addr])
		}
		for _, id := range o.Roster.Instances() {
			if name := id + "." + match[1]; instanceName.MatchString(id) && len(names) < maxInstances && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		changed = changed || !slices.Equal(names, n.instances[endpoint.Addr])
		n.instances[endpoint.Addr] = names
	}
	return changed
}
