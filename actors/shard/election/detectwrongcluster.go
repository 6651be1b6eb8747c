package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// A member can end up serving the wrong cluster in two ways. A server of another cluster may have been the only one to answer at the
// member's first start. Or the member was away during a cutover, and came back with its old hosts. In neither case does the member change
// its system identifier by itself: that takes FORGET or the setting system_identifier. But it stops writing when its own hosts or its fleet
// show that another cluster is more likely the right one.

// identityConfidence tracks how certain this member is that the shard's system identifier is the right one.
type identityConfidence struct {
	// unconfirmed is set while only one server has shown the identifier.
	unconfirmed bool
	// initialHostNames are the names that were in the settings when the first server showed the identifier. Hosts that an operator adds
	// later, for a cutover, say nothing about whether that identifier was right.
	initialHostNames []string
	// missedForget is set from when this member learns that it was away during a FORGET until it agrees with its fleet.
	missedForget bool
	// listenUntil is when this member, having missed a FORGET, stops waiting for a report of which cluster the other members serve.
	listenUntil time.Time
	// fleetSystemID identifies the cluster to which this member gave way after it had missed a FORGET, or is 0. It is kept when the fleet
	// stops reporting or loses its primary, because neither undoes a cutover.
	fleetSystemID uint64
	// fleetSystemIDHeardAt is when the fleet was last known to serve the cluster fleetSystemID.
	fleetSystemIDHeardAt time.Time
	// yieldedTo identifies the cluster to which this member gave way without having missed a FORGET, or is 0. It outlasts a loss of contact
	// and a restart, because the members that serve that cluster may still be writing to it.
	yieldedTo uint64
	// standstillEndedAt is the end of this process's last standstill during which other members may have kept running.
	standstillEndedAt time.Time
}

// backlogReadAt returns when this member will have had time to read what the other members sent while its process stood still. It elects no
// server before then. Otherwise its old primary might answer before the member has read a FORGET that moved the fleet to another cluster.
func (m *Machine) backlogReadAt() time.Time { return m.standing.standstillEndedAt.Add(m.cfg.FirstWait) }

func (m *Machine) isReadingFleetBacklog() bool { return m.now.Before(m.backlogReadAt()) }

// markMissedForget notes that this member was away during a FORGET. The FORGET can arrive before any report about the primary that the
// other members have elected since. Each member repeats that report within SeatTTL, so this member waits for that long.
func (m *Machine) markMissedForget() {
	m.standing.missedForget = true
	m.standing.listenUntil = m.now.Add(m.cfg.SeatTTL())
}

// isAwaitingFleetReport reports whether this member has missed a FORGET, and still waits to hear which cluster the fleet serves. It must
// not elect a server meanwhile, because its hosts may belong to a cluster that the fleet has left.
func (s *identityConfidence) isAwaitingFleetReport(now time.Time) bool {
	return s.missedForget && s.fleetSystemID == 0 && now.Before(s.listenUntil)
}

// clearMissedForget notes that this member no longer lags behind a FORGET of its fleet, so its hosts can be trusted again.
func (s *identityConfidence) clearMissedForget() {
	s.missedForget = false
	s.fleetSystemID = 0
}

// forgetArrivesWithin is how long FORGET takes to reach a member that is in contact with its fleet. It allows for a lost packet.
const forgetArrivesWithin = 2 * time.Second

func (s *identityConfidence) markUnconfirmed(list shardHosts) {
	s.unconfirmed = true
	s.initialHostNames = nil
	for _, h := range list {
		s.initialHostNames = append(s.initialHostNames, h.names...)
	}
}

// IdentityConfidence returns how certain this member is that it serves the right cluster.
func (m *Machine) IdentityConfidence() role.ClusterChoiceConfidence {
	switch {
	case m.standing.missedForget:
		return role.MissedForget
	case m.standing.unconfirmed:
		return role.SystemIDUnconfirmed
	}
	return role.SystemIDConfirmed
}

// confirmSystemID marks the system identifier as confirmed if the settings or a second server confirm it.
func (m *Machine) confirmSystemID() {
	if m.standing.unconfirmed && (m.cfg.SystemID != 0 || countServers(m.hosts.roleChecked(), m.record.SystemID) > 1) {
		m.standing.unconfirmed = false
	}
}

// trackMissedForget records whether this member was in contact with its fleet when a FORGET was given. An old FORGET that the member has
// already carried out changes nothing. Neither does a FORGET that arrives while the fleet serves another cluster, because this member's
// hosts still belong to the old cluster, however often the FORGET is repeated.
func (m *Machine) trackMissedForget(e Forget) {
	stillBehind := m.standing.fleetSystemID != 0 && m.now.Sub(m.standing.fleetSystemIDHeardAt) <= forgetArrivesWithin
	switch {
	case stillBehind:
	case m.isFreshForget(e):
		m.standing.clearMissedForget()
		m.standing.yieldedTo = 0
	case e.Generation > m.record.Generation:
		m.markMissedForget()
	}
}

