package election

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/promotionhold"
	"fencepost/internal/role"
)

// This file combines the two reasons for which a writable server gets no writes although its timeline allows them: its promotion is
// contested (package promotionhold), or it is a banned copy (banrivalwriters.go).

// WriteHoldStatus describes a hold: the shard has no primary because writes are kept from a writable server. The zero value means that there is
// no hold.
type WriteHoldStatus struct {
	// Candidate is the server that ACCEPT would elect.
	Candidate role.Host
	// OldPrimary is the server that had the writes. It is "" if this process does not know which one that was.
	OldPrimary role.Host
	// Objection is the kind of reason, and Why the reason as a sentence in which "it" means Candidate.
	Objection role.WriteRefusalReason
	Why       string
	// OldPrimaryAway is set if a candidate that lacks commits stays held although the old primary does not answer this member as writable.
	OldPrimaryAway bool
}

// OldPrimaryStillWrites reports whether the reason for the hold is an old primary that still takes writes.
func (h WriteHoldStatus) OldPrimaryStillWrites() bool {
	return h.Objection == role.OldPrimaryStillWritable || h.Objection == role.ContestedAndLacksCommits && !h.OldPrimaryAway
}

// holdsPromotion reports whether writes are kept from a promoted server, which has raised the floor above the old primary's timeline. That
// is so while the promotion is unsettled, if the old primary was seen to take writes since, or if an operator has gone back to an earlier
// timeline with FORGET. Neither of the two servers needs to be answering at this moment.
func (m *Machine) holdsPromotion() bool {
	return m.contest.WasContested() || m.contest.IsPending() && m.held.Objection == role.PromotionWithdrawn
}

// PromotionUndoneInFavourOf returns the old primary if a promotion that nobody has elected has been undone, and otherwise "". The caller
// must then give a FORGET, because nothing else lowers the floor on all members and in their state files.
func (m *Machine) PromotionUndoneInFavourOf() role.Host {
	mayKnowMore := m.Waiting() || m.awaitsFleet || m.isReadingFleetBacklog()
	if !m.contest.IsPending() || mayKnowMore {
		return ""
	}
	old := m.contest.UndoneInFavourOf(m.holdSnapshot())
	if old == nil || m.sources.objection(m.findHost(old.Host)) != "" {
		return ""
	}
	return old.Host
}

// holdVerdict says whether a ban or a pending promotion keeps a host from being elected, even though Machine.objection finds nothing
// against it. The result is zero if the host may be elected.
func (m *Machine) holdVerdict(h *host) promotionhold.Verdict {
	if ban := m.findBan(serverIDOf(h.rec.Evidence())); ban != nil {
		return promotionhold.Verdict{Why: ban.Why, OperatorObjection: ban.WriteRefusalReason(), FleetObjection: ban.WriteRefusalReason()}
	}
	if !m.contest.IsPending() {
		return promotionhold.Verdict{}
	}
	return promotionhold.Decide(m.contest.FactsAbout(m.holdSnapshot(), m.holdServer(h)))
}

// withoutHeldHosts returns a copy of hosts without those that holdVerdict keeps from being elected.
func (m *Machine) withoutHeldHosts(hosts []*host) []*host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return m.holdVerdict(h).Why != "" })
}

// isWritableCandidate reports whether the host is writable at present, and its role, cluster and timeline allow its election. It does not
// check the other reasons against a host, such as a hold, a ban, a conflict with another writer or a cluster manager's report.
func (m *Machine) isWritableCandidate(h *host) bool {
	last := h.rec.Evidence()
	if !m.hosts.roleAllowsElection(h) || m.holdServer(h).HasStoppedWriting || last.SystemID != m.record.SystemID {
		return false
	}
	return last.Timeline != 0 && last.Timeline >= m.effectiveFloor() && m.now.Before(last.Asked.Add(m.cfg.TTL))
}

// AssessmentForPeers returns what this member sends to the other members together with an observation. It includes this member's reason to
// keep writes from the host only if the observation comes from the server that the reason is about. The address may have led to another
// server this time.
func (m *Machine) AssessmentForPeers(o role.Observation) role.SendingMemberConclusions {
	opinion := role.SendingMemberConclusions{Confidence: m.IdentityConfidence()}
	if m.stoppedForAnotherCluster() {
		opinion.Confidence = role.YieldedToOtherCluster
	}
	if h := m.findHost(o.Host); h != nil && serverIDOf(o) == serverIDOf(h.rec.Evidence()) {
		opinion.Objection = m.holdVerdict(h).FleetObjection
	}
	return opinion
}

