package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// At the moment of a promotion, nothing on the servers tells a mistake from a failover whose old primary still lives. Following
// the promoted server loses writes in the first case, and staying with the old primary loses them in the second. Holding the
// writes loses none. This file decides when they are held, and when that ends.

// OnPromotion is what is done when a server is promoted while the old primary still takes writes.
type OnPromotion uint8

// The policies.
const (
	Follow OnPromotion = iota // the promoted server is elected, unless it lacks old commits
	Hold                      // nobody is elected
)

func (p OnPromotion) String() string {
	if p == Hold {
		return "hold"
	}
	return "follow"
}

// probeTimeout is how long the old primary has to answer after a promotion was seen. A monitor calls a probe late after the same time.
const probeTimeout = time.Second

// contest is what is known about a promotion whose server has not been elected yet.
type contest struct {
	// served is the timeline of the last primary. A higher floor means that a promotion is not settled.
	served uint32
	// settled is the timeline whose server this process has seen chosen. Before that, served may be a mere guess from the floor.
	settled uint32
	// timeline is the floor that since belongs to, and 0 while every promotion is settled.
	timeline uint32
	// since is when this process learnt of the promotion.
	since time.Time
	// oldPrimary has answered as writable to a probe sent after since. It is "" until a host has.
	oldPrimary role.Host
	// stale are the promotions of servers that lack commits from well before (stale.go).
	stale []stalePromotion
	// peers are the last reports of other members that hold the writes, one for each member and host.
	peers []PeerObjects
	// isRemembered is set if the process before this one has seen the promotion.
	isRemembered bool
	// cascaded is Memory.Cascaded of the process before this one.
	cascaded int
	// overtakers had more WAL than the promoted server after its promotion, so they did not replicate from it.
	overtakers []role.Host
}

// watchPromotion opens a contest when the floor has risen, and notes an old primary that answers after that.
func (m *Machine) watchPromotion() {
	c := &m.contest
	if m.fleetHasPrimaryOnFloor() {
		c.served = m.bar()
		c.settled = m.bar()
	}
	if m.bar() <= c.served {
		c.timeline = 0 // the rest may be about a promotion that the floor has yet to show
		return
	}
	if c.timeline != m.bar() {
		c.timeline = m.bar()
		c.since = m.now
		c.overtakers = nil
		if m.contestedBy() == nil {
			c.oldPrimary = ""
		}
	}
	for _, h := range m.hosts {
		answeredSince := m.wasPrimary(h) && h.rec.Evidence().Asked.After(c.since) && !m.hasStopped(h)
		if answeredSince && m.contestedBy() == nil {
			c.oldPrimary = h.Host
		}
	}
	m.judgeUnseenPromotion()
	if stale := c.staleOn(c.timeline); stale != nil && !stale.contested {
		stale.contested = m.contestedBy() != nil || slices.ContainsFunc(c.peers, m.isCurrent)
	}
}

// wasContested reports whether any member has seen the old primary take writes since a promotion that is not settled yet.
func (c *contest) wasContested() bool {
	stale := c.staleOn(c.timeline)
	byPeer := slices.ContainsFunc(c.peers, func(report PeerObjects) bool { return report.Timeline == c.timeline })
	return c.timeline != 0 && (c.oldPrimary != "" || byPeer || stale != nil && stale.contested)
}

// settlePromotion ends the contest in favour of a timeline, because its server was elected or an operator accepted it.
func (m *Machine) settlePromotion(timeline uint32) {
	m.contest = contest{served: timeline, settled: timeline}
}

// fleetHasPrimaryOnFloor reports whether another member sends writes to a server on the floor. Holding them here would save nothing.
func (m *Machine) fleetHasPrimaryOnFloor() bool {
	seat := m.seats.fleet
	return m.seats.rules(m.now, m.cfg.SeatTTL()) && seat.Cluster == 0 && seat.Timeline == m.bar()
}

