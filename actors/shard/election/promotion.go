package election

import (
	"fencepost/actors/shard/hold"
	"fencepost/internal/role"
)

// Package hold decides whether a promoted server is kept from the writes. This file tells it what the election knows.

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

// shard describes the present state. Several calls are made in each step, so each one overwrites the last result.
func (m *Machine) shard() *hold.Shard {
	sh := &m.described
	*sh = hold.Shard{
		Now:         m.now,
		HoldsAll:    m.cfg.OnPromotion == Hold,
		AwaitsHosts: m.Waiting(),
		IsHeld:      m.held.Candidate != "",
		SystemID:    m.record.SystemID,
		Timeline:    m.bar(),
		Promoted:    m.floorHost,
		OwnTimeline: m.record.Floor.Timeline,
		OwnPrimary:  hold.Primary{Host: m.primary().Host, Timeline: m.primary().Timeline},
		Servers:     sh.Servers[:0],
	}
	if seat := m.seats.last; seat.Cluster == 0 {
		sh.PeerPrimary = hold.Primary{Host: seat.Host, Timeline: seat.Timeline, Member: seat.Member, Seen: seat.At}
	}
	for _, h := range m.hosts {
		if h.Role != Any {
			sh.Servers = append(sh.Servers, m.server(h))
		}
	}
	return sh
}

// server describes a host, likewise.
func (m *Machine) server(h *host) *hold.Server {
	writable := h.rec.Evidence()
	hasStopped := h.rec.Strength(m.now, m.cfg.TTL) == role.Demoted || h.refusedAt.After(writable.Asked)
	heard := h.rec.Heard()
	if heard.Before(m.askingSince) {
		heard = m.askingSince // the time in which this process did not ask is no silence
	}
	h.described = hold.Server{
		Host:         h.Host,
		Last:         h.named,
		Writable:     writable,
		Votes:        h.votes(),
		IsBarred:     m.barOf(copyOf(writable)) != nil,
		IsNamed:      m.sources.names(h) || m.nameMovedTo(h),
		HasStopped:   hasStopped,
		IsResponsive: !hasStopped && !h.unansweredAt.After(writable.Answered),
		SilentAt:     heard.Add(m.cfg.UnhealthyAfter),
		AwaySince:    h.awaySince,
		History:      &h.History,
	}
	return &h.described
}

// watchPromotion brings the contest up to date before each decision.
func (m *Machine) watchPromotion() {
	if m.fleetHasPrimaryOnFloor() {
		m.contest.Concede(m.bar())
	}
	if m.contest.IsOpen() || m.bar() > m.contest.Served {
		m.contest.Watch(m.shard())
	}
}

// fleetHasPrimaryOnFloor reports whether another member sends writes to a server on the floor.
func (m *Machine) fleetHasPrimaryOnFloor() bool {
	seat := m.seats.fleet
	return m.seats.rules(m.now, m.cfg.SeatTTL()) && seat.Cluster == 0 && seat.Timeline == m.bar()
}