// recordFleetSystemID remembers which cluster the fleet serves, if this member has missed a FORGET and has stopped its writes in favour of
// that cluster.
func (m *Machine) recordFleetSystemID() {
	if seat, ok := m.FleetServesAnotherCluster(); ok && m.standing.missedForget {
		m.standing.fleetSystemID = seat.Cluster
		m.standing.fleetSystemIDHeardAt = m.now
	}
}

// rememberYield keeps this member from writing again merely because it no longer hears the member to which it has yielded.
func (m *Machine) rememberYield() {
	seat, ok := m.FleetServesAnotherCluster()
	// A report from before this election began may be that of this member's own last process, which had other hosts.
	isCurrent := seat.At.After(m.started) && seat.At.After(m.record.ForgetAt)
	if ok && isCurrent && !m.standing.missedForget {
		m.standing.yieldedTo = seat.Cluster
	}
	if m.standing.yieldedTo == m.record.SystemID {
		m.standing.yieldedTo = 0
	}
}

// HasYielded reports whether this member remembers that it has stopped its writes in favour of another member's cluster. That lasts until
// YieldOver or a FORGET, or until that cluster is the shard's.
func (m *Machine) HasYielded() bool { return m.standing.yieldedTo != 0 }

// handleYieldOver ignores the news while this member reads old messages, as handleFleetAgrees does.
func (m *Machine) handleYieldOver() {
	if !m.isReadingFleetBacklog() {
		m.standing.yieldedTo = 0
	}
}

// MissedClusterCutover reports whether this member's servers belong to another cluster than the one that its fleet chose while the member was
// away.
func (m *Machine) MissedClusterCutover() bool {
	return m.standing.fleetSystemID != 0 && m.standing.fleetSystemID != m.record.SystemID
}

// isFreshForget reports whether a FORGET was given just now. Its arrival does not show that, because the fleet repeats its last FORGET to
// every member that joins or returns.
func (m *Machine) isFreshForget(e Forget) bool {
	// A FORGET gets its time when it is read, so one that has waited in the socket of a frozen process looks new.
	mayHaveWaited := e.Relayed && e.At.Before(m.standing.standstillEndedAt.Add(forgetArrivesWithin))
	return !mayHaveWaited && !e.At.Before(m.started) && m.now.Sub(e.At) <= forgetArrivesWithin
}

// handleFleetAgrees handles the news that another member serves the same cluster as this member. It ignores the news while this member
// reads the messages that queued up while its process stood still. Such news may predate the fleet's move to another cluster, however new
// it looks. The news is repeated for as long as it is true.
func (m *Machine) handleFleetAgrees() {
	if !m.isReadingFleetBacklog() {
		m.standing.clearMissedForget()
	}
}

// outnumberingSystemID detects that the shard may have adopted the wrong cluster. If only one server has shown the shard's system
// identifier, and several have shown another, it returns that other identifier. Otherwise it returns 0. Only the hosts in initialHostNames
// count.
func (m *Machine) outnumberingSystemID() uint64 {
	if !m.standing.unconfirmed {
		return 0
	}
	witnesses := slices.DeleteFunc(m.hosts.roleChecked(), func(h *host) bool { return !slices.ContainsFunc(m.standing.initialHostNames, h.hasName) })
	for _, h := range witnesses {
		if id := h.lastIdentified.SystemID; id != 0 && id != m.record.SystemID && countServers(witnesses, id) > 1 {
			return id
		}
	}
	return 0
}

// whyOutnumbered returns the reason to elect no server of the shard's cluster if outnumberingSystemID finds another cluster, and ""
// otherwise.
func (m *Machine) whyOutnumbered() string {
	other := m.outnumberingSystemID()
	if other == 0 {
		return ""
	}
	return fmt.Sprintf("it was the only host to answer at first, and more hosts belong to another cluster, with system identifier %d", other)
}

// stoppedForAnotherCluster reports whether this member has stopped writes to its own cluster, because another cluster may be the right one.
func (m *Machine) stoppedForAnotherCluster() bool {
	_, fleetDoes := m.FleetServesAnotherCluster()
	return fleetDoes || m.HasYielded() || m.MissedClusterCutover() || m.outnumberingSystemID() != 0
}

// FleetServesAnotherCluster reports whether this member has stopped its writes in favour of a different cluster that another member serves.
// If it has, seat describes that member's primary.
func (m *Machine) FleetServesAnotherCluster() (seat Seat, ok bool) {
	seat = m.seats.fleet
	return seat, seat.Cluster != 0 && m.seats.rules(m.now, m.cfg.SeatTTL())
}

// countServers counts the hosts whose last answer had the system identifier cluster. Two addresses of one server count once.
func countServers(hosts []*host, cluster uint64) (n int) {
	for i, h := range hosts {
		counted := slices.ContainsFunc(hosts[:i], func(other *host) bool { return other.lastIdentified.SameServer(h.lastIdentified) })
		if h.lastIdentified.SystemID == cluster && !counted {
			n++
		}
	}
	return n
}
