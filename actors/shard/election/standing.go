package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// A member can serve the wrong cluster in two ways: a server of another cluster was the only one to answer at its first start, or it
// was away during a cutover and came back with its old hosts. Neither changes the identifier, which only FORGET does. But the member
// stops writing when its own hosts or its fleet show that another cluster has the better claim.

// standing is how well founded the shard's system identifier is.
type standing struct {
	// unconfirmed is set while only one server has shown the identifier.
	unconfirmed bool
	// witnesses are the names in the settings at the time when that server answered. Hosts that an operator adds later, for a
	// cutover, say nothing about whether that choice was right.
	witnesses []string
	// missedForget is set from when this member learns that it was away during a FORGET until it agrees with its fleet.
	missedForget bool
	// listenUntil is when this member, having missed a FORGET, stops waiting to hear which cluster the others serve.
	listenUntil time.Time
	// fleetCluster is the cluster to which this member gave way after it had missed a FORGET, or 0. It is kept when the fleet falls
	// silent or loses its primary, because neither undoes a cutover.
	fleetCluster uint64
	// fleetClusterHeard is when the fleet was last known to serve that cluster.
	fleetClusterHeard time.Time
	// wokeAt is when the last standstill ended during which other members may have gone on.
	wokeAt time.Time
}

// backlogReadAt is when this member has had time to read what the others sent during its standstill. It elects nobody before that,
// because its old primary may answer sooner than it gets to the FORGET of a cutover.
func (m *Machine) backlogReadAt() time.Time { return m.standing.wokeAt.Add(m.cfg.FirstWait) }

func (m *Machine) readsBacklog() bool { return m.now.Before(m.backlogReadAt()) }

// fellBehind notes that this member was away during a FORGET. The order can arrive ahead of any report about the primary that the
// others have elected since. Each member repeats that report within SeatTTL, so that is how long this one listens.
func (m *Machine) fellBehind() {
	m.standing.missedForget = true
	m.standing.listenUntil = m.now.Add(m.cfg.SeatTTL())
}

// listensToFleet reports whether this member elects nobody yet, because its hosts may be those from before a cutover.
func (s *standing) listensToFleet(now time.Time) bool {
	return s.missedForget && s.fleetCluster == 0 && now.Before(s.listenUntil)
}

// caughtUp notes that this member's hosts can be trusted again.
func (s *standing) caughtUp() {
	s.missedForget = false
	s.fleetCluster = 0
}

// forgetArrivesWithin is how long FORGET takes to reach a member that hears its fleet, with room for a lost packet.
const forgetArrivesWithin = 2 * time.Second

func (s *standing) learnFromOneServer(list hosts) {
	s.unconfirmed = true
	s.witnesses = nil
	for _, h := range list {
		s.witnesses = append(s.witnesses, h.names...)
	}
}

// Standing is how well founded this member's choice of the cluster is.
func (m *Machine) Standing() role.Standing {
	switch {
	case m.standing.missedForget:
		return role.MissedForget
	case m.standing.unconfirmed:
		return role.Unconfirmed
	}
	return role.Confirmed
}

// confirmIdentifier notes that the settings or a second server have confirmed the identifier.
func (m *Machine) confirmIdentifier() {
	if m.standing.unconfirmed && (m.cfg.SystemID != 0 || countServers(m.hosts.members(), m.record.SystemID) > 1) {
		m.standing.unconfirmed = false
	}
}

// noteForget keeps whether this member was there when a FORGET was given. An order that it has obeyed before changes nothing.
// Neither does one that comes while the fleet serves another cluster: repeating the FORGET of a cutover does not correct the hosts.
func (m *Machine) noteForget(e Forget) {
	stillBehind := m.standing.fleetCluster != 0 && m.now.Sub(m.standing.fleetClusterHeard) <= forgetArrivesWithin
	switch {
	case stillBehind:
	case m.arrivedInTime(e):
		m.standing.caughtUp()
	case e.Generation > m.record.Generation:
		m.fellBehind()
	}
}

// noteFleetCluster remembers which cluster the fleet serves, if this member has missed a FORGET and has given way.
func (m *Machine) noteFleetCluster() {
	if seat, ok := m.FleetServesAnotherCluster(); ok && m.standing.missedForget {
		m.standing.fleetCluster = seat.Cluster
		m.standing.fleetClusterHeard = m.now
	}
}

// MissedCutover reports whether this member's servers are not of the cluster that its fleet chose while the member was away.
func (m *Machine) MissedCutover() bool {
	return m.standing.fleetCluster != 0 && m.standing.fleetCluster != m.record.SystemID
}

// arrivedInTime reports whether a FORGET was given just now. The fleet repeats its last one to every member that joins or returns.
func (m *Machine) arrivedInTime(e Forget) bool {
	// An order is dated when it is read, so one that has waited in the socket of a frozen process looks new.
	mayHaveWaited := e.Relayed && e.At.Before(m.standing.wokeAt.Add(forgetArrivesWithin))
	return !mayHaveWaited && !e.At.Before(m.started) && m.now.Sub(e.At) <= forgetArrivesWithin
}

// fleetAgrees takes the news that another member serves this member's cluster. A report from the backlog of a standstill may be older
// than the cutover, however new it looks. The news comes again for as long as it is true.
func (m *Machine) fleetAgrees() {
	if !m.readsBacklog() {
		m.standing.caughtUp()
	}
}

// outnumberedBy returns the cluster that several hosts belong to, if the shard's own rests on one server. Otherwise it returns 0.
func (m *Machine) outnumberedBy() uint64 {
	if !m.standing.unconfirmed {
		return 0
	}
	witnesses := slices.DeleteFunc(m.hosts.members(), func(h *host) bool { return !slices.ContainsFunc(m.standing.witnesses, h.called) })
	for _, h := range witnesses {
		if id := h.named.SystemID; id != 0 && id != m.record.SystemID && countServers(witnesses, id) > 1 {
			return id
		}
	}
	return 0
}

// whyOutnumbered is the objection to every server of the shard's cluster while another one has more hosts, and "" otherwise.
func (m *Machine) whyOutnumbered() string {
	other := m.outnumberedBy()
	if other == 0 {
		return ""
	}
	return fmt.Sprintf("it was the only host to answer at first, and more hosts belong to another cluster, with system identifier %d", other)
}

// stoppedForAnotherCluster reports whether this member keeps writes from its own cluster because of another one.
func (m *Machine) stoppedForAnotherCluster() bool {
	_, fleetDoes := m.FleetServesAnotherCluster()
	return fleetDoes || m.MissedCutover() || m.outnumberedBy() != 0
}

// FleetServesAnotherCluster returns the primary of the member to whose cluster this member has given way, if it has.
func (m *Machine) FleetServesAnotherCluster() (seat Seat, ok bool) {
	seat = m.seats.fleet
	return seat, seat.Cluster != 0 && m.seats.rules(m.now, m.cfg.SeatTTL())
}

// countServers counts the hosts whose last answer named a cluster. Two addresses of one server count once.
func countServers(hosts []*host, cluster uint64) (n int) {
	for i, h := range hosts {
		counted := slices.ContainsFunc(hosts[:i], func(other *host) bool { return other.named.SameServer(h.named) })
		if h.named.SystemID == cluster && !counted {
			n++
		}
	}
	return n
}
