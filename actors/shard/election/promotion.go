package election

import (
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

// answersThatShowStreaming is more than one, because a WAL receiver that its server turns away lives for a few milliseconds.
const answersThatShowStreaming = 2

// contest is what is known about a promotion whose server has not been elected yet.
type contest struct {
	// served is the timeline of the last primary. A higher floor means that a promotion is not settled.
	served uint32
	// timeline is the floor that since belongs to, and 0 while every promotion is settled.
	timeline uint32
	// since is when this process learnt of the promotion.
	since time.Time
	// oldPrimary has answered as writable to a probe sent after since. It is "" until a host has.
	oldPrimary role.Host
	// staleTimelines are those whose promoted servers lack commits from well before their promotion.
	staleTimelines []uint32
	// peer is the last report of another member that sees the old primary take writes.
	peer PeerObjects
}

// watchPromotion opens a contest when the floor has risen, and notes an old primary that answers after that.
func (m *Machine) watchPromotion() {
	c := &m.contest
	if m.fleetHasPrimaryOnFloor() {
		c.served = m.bar()
	}
	if m.bar() <= c.served {
		c.timeline = 0 // the rest may be about a promotion that the floor has yet to show
		return
	}
	if c.timeline != m.bar() {
		c.timeline = m.bar()
		c.since = m.now
	}
	if m.contestedBy() != nil {
		return
	}
	for _, h := range m.hosts {
		if m.wasPrimary(h) && h.rec.Evidence().Asked.After(c.since) && !m.hasStopped(h) {
			c.oldPrimary = h.Host
		}
	}
}

// settlePromotion ends the contest in favour of a timeline, because its server was elected or an operator accepted it.
func (m *Machine) settlePromotion(timeline uint32) {
	m.contest = contest{served: timeline}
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
		unanswered := h.unansweredAt.After(h.rec.Evidence().Answered)
		if m.wasPrimary(h) && !m.hasStopped(h) && !unanswered {
			return h
		}
	}
	return nil
}

// promotionIsStale reports whether the server that was promoted to the floor lacks commits from well before its promotion.
func (m *Machine) promotionIsStale() bool {
	return slices.Contains(m.contest.staleTimelines, m.bar())
}

// markStale notes that the server which was promoted to a timeline lacks commits from well before its promotion.
func (c *contest) markStale(timeline uint32) {
	if !slices.Contains(c.staleTimelines, timeline) {
		c.staleTimelines = append(c.staleTimelines, timeline)
	}
}

// needsOldPrimaryGone reports whether the host may be elected only once the old primary has stopped taking writes.
func (m *Machine) needsOldPrimaryGone(h *host) bool {
	unsettled := m.contest.timeline != 0 && h.rec.Evidence().Timeline == m.contest.timeline
	if !unsettled || m.cfg.OnPromotion == Follow && !m.promotionIsStale() {
		return false
	}
	return !m.sources.names(h) && !m.nameMovedTo(h) && !m.standbysWentOverTo(h)
}

// peerContests reports whether another member has lately seen the old primary take writes.
func (m *Machine) peerContests() bool {
	report := m.contest.peer
	return report.Timeline == m.bar() && m.now.Before(report.At.Add(minSeatTTL))
}

// whyHeld says why a promoted server is not elected yet, and is "" if it may be.
func (m *Machine) whyHeld(h *host) string {
	if !m.needsOldPrimaryGone(h) {
		return ""
	}
	promoted := "it was promoted"
	if m.promotionIsStale() {
		promoted = "it lacks commits from well before its promotion"
	}
	if old := m.contestedBy(); old != nil {
		return fmt.Sprintf("%s, and the old primary %s is still writable by direct connections", promoted, old.Host)
	}
	if m.peerContests() {
		return fmt.Sprintf("%s, and member %s sees that the old primary is still writable by direct connections", promoted, m.contest.peer.Member)
	}
	if old := m.awaitedOldPrimary(); old != nil {
		return fmt.Sprintf("%s, and the old primary %s is being checked", promoted, old.Host)
	}
	return ""
}

// standbysWentOverTo reports whether most of the old primary's own standbys have moved to the promoted server. Somebody has then
// reconfigured them, which nobody does by accident. Standbys that replicate from another standby follow it by themselves, so
// they are not counted. The rule needs to have seen the promoted server as a standby, or its cascade would be unknown.
//
// A standby can also pick up the new timeline from a WAL archive. It then cannot stream from the old primary any more, so only
// one that streams has moved.
func (m *Machine) standbysWentOverTo(promoted *host) bool {
	if promoted.standbyAt.IsZero() {
		return false
	}
	own := -promoted.cascaded
	moved := -promoted.cascaded
	for _, s := range m.hosts.standbys(m.floor.SystemID) {
		own += 1 - s.cascaded
		switched := s.named.Timeline == m.contest.timeline && !s.switchedAt.Before(m.contest.since)
		if switched && s.streamingAnswers >= answersThatShowStreaming {
			moved += 1 - s.cascaded
		}
	}
	return moved > 0 && 2*moved > own
}

// standbys are the servers of a cluster that were in recovery at their last answer. A server with several addresses is listed once.
func (l hosts) standbys(cluster uint64) (standbys []*host) {
	for _, h := range l.members() {
		listed := slices.ContainsFunc(standbys, func(s *host) bool { return s.named.SameServer(h.named) })
		if h.named.Verdict == role.InRecovery && h.named.SystemID == cluster && !listed {
			standbys = append(standbys, h)
		}
	}
	return standbys
}

// noteStandby keeps what a host has shown while it was in recovery. It is called before the answer becomes the host's last one.
func (h *host) noteStandby(now time.Time, o role.Observation) {
	before := h.named
	if before.Verdict.OutOfRecovery() {
		h.cascaded = 0
	}
	if before.Verdict == role.InRecovery && o.Timeline > before.Timeline {
		h.switchedAt = now
		h.streamingAnswers = 0
	}
	if o.HasWALReceiver() {
		h.streamingAnswers++
	} else {
		h.streamingAnswers = 0
	}
	h.standbyAt = o.Asked
	h.cascaded = max(h.cascaded, o.Senders)
}