// wasPrimary reports whether the host's last writable answer makes it the primary that the promotion replaces. A server that an
// earlier failover has left behind is not that, and neither is a copy that has lost a conflict.
func (m *Machine) wasPrimary(h *host) bool {
	last := h.rec.Evidence()
	if !h.votes() || last.Timeline == 0 || last.SystemID != m.floor.SystemID {
		return false
	}
	return last.Timeline >= m.contest.served && last.Timeline < m.bar() && m.losers.find(last) == nil
}

// hasStopped reports whether the host has shown that it takes no writes: it is a standby or read-only, or it refuses connections.
func (m *Machine) hasStopped(h *host) bool {
	return h.rec.Strength(m.now, m.cfg.TTL) == role.Demoted || h.refusedAt.After(h.rec.Evidence().Asked)
}

// isResponsive reports whether the host's next writable answer can be expected.
func (m *Machine) isResponsive(h *host) bool {
	return !m.hasStopped(h) && !h.unansweredAt.After(h.rec.Evidence().Answered)
}

// contestedBy returns the old primary if it has answered since the promotion and still counts as taking writes, and nil otherwise.
// One late answer does not end that, because following a copy by mistake cannot be undone.
func (m *Machine) contestedBy() *host {
	old := m.find(m.contest.oldPrimary)
	if old == nil || m.hasStopped(old) || !m.now.Before(m.silentAt(old)) {
		return nil
	}
	notAskedYet := old.rec.Evidence().Asked.IsZero() // after a restart or a standstill of this process
	if !notAskedYet && !m.wasPrimary(old) {
		return nil
	}
	return old
}

// silentAt is when a host that says nothing more counts as gone. The time in which this process did not ask does not count.
func (m *Machine) silentAt(h *host) time.Time {
	heard := h.rec.Heard()
	if heard.Before(m.askingSince) {
		heard = m.askingSince
	}
	return heard.Add(m.cfg.UnhealthyAfter)
}

// awaitedOldPrimary returns an old primary that has not answered since the promotion and still has time to, and nil if there is none.
// A server that was already down or late when the promotion was seen gets no time, so an ordinary failover does not wait.
func (m *Machine) awaitedOldPrimary() *host {
	if !m.now.Before(m.contest.since.Add(probeTimeout)) {
		return nil
	}
	for _, h := range m.hosts {
		if m.wasPrimary(h) && m.isResponsive(h) {
			return h
		}
	}
	return nil
}

// awaitedPeer names a member that has reached the old primary since this one lost it, and still has time to contest the promotion.
// It is "" if there is none. A member that is cut off from the old primary would otherwise elect the promoted server for the whole fleet.
func (m *Machine) awaitedPeer() string {
	c, seat := &m.contest, m.seats.last
	old := cmp.Or(m.find(seat.Host), m.find(m.primary.Host))
	if old == nil || old.awaySince.IsZero() || !m.now.Before(c.since.Add(probeTimeout)) {
		return ""
	}
	isOldPrimary := seat.Cluster == 0 && seat.Timeline >= c.served && seat.Timeline < c.timeline
	if isOldPrimary && seat.At.After(old.awaySince) && c.since.Sub(seat.At) < minSeatTTL {
		return seat.Member
	}
	return ""
}

// mayBeMistake reports whether the host's promotion is one to hold, and neither a cluster manager nor a name speaks for it.
func (m *Machine) mayBeMistake(h *host) bool {
	unsettled := m.contest.timeline != 0 && h.rec.Evidence().Timeline == m.contest.timeline
	if !unsettled {
		return false
	}
	mayBeStale := m.isStale(h) || m.awaitedPeer() != ""
	if m.cfg.OnPromotion == Follow && !mayBeStale {
		return false
	}
	return !m.sources.names(h) && !m.nameMovedTo(h)
}

