package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// This file joins the two reasons for which a writable server is kept from the writes although timelines allow it: its promotion is
// contested (promotion.go), or it is a copy that has lost (losers.go).

// Held describes a shard that has no primary because a writable server is kept from the writes. The zero value means that none is.
type Held struct {
	// Candidate is the server that ACCEPT would elect.
	Candidate role.Host
	// OldPrimary is the server that had the writes. It is "" if this process does not know which one that was.
	OldPrimary role.Host
	// Objection is the kind of reason, and Why the reason as a sentence about Candidate that begins with "it".
	Objection role.Objection
	Why       string
	// OldPrimaryAway is set if a stale server stays held although the old primary does not answer this member as writable.
	OldPrimaryAway bool
}

// Contested reports whether the reason is an old primary that still takes writes.
func (h Held) Contested() bool {
	return h.Objection == role.Contested || h.Objection == role.ContestedAndStale && !h.OldPrimaryAway
}

// holdsPromotion reports whether a server that has raised the floor above the old primary is kept from the writes. Neither of the two
// needs to answer at this moment.
func (m *Machine) holdsPromotion() bool {
	return m.contest.wasContested() || m.contest.timeline != 0 && m.held.Objection == role.Withdrawn
}

// withheld says why a host that has no objection is not elected all the same, and is "" if it may be.
func (m *Machine) withheld(h *host) string {
	if loser := m.losers.find(h.rec.Evidence()); loser != nil {
		return loser.Why
	}
	return m.whyHeld(h)
}

// notWithheld returns those of the hosts that may be elected.
func (m *Machine) notWithheld(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return m.withheld(h) != "" })
}

// answersAsCandidate reports whether the host is writable now, and only a hold or a lost conflict could speak against it.
func (m *Machine) answersAsCandidate(h *host) bool {
	last := h.rec.Evidence()
	if !m.hosts.electable(h) || m.hasStopped(h) || last.SystemID != m.floor.SystemID {
		return false
	}
	return last.Timeline != 0 && last.Timeline >= m.bar() && m.now.Before(last.Asked.Add(m.cfg.TTL))
}

// ownObjection is what this member has against a host. It leaves out what merely repeats another member's sight of the old primary,
// since two members could otherwise keep each other holding for ever.
func (m *Machine) ownObjection(h *host) role.Objection {
	loser := m.losers.find(h.rec.Evidence())
	switch {
	case loser != nil:
		return loser.Objection()
	case !m.mayBeMistake(h) || m.standbysWentOverTo(h):
		return role.NoObjection
	case m.isStaleAndContested(h):
		return role.ContestedAndStale
	case m.contestedBy() != nil:
		return role.Contested
	}
	return role.NoObjection
}

// Opinion is what the other members are told together with an observation. An objection is about one server, and the address may
// have led to another one this time.
func (m *Machine) Opinion(o role.Observation) role.Opinion {
	opinion := role.Opinion{Standing: m.Standing()}
	if m.stoppedForAnotherCluster() {
		opinion.Standing = role.Stopped
	}
	if h := m.find(o.Host); h != nil && copyOf(o) == copyOf(h.rec.Evidence()) {
		opinion.Objection = m.ownObjection(h)
	}
	return opinion
}

// Held says which server is kept from the writes while nobody is elected. The short wait for the old primary's answer after a
// promotion is not reported: most such waits end in an ordinary failover.
func (m *Machine) Held() Held { return m.held }

// findHeld looks for the server that Held reports. A contested promotion comes before a copy that has lost.
func (m *Machine) findHeld() (found Held) {
	if m.elected != nil || m.Waiting() || m.awaitsFleet {
		return Held{}
	}
	for _, h := range m.hosts {
		if !m.answersAsCandidate(h) {
			continue
		}
		held := Held{Candidate: h.Host, OldPrimary: cmp.Or(m.lineage.host, m.primary.Host), Objection: m.ownObjection(h), Why: m.withheld(h)}
		old := m.contestedBy()
		switch {
		case held.Why == "":
		case m.losers.find(h.rec.Evidence()) != nil:
			found = held
		case m.isStaleAndContested(h):
			held.OldPrimary = cmp.Or(m.contest.oldPrimary, held.OldPrimary)
			held.Objection = role.ContestedAndStale
			held.OldPrimaryAway = old == nil || !m.isResponsive(old)
			return held
		case old != nil || m.peerThatHolds(h) != "":
			held.OldPrimary = cmp.Or(m.contest.oldPrimary, held.OldPrimary)
			held.Objection = role.Contested
			return held
		}
	}
	return found
}

// emitHeld says that a hold has begun or ended.
func (m *Machine) emitHeld() {
	before := m.held
	m.held = m.findHeld()
	switch {
	case m.held.Candidate == before.Candidate:
	case m.held.Candidate == "":
		m.emit(HoldOver{before.Candidate})
	default:
		m.emit(HoldBegan{m.held})
	}
}

// Acceptable lists the hosts that an operator can choose with ACCEPT: the writable ones, while nobody is elected.
func (m *Machine) Acceptable() (names []role.Host) {
	if m.elected != nil {
		return nil
	}
	for _, h := range m.hosts {
		if m.answersAsCandidate(h) {
			names = append(names, h.Host)
		}
	}
	return names
}

// RefusesTwoWriters reports whether on_two_writers = refuse keeps the writes from every server. ACCEPT cannot change that.
func (m *Machine) RefusesTwoWriters() bool {
	return m.cfg.TwoWriters == Refuse && m.elected == nil && len(m.conflict.Hosts) > 1
}

const whyAccepted = "an operator accepted it"

// accept obeys ACCEPT. The host must still prove itself like any other, and no other writable server may be elected meanwhile.
func (m *Machine) accept(name role.Host) {
	if !slices.Contains(m.Acceptable(), name) || m.RefusesTwoWriters() {
		m.emit(Stale{name, "ACCEPT of a host that is not waiting to be elected"})
		return
	}
	h := m.find(name)
	m.accepted = copyOf(h.rec.Evidence())
	m.pardon(h, whyAccepted)
	for _, other := range m.hosts {
		if other != h && m.answersAsCandidate(other) && !sameServer(other, h) {
			m.barCopy(other, other.rec.Evidence(), fmt.Sprintf("an operator accepted %s instead", name))
		}
	}
	m.settlePromotion(h.rec.Evidence().Timeline)
	m.last = name // of two writers on one timeline, the last primary is the one that sits
	m.reason("an operator accepted %s", name)
}

// nextForHold passes the times at which a Tick can end a hold, or change which server is held.
func (m *Machine) nextForHold(add func(time.Time)) {
	if m.elected != nil {
		return
	}
	if m.cfg.OnPromotion == Hold || m.contest.staleOn(m.bar()) != nil || m.awaitedPeer() != "" {
		add(m.contest.since.Add(probeTimeout))
		for _, report := range m.contest.peers {
			add(report.At.Add(minSeatTTL))
		}
	}
	if old := m.find(m.contest.oldPrimary); old != nil {
		add(m.silentAt(old))
	}
	if h := m.find(m.held.Candidate); h != nil {
		add(h.rec.Evidence().Asked.Add(m.cfg.TTL))
	}
}
