package election

import (
	"slices"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// FORGET lowers the floor. The servers that were on the old floor may boot again, and must not get the writes if the operator meant to
// reject their promotion. The next election shows the operator's intent: if it chooses an earlier timeline, these promotions are withdrawn,
// and their servers are banned.

const withdrawnReason = "it was promoted, and an operator rejected that promotion with FORGET"

// recordPromotedBeforeForget adds the servers whose promotions have raised the floor to Record.PromotedBeforeForget. They are banned if the
// next election chooses an earlier timeline. It must run before FORGET clears the floor.
func (m *Machine) recordPromotedBeforeForget() {
	if m.effectiveFloor() == 0 {
		return // an earlier FORGET has just cleared the floor, and its list still holds
	}
	var promoted []WritableServerID
	add := func(h role.Host) {
		if h != "" {
			promoted = append(promoted, WritableServerID{Host: h, SystemID: m.record.SystemID, Timeline: m.effectiveFloor()})
		}
	}
	for o := range m.FloorObservations() {
		if o.Timeline == m.effectiveFloor() && o.Verdict.OutOfRecovery() {
			add(o.Host)
		}
	}
	for _, h := range m.hosts { // several servers may have been promoted since the last primary was elected
		o := h.lastPromotion(m.record.SystemID)
		if o.Verdict.OutOfRecovery() && o.Timeline > m.oldPrimaryTimeline() {
			promoted = append(promoted, serverIDOf(o))
		}
	}
	if m.record.Floor.Timeline == m.effectiveFloor() {
		add(m.floorHost)
	}
	promoted = slices.DeleteFunc(promoted, m.isStandbyAgain)
	if m.claim.Floor.Timeline == m.effectiveFloor() {
		add(m.claim.Host)
	}
	for _, c := range promoted {
		m.record.PromotedBeforeForget.Put(m.now, c)
	}
}

// isStandbyAgain reports whether a promoted server has since been restarted as a standby. FORGET must not ban such a server for its old
// promotion, because a later promotion of it must count.
func (m *Machine) isStandbyAgain(c WritableServerID) bool {
	h := m.findHost(c.Host)
	if h == nil || h.lastIdentified.Verdict != role.InRecovery {
		return false
	}
	promotion := h.lastPromotion(c.SystemID)
	return promotion.Verdict.OutOfRecovery() && h.lastIdentified.Asked.After(promotion.Asked)
}

// withdrawPromotionsAbove bans from the election the servers whose promotion an operator has rejected with FORGET. These are the cluster's
// servers in Record.PromotedBeforeForget that are on a later timeline than the given one, which gets the writes. It then empties that set.
func (m *Machine) withdrawPromotionsAbove(cluster uint64, timeline uint32) {
	for _, c := range m.record.PromotedBeforeForget.Values() {
		if c.SystemID == cluster && c.Timeline > timeline {
			m.addBan(shardstate.ElectionBan{WritableServerID: c, PromotionWithdrawn: true, Why: withdrawnReason})
		}
	}
	m.record.PromotedBeforeForget.Replace(m.now, nil)
}

// oldPrimaryTimeline returns the highest timeline whose servers a FORGET does not ban when it is given during a hold (writes wait because a
// standby was promoted while the primary still runs). That is the timeline of this member's last primary, if this member sees that server
// still accept writes. Otherwise this member does not know which server the operator means, so only the latest promotion is rejected.
func (m *Machine) oldPrimaryTimeline() uint32 {
	if old := m.contest.WritableOldPrimary(m.holdSnapshot()); old != nil && m.contest.LastPrimaryTimeline != 0 && old.LastWritable.Timeline == m.contest.LastPrimaryTimeline {
		return m.contest.LastPrimaryTimeline
	}
	return m.effectiveFloor() - 1
}

// maxStandbysSinceWithdrawal limits the length of Machine.standbysSinceWithdrawal, since standbys may restart any number of times.
const maxStandbysSinceWithdrawal = 32

// recordStandbySinceWithdrawal remembers a standby's start time while any server is banned for a withdrawn promotion. If the standby is
// promoted later, it gets the banned server's timeline, and it may be given that server's address too. A promotion does not change the
// start time, which then tells the two servers apart.
func (m *Machine) recordStandbySinceWithdrawal(o role.Observation) {
	anyWithdrawn := m.record.Bans.Find(func(b shardstate.ElectionBan) bool { return b.PromotionWithdrawn }) != nil
	if !anyWithdrawn || o.Started.IsZero() || m.wasStandbySinceWithdrawal(o) {
		return
	}
	starts := append(m.standbysSinceWithdrawal, o.Started)
	m.standbysSinceWithdrawal = starts[max(0, len(starts)-maxStandbysSinceWithdrawal):]
}

// wasStandbySinceWithdrawal reports whether o comes from a server that was still a standby after the last FORGET had withdrawn a promotion.
// That FORGET cannot have meant this server's promotion.
func (m *Machine) wasStandbySinceWithdrawal(o role.Observation) bool {
	return slices.ContainsFunc(m.standbysSinceWithdrawal, o.Started.Equal)
}

// liftBanOfOnlyWriter handles a FORGET while no server is elected. If only one server is writable, it lifts that server's ban, since the
// operator can mean no other. The exception is a FORGET that is repeated before any election: it keeps a ban for a promotion that the first
// FORGET has rejected, because FORGET FLEET gives one order for each member.
func (m *Machine) liftBanOfOnlyWriter() {
	if m.elected != nil || m.Waiting() {
		return
	}
	writers := slices.DeleteFunc(slices.Clone(m.hosts), func(h *host) bool { return !h.rec.Electable(m.now, m.cfg.TTL) })
	if !oneServer(writers) {
		return
	}
	for _, h := range writers {
		isRepetition := m.lastElectedID() == WritableServerID{} && m.isWithdrawn(serverIDOf(h.rec.Evidence()))
		if !isRepetition {
			m.liftBan(h, "an operator ran FORGET while it was the only writable server")
		}
	}
}
