package election

import (
	"fmt"
	"iter"
	"time"

	"fencepost/actors/shard/hold"
	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// The floor has two parts: what was seen here, and what other members claim. Both only rise, in raise, learn and claimed. They are kept apart
// because a member tells the others only what it saw itself.

// bar is the timeline below which nobody is the primary.
func (m *Machine) bar() uint32 { return max(m.record.Floor.Timeline, m.claim.Floor.Timeline) }

// claimed takes the word of other members in.
func (m *Machine) claimed(e FloorClaim) {
	if m.record.SystemID == 0 || e.Floor.SystemID != m.record.SystemID || e.Floor.Timeline < m.claim.Floor.Timeline {
		m.emit(Stale{e.Host, "claim about another cluster, or below an earlier one"})
		return
	}
	if e.Floor.Timeline > m.bar() {
		m.reason("%s", e.Why)
	}
	m.claim = e
}

// raise lifts the floor to the highest timeline to which a server was promoted, as far as anybody has seen.
func (m *Machine) raise() {
	if m.awaitsFleet {
		return
	}
	var highest *host
	for _, h := range m.hosts {
		if t := h.out(m.record.SystemID).Timeline; h.votes() && m.record.SystemID != 0 && t > m.record.Floor.Timeline {
			m.record.Floor.Timeline, highest = t, h
		}
	}
	if highest != nil {
		m.reason("%s", promotion(highest.out(m.record.SystemID)))
	}
	if o, ok := Latest(m.OnFloor()); ok && (highest != nil || o.Asked.After(m.seen)) {
		if o.Asked.After(m.seen) {
			m.seen = o.Asked
		}
		m.record.Floor.Host = o.Host
		m.record.Floor.Seen = known.Stamp(m.seen)
	}
	if m.floorHost == "" || highest != nil {
		m.floorHost = m.promotedToFloor()
	}
}

// promotedToFloor is a host that was seen out of recovery on this process's own floor, or "".
func (m *Machine) promotedToFloor() role.Host {
	for o := range m.OnFloor() {
		if o.Verdict.OutOfRecovery() {
			return o.Host
		}
	}
	return ""
}

// promotion says what an observation shows that raises the floor.
func promotion(o role.Observation) string {
	if o.Verdict == role.InRecovery {
		return fmt.Sprintf("%s, a standby, switched to timeline %d, so a server was promoted", o.Host, o.Timeline)
	}
	return fmt.Sprintf("%s was seen out of recovery on timeline %d", o.Host, o.Timeline)
}

// OnFloor are the last observations, one of each host, that the floor, as far as it was seen here, rests on; none if it came from a state
// file or an earlier view.
func (m *Machine) OnFloor() iter.Seq[role.Observation] {
	return func(yield func(role.Observation) bool) {
		for _, h := range m.hosts {
			o := h.out(m.record.SystemID)
			isOnFloor := o.Timeline != 0 && o.Timeline == m.record.Floor.Timeline
			if h.votes() && isOnFloor && !yield(o) {
				return
			}
		}
	}
}

// PromotionsInDispute are the last observations of promoted servers while the hosts belong to different clusters. This member has no
// floor then, but another one may know which cluster is the shard's, and must not go on writing to a server that was replaced.
func (m *Machine) PromotionsInDispute() (promotions []role.Observation) {
	if m.dissent == "" || m.record.SystemID != 0 || m.awaitsFleet {
		return nil
	}
	for _, h := range m.hosts {
		o := h.out(h.named.SystemID)
		if h.votes() && o.Timeline > 1 {
			promotions = append(promotions, o)
		}
	}
	return promotions
}

// Latest is the one of several observations that was asked for last; false if there is none.
func Latest(all iter.Seq[role.Observation]) (last role.Observation, ok bool) {
	for o := range all {
		if o.Asked.After(last.Asked) {
			last = o
		}
	}
	return last, last.Timeline != 0
}

// forget obeys FORGET. What was seen here since another member was given it stays; claims that were are told again. During a hold
// FORGET is the operator's choice of the old primary, so the promoted server is withdrawn even if it still runs.
func (m *Machine) forget(e Forget) {
	m.noteForget(e)
	m.standbysSinceWithdrawal = nil // this FORGET may mean the promotion of one of them
	m.record.Generation = max(e.Generation, m.record.Generation)
	why := fmt.Sprintf("FORGET: generation %d begins", m.record.Generation)
	endsHold := m.holdsPromotion() && !m.contest.Since().After(e.At)
	if m.seen.After(e.At) && !endsHold {
		m.claim = FloorClaim{}
		m.record = m.record.SeenAfter(e.At)
		m.reason("%s; what was observed after the command is kept", why)
		return
	}
	m.notePromotedBeforeForget()
	if endsHold {
		m.withdrawAbove(m.record.SystemID, m.oldPrimaryTimeline())
	} else if m.arrivedInTime(e) {
		m.pardonOnlyWriter()
	}
	m.record = m.record.Forget(e.At)
	m.record.SystemID = m.cfg.SystemID
	m.restart(why)
}

func (m *Machine) takeOver(generation uint64) {
	if generation > m.record.Generation {
		m.record.Generation = generation
		m.fellBehind() // unless the order itself follows in time
		m.standbysSinceWithdrawal = nil
		m.reason("generation %d was adopted from another member; the highest known timeline is kept", generation)
	}
}

// restart drops all evidence and conclusions, because the record has begun a new generation or another cluster.
func (m *Machine) restart(why string) {
	m.seen, m.claim = time.Time{}, FloorClaim{}
	m.lineage = lineage{}
	m.floorHost = ""
	m.accepted = Copy{}
	m.contest = hold.Contest{}
	m.standing.unconfirmed = false
	for _, h := range m.hosts {
		h.overtaking = overtaking{}
	}
	m.askAnew(why)
}