// WriteHoldStatus says which writable server is kept from getting writes while no server is elected. The short wait for the old primary's answer
// after a promotion is not reported, because most such waits end in an ordinary failover.
func (m *Machine) WriteHoldStatus() WriteHoldStatus { return m.held }

// computeHoldStatus finds the writable server that is kept from getting writes, for WriteHoldStatus. If there are several, one whose
// promotion is contested takes precedence over one that is banned from the election.
func (m *Machine) computeHoldStatus() (found WriteHoldStatus) {
	if m.elected != nil || m.Waiting() || m.awaitsFleet {
		return WriteHoldStatus{}
	}
	for _, h := range m.hosts {
		verdict := m.holdVerdict(h)
		if verdict.OperatorObjection == role.NoObjection || !m.isWritableCandidate(h) {
			continue
		}
		found = WriteHoldStatus{
			Candidate:  h.Host,
			OldPrimary: cmp.Or(m.lineage.host, m.lastElectedID().Host),
			Objection:  verdict.OperatorObjection,
			Why:        verdict.Why,
		}
		if m.holdServer(h).IsBanned {
			continue
		}
		old := m.contest.WritableOldPrimary(m.holdSnapshot())
		found.OldPrimary = cmp.Or(m.contest.OldPrimarySeenWritable(), found.OldPrimary)
		found.OldPrimaryAway = verdict.OperatorObjection == role.ContestedAndLacksCommits && (old == nil || !old.IsResponsive)
		break
	}
	return found
}

// emitHoldChange updates the WriteHoldStatus. It emits HoldBegan or HoldOver if there is a change in which writable server is kept from
// getting writes.
func (m *Machine) emitHoldChange() {
	before := m.held
	m.held = m.computeHoldStatus()
	switch {
	case m.held.Candidate == before.Candidate:
	case m.held.Candidate == "":
		m.emit(HoldOver{before.Candidate})
	default:
		m.emit(HoldBegan{m.held})
	}
}

// HostsForAcceptCommand lists the hosts that an operator can choose with ACCEPT. These are the writable hosts whose role, cluster and
// timeline allow their election, so an old primary below the floor is not among them. The list is empty while a server is elected.
func (m *Machine) HostsForAcceptCommand() (names []role.Host) {
	if m.elected != nil {
		return nil
	}
	for _, h := range m.hosts {
		if m.isWritableCandidate(h) {
			names = append(names, h.Host)
		}
	}
	return names
}

// RefusesTwoWriters reports whether on_two_writers = refuse keeps the writes from every server. ACCEPT cannot change that.
func (m *Machine) RefusesTwoWriters() bool {
	return m.cfg.TwoWriters == Refuse && m.elected == nil && len(m.conflict.Hosts) > 1
}

const acceptedReason = "an operator accepted it"

// applyAccept carries out ACCEPT. It lifts the host's ban and settles its promotion, but the host must still pass the election's other
// checks. The other servers that ACCEPT could have chosen are banned, so that none of them is elected meanwhile, unless reasonToLiftBan
// finds a reason against that.
func (m *Machine) applyAccept(name role.Host) {
	if !slices.Contains(m.HostsForAcceptCommand(), name) || m.RefusesTwoWriters() {
		m.emit(Stale{name, "ACCEPT of a host that is not waiting to be elected"})
		return
	}
	h := m.findHost(name)
	m.accepted = serverIDOf(h.rec.Evidence())
	m.liftBan(h, acceptedReason)
	for _, other := range m.hosts {
		if other != h && m.isWritableCandidate(other) && !sameServer(other, h) {
			m.banDivergedCopy(other, other.rec.Evidence(), fmt.Sprintf("an operator accepted %s instead", name))
		}
	}
	m.contest.SettleOnTimeline(h.rec.Evidence().Timeline)
	m.last = name // Of two writers on one timeline, the last primary is the one that is elected.
	m.reason("an operator accepted %s", name)
}

// addHoldDeadlines calls add with each time at which a Tick can end a hold, or move it to another server. A hold keeps writes from a
// writable server while none is elected.
func (m *Machine) addHoldDeadlines(add func(time.Time)) {
	if m.elected != nil {
		return
	}
	m.contest.ForEachDeadline(m.holdSnapshot(), add)
	if h := m.findHost(m.held.Candidate); h != nil {
		add(h.rec.Evidence().Asked.Add(m.cfg.TTL))
	}
}
