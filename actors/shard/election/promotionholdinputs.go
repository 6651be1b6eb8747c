package election

import (
	"fencepost/actors/shard/promotionhold"
	"fencepost/internal/role"
)

// Package promotionhold decides whether writes to a promoted server must wait. This file passes the election's state to that package.

// PromotionPolicy is the setting on_promotion. It says what happens when a server is promoted while the old primary still accepts writes.
type PromotionPolicy uint8

// The policies.
const (
	FollowPromotion PromotionPolicy = iota // the promoted server is elected, unless it lacks old commits
	HoldOnPromotion                        // nobody is elected
)

func (p PromotionPolicy) String() string {
	if p == HoldOnPromotion {
		return "hold"
	}
	return "follow"
}

// holdSnapshot describes the election's current state for package promotionhold. It is called several times in each step, so it reuses one value,
// and each call overwrites the previous result.
func (m *Machine) holdSnapshot() *promotionhold.ShardSnapshot {
	sh := &m.described
	*sh = promotionhold.ShardSnapshot{
		Now:              m.now,
		PolicyIsHold:     m.cfg.OnPromotion == HoldOnPromotion,
		AwaitsHosts:      m.Waiting(),
		WritesAreHeld:    m.held.Candidate != "",
		SystemID:         m.record.SystemID,
		FloorTimeline:    m.effectiveFloor(),
		PromotedHost:     m.floorHost,
		OwnFloorTimeline: m.record.Floor.Timeline,
		FloorSeenAt:      m.seen,
		OwnPrimary:       promotionhold.ElectedPrimary{Host: m.lastElectedID().Host, Timeline: m.lastElectedID().Timeline},
		Servers:          sh.Servers[:0],
	}
	if seat := m.seats.last; seat.Cluster == 0 {
		sh.PeerPrimary = promotionhold.ElectedPrimary{Host: seat.Host, Timeline: seat.Timeline, Member: seat.Member, SeenAt: seat.At}
	}
	for _, h := range m.hosts {
		if h.Role != RoleAny {
			sh.Servers = append(sh.Servers, m.holdServer(h))
		}
	}
	return sh
}

// holdServer describes a host for package promotionhold. Each call overwrites the previous result for that host.
func (m *Machine) holdServer(h *host) *promotionhold.Server {
	writable := h.rec.Evidence()
	hasStopped := h.rec.Strength(m.now, m.cfg.TTL) == role.Demoted || h.refusedAt.After(writable.Asked)
	if m.isReplacedWhileServedReadOnly(h) {
		writable = h.lastIdentified
		hasStopped = h.refusedAt.After(writable.Asked)
	}
	heard := h.rec.Heard()
	if heard.Before(m.askingSince) {
		heard = m.askingSince // a host is not silent while this process does not probe it
	}
	h.holdServer = promotionhold.Server{
		Host:                  h.Host,
		LastObservation:       h.lastIdentified,
		LastWritable:          writable,
		HighestTimeline:       m.highestTimelineOf(h),
		RoleAllowsPrimary:     h.canRaiseFloor(),
		IsBanned:              m.findBan(serverIDOf(writable)) != nil,
		IsNamedByManagerOrDNS: m.sources.names(h) || m.primaryNameMovedTo(h) || m.primaryAddressMovedTo(h),
		HasStoppedWriting:     hasStopped,
		IsResponsive:          !hasStopped && !h.unansweredAt.After(writable.Answered),
		RejectsMonitor:        h.rejectsMonitor,
		AnswerDeadline:        heard.Add(m.cfg.UnhealthyAfter),
		UnreachableSince:      h.unreachableSince,
		HostHistory:           &h.HostHistory,
	}
	return &h.holdServer
}

// highestTimelineOf returns the highest timeline on which this process, an earlier one or another member has seen the host. It is 0 for a
// host whose role keeps it from raising the floor.
func (m *Machine) highestTimelineOf(h *host) uint32 {
	if !h.canRaiseFloor() {
		return 0
	}
	highest := h.lastPromotion(m.record.SystemID).Timeline
	if h.Host == m.floorHost {
		highest = max(highest, m.record.Floor.Timeline)
	}
	if h.Host == m.claim.Host {
		highest = max(highest, m.claim.Floor.Timeline)
	}
	return highest
}

// updatePendingPromotion brings the pending promotion up to date. It runs before each decision.
func (m *Machine) updatePendingPromotion() {
	if m.fleetHasPrimaryOnFloor() {
		m.contest.SettleOnPeerTimeline(m.effectiveFloor())
	}
	if m.contest.IsPending() || m.effectiveFloor() > m.contest.LastPrimaryTimeline {
		m.contest.Update(m.holdSnapshot())
	}
}

// fleetHasPrimaryOnFloor reports whether another member sends writes to a server on the floor.
func (m *Machine) fleetHasPrimaryOnFloor() bool {
	seat := m.seats.fleet
	return m.seats.rules(m.now, m.cfg.SeatTTL()) && seat.Cluster == 0 && seat.Timeline == m.effectiveFloor()
}
