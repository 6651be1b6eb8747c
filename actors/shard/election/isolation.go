package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// This file answers what a member that has lost its fleet must know to go on writing. cluster/evidence/isolation.go has the rules.

// IsConfirmedByManager reports whether a cluster manager names the elected host, and is still in reach. A report that is merely younger than
// source_ttl may be from before a partition. A source that trails never counts: repmgr's table on an old primary names that server for good.
func (m *Machine) IsConfirmedByManager(now time.Time) bool {
	if m.elected == nil || !m.sources.names(m.elected) {
		return false
	}
	return slices.ContainsFunc(m.sources.reports, func(r *report) bool {
		answersPolls := !r.Pushes && r.failure == "" && r.live(now, m.sources.cfg.TTL)
		isInReach := answersPolls || r.live(now, m.cfg.TTL)
		return isInReach && r.Stance == Names && r.names(m.elected) && !r.Trails
	})
}

// IsUnusedAddress reports whether a host is only the address, in the other version of IP, of a server that does not listen there.
func (m *Machine) IsUnusedAddress(name role.Host) bool {
	h := m.findHost(name)
	return h != nil && m.hosts.isUnusedAddress(h)
}
