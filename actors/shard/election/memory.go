package election

import (
	"slices"
	"time"

	"fencepost/actors/shard/hold"
	"fencepost/internal/role"
)

// Memory is what the election has concluded and cannot learn again from the hosts, besides the floor. It must outlive a restart of
// the shard's actor, and of the process where there is a state file. It is immutable. The zero value is what older versions kept.
type Memory struct {
	// Primary is the server that was elected last, and zero after FORGET.
	Primary Copy
	// Unsettled describes a promotion whose server has not been elected, and is zero if there is none.
	Unsettled UnsettledPromotion
	Losers    []Loser
	// Forgotten are the servers that were on the floor at the last FORGET, until the next election.
	Forgotten []Copy
	// FloorHost is the host that was last seen on this process's own floor.
	FloorHost role.Host
	// Unconfirmed is set while only one of several hosts has shown the system identifier.
	Unconfirmed bool
	// MissedForget is set from when this member learns that it was away during a FORGET until it agrees with its fleet.
	MissedForget bool
	// FleetCluster is the system identifier of the cluster to which this member gave way after it had missed a FORGET, or 0.
	FleetCluster uint64
	// Cascaded is how many standbys may follow a promoted server by themselves, because they replicated from it before.
	Cascaded int
}

// UnsettledPromotion is what Memory keeps of a contest.
type UnsettledPromotion = hold.UnsettledPromotion

// Equal reports whether both hold the same.
func (a Memory) Equal(b Memory) bool {
	sameStanding := a.Unconfirmed == b.Unconfirmed && a.MissedForget == b.MissedForget && a.FleetCluster == b.FleetCluster
	sameServers := a.FloorHost == b.FloorHost && slices.Equal(a.Losers, b.Losers) && slices.Equal(a.Forgotten, b.Forgotten)
	return a.Primary == b.Primary && a.Unsettled == b.Unsettled && a.Cascaded == b.Cascaded && sameStanding && sameServers
}

// Memory returns what a later Machine needs to be given with Remember.
func (m *Machine) Memory() Memory {
	memory := Memory{Primary: m.primary, Losers: m.losers, Forgotten: m.forgotten, FloorHost: m.floorHost,
		MissedForget: m.standing.missedForget, FleetCluster: m.standing.fleetCluster}
	memory.Unconfirmed = m.standing.unconfirmed && len(m.hosts) > 1
	memory.Unsettled, memory.Cascaded = m.contest.Unsettled(m.shard())
	return memory
}

// RecallPrimaryStart gives a new process the start time of Memory.Primary. That server is then never taken for a barred one, not
// even at a barred one's address. Call it after Remember.
func (m *Machine) RecallPrimaryStart(started time.Time) {
	m.route.last = role.Observation{SystemID: m.primary.SystemID, Started: started}
}

// Remember gives a new Machine the Memory of an earlier one, together with which its floor was kept. Call it before the first Step.
func (m *Machine) Remember(memory Memory) {
	m.losers = memory.Losers
	m.forgotten = memory.Forgotten
	m.standing.missedForget = memory.MissedForget
	m.standing.fleetCluster = memory.FleetCluster
	hasElectedNobodySince := memory.Primary == Copy{}
	if memory.MissedForget && hasElectedNobodySince {
		m.fellBehind()
	}
	if m.floor.Timeline != 0 {
		m.primary = memory.Primary
		m.floorHost = memory.FloorHost
	}
	if memory.Unconfirmed && m.cfg.SystemID == 0 {
		m.standing.learnFromOneServer(m.hosts)
	}
	// Memory does not say it for a shard with one host, and a restart must not give that member a better claim than its fleet has.
	if len(m.hosts) == 1 && m.floor.SystemID != 0 && m.cfg.SystemID == 0 {
		m.standing.unconfirmed = true
	}
	m.contest.Recall(m.shard(), memory.Unsettled, memory.Cascaded)
}
