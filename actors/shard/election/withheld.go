package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/hold"
	"fencepost/internal/role"
)

// This file joins the two reasons for which a writable server is kept from the writes although timelines allow it: its promotion is
// contested (package hold), or it is a copy that has lost (losers.go).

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
	return m.contest.WasContested() || m.contest.IsOpen() && m.held.Objection == role.Withdrawn
}

// withheld says why a host that has no objection is not elected all the same, and is zero if it may be.
func (m *Machine) withheld(h *host) hold.Verdict {
	if loser := m.barOf(copyOf(h.rec.Evidence())); loser != nil {
		return hold.Verdict{Why: loser.Why, Shown: loser.Objection(), Told: loser.Objection()}
	}
	if !m.contest.IsOpen() {
		return hold.Verdict{}
	}
	return hold.Judge(m.contest.Facts(m.shard(), m.server(h)))
}

// notWithheld returns those of the hosts that may be elected.
func (m *Machine) notWithheld(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return m.withheld(h).Why != "" })
}

// answersAsCandidate reports whether the host is writable now, and only a hold or a lost conflict could speak against it.
func (m *Machine) answersAsCandidate(h *host) bool {
	last := h.rec.Evidence()
	if !m.hosts.electable(h) || m.server(h).HasStopped || last.SystemID != m.record.SystemID {
		return false
	}
	return last.Timeline != 0 && last.Timeline >= m.bar() && m.now.Before(last.Asked.Add(m.cfg.TTL))
}

// Opinion is what the other members are told together with an observation. An objection is about one server, and the address may
// have led to another one this time.
func (m *Machine) Opinion(o role.Observation) role.Opinion {
	opinion := role.Opinion{Standing: m.Standing()}
	if m.stoppedForAnotherCluster() {
		opinion.Standing = role.Stopped
	}
	if h := m.find(o.Host); h != nil && copyOf(o) == copyOf(h.rec.Evidence()) {
		opinion.Objection = m.withheld(h).Told
	}
	return opinion
}

// Held says which server is kept from the writes while nobody is elected. The short wait for the old primary's answer after a
// promotion is not reported: most such waits end in an ordinary failover.
func (m *Machine) Held() Held { return m.held }

// PromotionSeen is when this process learnt of the last promotion, or zero once that is settled.
func (m *Machine) PromotionSeen() time.Time { return m.contest.Since() }

// findHeld looks for the server that Held reports. A contested promotion comes before a copy that has lost.
func (m *Machine) findHeld() (found Held) {
	if m.elected != nil || m.Waiting() || m.awaitsFleet {
		return Held{}
	}
	for _, h := range m.hosts {
		verdict := m.withheld(h)
		if verdict.Shown == role.NoObjection || !m.answersAsCandidate(h) {
			continue
		}
		found = Held{Candidate: h.Host, OldPrimary: cmp.Or(m.lineage.host, m.primary().Host), Objection: verdict.Shown, Why: verdict.Why}
		if m.server(h).IsBarred {
			continue
		}
		old := m.contest.WritableOldPrimary(m.shard())
		found.OldPrimary = cmp.Or(m.contest.OldPrimary(), found.OldPrimary)
		found.OldPrimaryAway = verdict.Shown == role.ContestedAndStale && (old == nil || !old.IsResponsive)
		break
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
	m.contest.Settle(h.rec.Evidence().Timeline)
	m.last = name // of two writers on one timeline, the last primary is the one that sits
	m.reason("an operator accepted %s", name)
}

// nextForHold passes the times at which a Tick can end a hold, or change which server is held.
func (m *Machine) nextForHold(add func(time.Time)) {
	if m.elected != nil {
		return
	}
	m.contest.Deadlines(m.shard(), add)
	if h := m.find(m.held.Candidate); h != nil {
		add(h.rec.Evidence().Asked.Add(m.cfg.TTL))
	}
}