// notePeerHold keeps another member's report about a promoted server, in place of its last one.
func (m *Machine) notePeerHold(e PeerObjects) {
	c := &m.contest
	c.peers = slices.DeleteFunc(c.peers, func(report PeerObjects) bool { return report.Member == e.Member && report.Host == e.Host })
	if e.Objection == role.NoObjection || m.losers.withdrewCopy(e.Copy) {
		return
	}
	c.peers = append(c.peers, e)
	if e.Objection == role.ContestedAndStale {
		m.markStale(e.Copy, e.At, true)
	}
}

// isCurrent reports whether another member's report is a recent one about the promotion to the floor.
func (m *Machine) isCurrent(report PeerObjects) bool {
	return report.Timeline == m.bar() && m.now.Before(report.At.Add(minSeatTTL))
}

// peerThatHolds names another member that keeps the writes from the host, and is "" if none does.
func (m *Machine) peerThatHolds(h *host) string {
	for _, report := range m.contest.peers {
		if m.isCurrent(report) && (report.Objection == role.Contested || m.isStale(h)) {
			return report.Member
		}
	}
	return ""
}

// whyHeld says why a promoted server is not elected yet, and is "" if it may be.
func (m *Machine) whyHeld(h *host) string {
	if !m.mayBeMistake(h) {
		return ""
	}
	peer := m.peerThatHolds(h)
	// A member that has seen the server as a standby knows better which of the standbys merely cascade from it.
	peerMayKnowCascade := peer != "" && h.standbyAt.IsZero()
	if m.standbysWentOverTo(h) && !peerMayKnowCascade {
		return ""
	}
	promoted := "it was promoted"
	if m.isStale(h) {
		promoted = "it lacks commits from well before its promotion"
	}
	if old := m.contestedBy(); old != nil {
		return fmt.Sprintf("%s, and the old primary %s is still writable by direct connections", promoted, old.Host)
	}
	if m.isStaleAndContested(h) {
		return promoted + ", and the old primary may only be restarting"
	}
	if peer != "" {
		return fmt.Sprintf("%s, and member %s sees that the old primary is still writable by direct connections", promoted, peer)
	}
	if old := m.awaitedOldPrimary(); old != nil {
		return fmt.Sprintf("%s, and the old primary %s is being checked", promoted, old.Host)
	}
	if member := m.awaitedPeer(); member != "" {
		return fmt.Sprintf("%s, and member %s is checking the old primary", promoted, member)
	}
	return ""
}

// unsettledPromotion is what another process needs to know of the contest, and how many standbys may follow a promoted server by themselves.
func (m *Machine) unsettledPromotion() (p UnsettledPromotion, cascaded int) {
	if c := m.contest; c.timeline > 1 { // nobody is promoted to the first timeline
		stale := c.staleOn(c.timeline)
		p = UnsettledPromotion{Timeline: c.timeline, Served: c.served, OldPrimary: c.oldPrimary, Stale: stale != nil, Contested: stale != nil && stale.contested}
	}
	return p, m.largestCascade()
}

// recallPromotion takes what unsettledPromotion gave, at any time after the floor and the last primary that belong to it. It only adds
// knowledge, and ignores a promotion that is settled.
func (m *Machine) recallPromotion(p UnsettledPromotion, cascaded int) {
	c := &m.contest
	isOpen := m.floor.SystemID != 0 && p.Timeline > max(c.settled, m.primary.Timeline)
	if isOpen {
		if c.served >= p.Timeline {
			c.served = c.settled
		}
		c.served = max(c.served, p.Served)
		c.oldPrimary = cmp.Or(c.oldPrimary, p.OldPrimary)
		c.isRemembered = c.isRemembered || c.timeline != p.Timeline
		if p.Stale {
			m.markStale(Copy{Timeline: p.Timeline}, m.now, p.Contested || p.OldPrimary != "") // older versions kept only the latter
		}
	}
	if !isOpen && c.settled != 0 {
		return
	}
	c.cascaded = max(c.cascaded, cascaded)
	for _, h := range m.hosts { // Nothing says whose cascade it is. The answers of the standbys will.
		if h.standbyAt.IsZero() {
			h.cascade.seen = c.cascaded
		}
	}
}
