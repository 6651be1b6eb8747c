package election

import (
	"slices"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// FORGET lowers the floor. The servers that were on the old floor may boot again, and must not take the writes then. Whether the
// operator has withdrawn them shows at the next election: they are withdrawn if it goes to an earlier timeline.

const whyWithdrawn = "it was promoted, and an operator rejected that promotion with FORGET"

// notePromotedBeforeForget keeps which servers the floor rests on, before FORGET clears it.
func (m *Machine) notePromotedBeforeForget() {
	if m.bar() == 0 {
		return // an earlier FORGET has just cleared the floor, and its list still holds
	}
	var promoted []Copy
	add := func(h role.Host) {
		if h != "" {
			promoted = append(promoted, Copy{Host: h, SystemID: m.record.SystemID, Timeline: m.bar()})
		}
	}
	for o := range m.OnFloor() {
		if o.Timeline == m.bar() && o.Verdict.OutOfRecovery() {
			add(o.Host)
		}
	}
	for _, h := range m.hosts { // several servers may have been promoted since the last primary was elected
		o := h.out(m.record.SystemID)
		if o.Verdict.OutOfRecovery() && o.Timeline > m.oldPrimaryTimeline() {
			promoted = append(promoted, copyOf(o))
		}
	}
	if m.record.Floor.Timeline == m.bar() {
		add(m.floorHost)
	}
	promoted = slices.DeleteFunc(promoted, m.isStandbyAgain)
	if m.claim.Floor.Timeline == m.bar() {
		add(m.claim.Host)
	}
	for _, c := range promoted {
		m.record.Forgotten.Put(m.now, c)
	}
}

// isStandbyAgain reports whether a promoted server was restarted as a standby since. It has no promotion left to withdraw, and a
// later promotion of it must count.
func (m *Machine) isStandbyAgain(c Copy) bool {
	h := m.find(c.Host)
	if h == nil || h.named.Verdict != role.InRecovery {
		return false
	}
	promotion := h.out(c.SystemID)
	return promotion.Verdict.OutOfRecovery() && h.named.Asked.After(promotion.Asked)
}

// withdrawAbove withdraws the forgotten servers of a cluster that are on a later timeline than the one that gets the writes.
func (m *Machine) withdrawAbove(cluster uint64, timeline uint32) {
	for _, c := range m.record.Forgotten.Values() {
		if c.SystemID == cluster && c.Timeline > timeline {
			m.addLoser(known.Bar{Copy: c, Withdrawn: true, Why: whyWithdrawn})
		}
	}
	m.record.Forgotten.Replace(m.now, nil)
}

// oldPrimaryTimeline is the highest timeline that FORGET keeps during a hold. Unless this member sees its own last primary take
// writes, it does not know which server the operator means, so only the latest promotion is withdrawn.
func (m *Machine) oldPrimaryTimeline() uint32 {
	if old := m.contest.WritableOldPrimary(m.shard()); old != nil && m.contest.Served != 0 && old.Writable.Timeline == m.contest.Served {
		return m.contest.Served
	}
	return m.bar() - 1
}

// maxStandbysSinceWithdrawal bounds that list, since standbys may restart for ever.
const maxStandbysSinceWithdrawal = 32

// noteStandbySinceWithdrawal remembers a standby while any server is withdrawn. If that standby is promoted, it gets the withdrawn
// server's timeline, and it may be given that server's address too. A promotion keeps the start time, which then tells the two apart.
func (m *Machine) noteStandbySinceWithdrawal(o role.Observation) {
	anyWithdrawn := m.record.Bars.Find(func(b known.Bar) bool { return b.Withdrawn }) != nil
	if !anyWithdrawn || o.Started.IsZero() || m.wasStandbySinceWithdrawal(o) {
		return
	}
	starts := append(m.standbysSinceWithdrawal, o.Started)
	m.standbysSinceWithdrawal = starts[max(0, len(starts)-maxStandbysSinceWithdrawal):]
}

// wasStandbySinceWithdrawal reports whether the answer is that of a server which was still a standby after the last FORGET had
// withdrawn one. That FORGET cannot have meant its promotion.
func (m *Machine) wasStandbySinceWithdrawal(o role.Observation) bool {
	return slices.ContainsFunc(m.standbysSinceWithdrawal, o.Started.Equal)
}

// pardonOnlyWriter lets FORGET speak for a loser that is the only writable server. The operator can mean no other one.
// But a FORGET that is repeated before any election does not undo the first one: FORGET FLEET gives one order for each member.
func (m *Machine) pardonOnlyWriter() {
	if m.elected != nil || m.Waiting() {
		return
	}
	writers := slices.DeleteFunc(slices.Clone(m.hosts), func(h *host) bool { return !h.rec.Electable(m.now, m.cfg.TTL) })
	if !oneServer(writers) {
		return
	}
	for _, h := range writers {
		isRepetition := m.primary() == Copy{} && m.isWithdrawn(copyOf(h.rec.Evidence()))
		if !isRepetition {
			m.pardon(h, "an operator ran FORGET while it was the only writable server")
		}
	}
}
