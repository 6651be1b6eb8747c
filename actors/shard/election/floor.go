package election

import (
	"fmt"
	"iter"
	"time"

	"fencepost/actors/shard/promotionhold"
	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// The floor has two parts: what this process has seen, and what other members claim. They rise in raiseFloor, mergeRecord and
// applyFloorClaim, and no observation lowers them. They are kept apart because a member tells the others only what it saw itself.

// effectiveFloor returns the higher of this process's own floor and the floor that other members claim. No server below that timeline is
// elected.
func (m *Machine) effectiveFloor() uint32 {
	return max(m.record.Floor.Timeline, m.claim.Floor.Timeline)
}

// applyFloorClaim adopts the floor that other members claim, unless the claim is about another cluster or is below an earlier claim.
func (m *Machine) applyFloorClaim(e FloorClaim) {
	if m.record.SystemID == 0 || e.Floor.SystemID != m.record.SystemID || e.Floor.Timeline < m.claim.Floor.Timeline {
		m.emit(Stale{e.Host, "claim about another cluster, or below an earlier one"})
		return
	}
	if e.Floor.Timeline > m.effectiveFloor() {
		m.reason("%s", e.Why)
	}
	m.claim = e
}

// raiseFloor lifts this process's own floor to the highest timeline to which its hosts' observations show a promotion.
func (m *Machine) raiseFloor() {
	if m.awaitsFleet {
		return
	}
	var highest *host
	for _, h := range m.hosts {
		if t := h.lastPromotion(m.record.SystemID).Timeline; h.canRaiseFloor() && m.record.SystemID != 0 && t > m.record.Floor.Timeline {
			m.record.Floor.Timeline, highest = t, h
		}
	}
	if highest != nil {
		m.reason("%s", describePromotion(highest.lastPromotion(m.record.SystemID)))
	}
	if o, ok := LatestObservation(m.FloorObservations()); ok && (highest != nil || o.Asked.After(m.seen)) {
		if o.Asked.After(m.seen) {
			m.seen = o.Asked
		}
		m.record.Floor.Host = o.Host
		m.record.Floor.Seen = shardstate.WallTime(m.seen)
	}
	if m.floorHost == "" || highest != nil {
		m.floorHost = m.hostPromotedToFloor()
	}
}

// hostPromotedToFloor returns a host that was seen out of recovery on the timeline that is this process's own floor, or "".
func (m *Machine) hostPromotedToFloor() role.Host {
	for o := range m.FloorObservations() {
		if o.Verdict.OutOfRecovery() {
			return o.Host
		}
	}
	return ""
}

// describePromotion returns a sentence that explains why an observation raises the floor.
func describePromotion(o role.Observation) string {
	if o.Verdict == role.InRecovery {
		return fmt.Sprintf("%s, a standby, switched to timeline %d, so a server was promoted", o.Host, o.Timeline)
	}
	return fmt.Sprintf("%s was seen out of recovery on timeline %d", o.Host, o.Timeline)
}

// FloorObservations iterates over the observations on which this process's own floor rests, the last one of each host. If the floor came
// from a state file or an earlier view, there are none until a host is seen on that timeline.
func (m *Machine) FloorObservations() iter.Seq[role.Observation] {
	return func(yield func(role.Observation) bool) {
		for _, h := range m.hosts {
			o := h.lastPromotion(m.record.SystemID)
			isOnFloor := o.Timeline != 0 && o.Timeline == m.record.Floor.Timeline
			if h.canRaiseFloor() && isOnFloor && !yield(o) {
				return
			}
		}
	}
}

// MixedClusterPromotions returns the last observations of promoted servers while the hosts belong to different clusters. This member has no
// floor then. But another member may know which cluster is the shard's, and must not go on writing to a server that was replaced.
func (m *Machine) MixedClusterPromotions() (promotions []role.Observation) {
	if m.dissent == "" || m.record.SystemID != 0 || m.awaitsFleet {
		return nil
	}
	for _, h := range m.hosts {
		o := h.lastPromotion(h.lastIdentified.SystemID)
		if h.canRaiseFloor() && o.Timeline > 1 {
			promotions = append(promotions, o)
		}
	}
	return promotions
}

// LatestObservation returns the observation that was requested last. ok is false if there is none, or if it has no timeline.
func LatestObservation(all iter.Seq[role.Observation]) (last role.Observation, ok bool) {
	for o := range all {
		if o.Asked.After(last.Asked) {
			last = o
		}
	}
	return last, last.Timeline != 0
}

// applyForget carries out FORGET, the operator's command to clear the floor. The floor is kept if this member has observed it after the
// command was given, as when the command comes late from another member. The floors that other members claim are dropped, because claims
// from after the command are delivered again.
//
// While writes are held because a standby was promoted beside a running primary, FORGET is the operator's choice of the old primary. The
// promoted server is then banned from the election, even if it still runs.
func (m *Machine) applyForget(e Forget) {
	m.trackMissedForget(e)
	m.standbysSinceWithdrawal = nil // This FORGET may withdraw the promotion of one of them.
	m.record.Generation = max(e.Generation, m.record.Generation)
	why := fmt.Sprintf("FORGET: generation %d begins", m.record.Generation)
	endsHold := m.holdsPromotion() && !m.contest.SeenAt().After(e.At)
	if m.seen.After(e.At) && !endsHold {
		m.claim = FloorClaim{}
		m.record = m.record.ApplyLateForget(e.At)
		m.reason("%s; what was observed after the command is kept", why)
		return
	}
	if old := m.findHost(m.PromotionUndoneInFavourOf()); old != nil {
		m.returnToOldPrimary(old, e.At, why)
		return
	}
	m.recordPromotedBeforeForget()
	if endsHold {
		m.withdrawPromotionsAbove(m.record.SystemID, m.oldPrimaryTimeline())
	} else if m.isFreshForget(e) {
		m.liftBanOfOnlyWriter()
	}
	m.record = m.record.ApplyForget(e.At)
	m.record.SystemID = m.cfg.SystemID
	m.resetEvidence(why)
}

// returnToOldPrimary carries out a FORGET after a promotion has been undone. It lowers the floor only to the old primary's timeline, and
// keeps the system identifier, so that neither a still older primary nor another cluster gets a chance.
func (m *Machine) returnToOldPrimary(old *host, at time.Time, why string) {
	timeline := m.holdServer(old).LastWritable.Timeline
	kept := shardstate.ClusterState{SystemID: m.record.SystemID, Floor: shardstate.TimelineSighting{Timeline: timeline}, Primary: m.record.Primary}
	m.record = m.record.ApplyForget(at)
	m.record.ClusterState = kept
	m.resetEvidence(why)
	m.contest.SettleOnTimeline(timeline)
}

func (m *Machine) adoptGeneration(generation uint64) {
	if generation > m.record.Generation {
		m.record.Generation = generation
		m.markMissedForget() // This is undone if the FORGET itself arrives in time.
		m.standbysSinceWithdrawal = nil
		m.reason("generation %d was adopted from another member; the highest known timeline is kept", generation)
	}
}

// resetEvidence drops what was observed of the hosts and what was concluded from it, so that the hosts are checked anew. It is called when
// the shard's stored Record has begun a new generation (as after FORGET), names another cluster, or has got a lower floor from a merge.
func (m *Machine) resetEvidence(why string) {
	m.seen = time.Time{}
	m.claim = FloorClaim{}
	m.lineage = primaryLineage{}
	m.floorHost = ""
	m.accepted = WritableServerID{}
	m.contest = promotionhold.PendingPromotion{}
	m.standing.unconfirmed = false
	for _, h := range m.hosts {
		h.overtaking = rivalPromotion{}
	}
	m.askAnew(why)
}
