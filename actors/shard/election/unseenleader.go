package election

import (
	"slices"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A cluster manager is overruled when the servers show that it is wrong. An old primary that stays writable shows nothing of the kind while
// this process cannot check the manager's new leader, so such a report is followed for as long as it is current. Decision 0131 has the
// reasons.

// recordLeader notes that the manager's leader is the given host, which is fit to be the primary. A manager that knows the servers by other
// names than the settings do, as beside a virtual IP address, never gets such an entry.
func (r *report) recordLeader(m *Machine, h *host) {
	if timeline := h.rec.Evidence().Timeline; timeline != 0 && r.Leader.Is(h.Host, h.Name) {
		m.record.Leaders.Put(m.now, shardstate.ManagerLeader{Manager: r.Manager, Name: r.Leader.Name, Timeline: timeline})
	}
}

// namesUnseenLeader reports whether the manager has replaced the primary on the floor by a server that this process cannot check.
func (r *report) namesUnseenLeader(m *Machine) bool {
	floor := m.effectiveFloor()
	isOutdated := r.Timeline != 0 && r.Timeline < floor
	if r.Leader.Name == "" || floor == 0 || isOutdated || r.holder(m) != nil {
		return false
	}
	named := slices.DeleteFunc(slices.Clone(m.hosts), func(h *host) bool { return !r.names(h) })
	if slices.ContainsFunc(named, m.disprovesPromotion) {
		return false
	}
	hasChangedLeader := m.record.Leaders.Find(func(l shardstate.ManagerLeader) bool {
		return l.Manager == r.Manager && l.Timeline == floor && l.Name != r.Leader.Name
	}) != nil
	// A first report shows a change only by its timeline, or by having been pushed. A name that is not listed may be the manager's name for
	// the very server that is writable. But a script often pushes only at a failover, so it is believed unless the only host may be virtual.
	isPushedNow := r.Pushes && r.floor == floor
	isListed := len(named) > 0
	hasLaterTimeline := r.Timeline > floor && isListed
	isCrediblePush := isPushedNow && (isListed || m.hosts.hasSeveralNames())
	return hasChangedLeader || hasLaterTimeline || isCrediblePush
}

// hasSeveralNames reports whether the settings list more than one host. One name may have several addresses.
func (l shardHosts) hasSeveralNames() bool {
	return slices.ContainsFunc(l, func(h *host) bool { return h.Name != l[0].Name })
}

// disprovesPromotion reports whether the host answers, and not as a server that was promoted beyond the floor. A host with the role replica
// can be such a server without raising the floor.
func (m *Machine) disprovesPromotion(h *host) bool {
	last := h.rec.Last()
	isAnswering := last.Verdict != role.Unknown && h.unreachableSince.IsZero()
	isPromoted := last.Verdict.OutOfRecovery() && !h.isForeign && last.Timeline > m.effectiveFloor()
	return isAnswering && !isPromoted
}

// UnseenLeader returns the cluster manager's leader if a writable server gets no writes because that leader cannot be checked. Otherwise it
// returns "".
func (m *Machine) UnseenLeader() string {
	if r := m.sources.ruling; r != nil && r.namesUnseenLeader(m) && m.sources.blocks(m) {
		return r.Leader.Name
	}
	return ""
}
