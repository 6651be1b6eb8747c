package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/hold"
	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// A copy that was writable beside the primary does not have the primary's commits. Timelines cannot show that: a clone has the
// primary's timeline, and a promoted copy that an operator has withdrawn has a higher one. So the election remembers such
// servers, and does not elect one of them just because the primary is away.

// Copy names a server that is out of recovery.
type Copy = known.Copy

func copyOf(o role.Observation) Copy {
	return Copy{Host: o.Host, SystemID: o.SystemID, Timeline: o.Timeline}
}

// isRunning reports whether an answer is that of the barred server, at whatever address, and without a restart since it was last seen.
func isRunning(l known.Bar, o role.Observation) bool {
	return l.StartedMicros != 0 && l.StartedMicros == o.Started.UnixMicro() && l.SystemID == o.SystemID && l.Timeline == o.Timeline
}

// barOf returns the bar against a server, or nil.
func (m *Machine) barOf(server Copy) *known.Bar {
	return m.record.Bars.Find(func(b known.Bar) bool { return b.Copy == server })
}

// isWithdrawn reports whether FORGET has withdrawn the server's promotion.
func (m *Machine) isWithdrawn(server Copy) bool {
	bar := m.barOf(server)
	return bar != nil && bar.Withdrawn
}

// recogniseLoser keeps the start time of a barred server, and extends its bar to another address at which it answers.
func (m *Machine) recogniseLoser(o role.Observation) {
	if !o.Verdict.OutOfRecovery() || o.Started.IsZero() {
		return
	}
	if here := m.barOf(copyOf(o)); here != nil {
		bar := *here
		bar.StartedMicros = o.Started.UnixMicro()
		m.record.Bars.Put(m.now, bar)
		return
	}
	elsewhere := m.record.Bars.Find(func(b known.Bar) bool { return isRunning(b, o) })
	if elsewhere != nil && copyOf(o) != m.primary() {
		bar := *elsewhere
		bar.Host = o.Host
		m.addLoser(bar)
	}
}

// addLoser remembers a server that has lost.
func (m *Machine) addLoser(loser known.Bar) {
	h := m.find(loser.Host)
	if h != nil && copyOf(h.named) == loser.Copy && !h.named.Started.IsZero() {
		loser.StartedMicros = h.named.Started.UnixMicro()
	}
	m.record.Bars.Put(m.now, loser)
	m.hosts.dropWithdrawn(loser)
	m.emit(Barred{loser.Host, loser.Why})
}

// dropWithdrawn keeps the earlier answers of a withdrawn server from raising the floor.
func (l hosts) dropWithdrawn(bar known.Bar) {
	if h := find(l, bar.Host); h != nil && bar.Withdrawn {
		h.outs = slices.DeleteFunc(h.outs, func(o role.Observation) bool { return copyOf(o) == bar.Copy })
	}
}

// pardon lets the server that gave the host's last answer be elected again. The promotion of a withdrawn server counts again, too.
// A server of another cluster that has the address for a while changes nothing.
func (m *Machine) pardon(h *host, why string) {
	last := h.named
	isServer := func(l known.Bar) bool { return l.Host == h.Host && l.SystemID == last.SystemID || isRunning(l, last) }
	if m.record.Bars.Find(isServer) == nil {
		return
	}
	if m.isWithdrawn(copyOf(last)) && last.Verdict.OutOfRecovery() {
		h.keepOut(last)
	}
	m.record.Bars.Remove(m.now, isServer)
	m.emit(Pardoned{h.Host, why})
	isAnotherServer := h.Host != m.primary().Host && !last.SameServer(m.route.last)
	if last.Verdict.OutOfRecovery() && isAnotherServer {
		m.replacement = replacement{pardoned: copyOf(last), primary: m.primary()}
	}
}

// replacement is a copy that may be elected again, and the last primary, whose place it would take.
type replacement struct{ pardoned, primary Copy }

// barReplacedPrimary is called with the server that has been elected. If that is a copy on the last primary's timeline, it is now the
// last primary that lacks commits. Nothing else would show that when it boots, since it may well have more WAL than the copy.
func (m *Machine) barReplacedPrimary(elected Copy) {
	pardoned, primary := m.replacement.pardoned, m.replacement.primary
	m.replacement = replacement{}
	onSameTimeline := primary.SystemID == elected.SystemID && primary.Timeline == elected.Timeline
	if elected == pardoned && onSameTimeline {
		m.adoptLoser(known.Bar{Copy: primary, Why: fmt.Sprintf("it was replaced by the copy %s, and lacks what was written there", elected.Host)})
	}
}

// pardonLosers applies what can speak for a loser besides an operator. It reports whether the floor may have to rise.
func (m *Machine) pardonLosers() (pardoned bool) {
	for _, h := range m.hosts {
		if m.barOf(copyOf(h.named)) == nil {
			continue
		}
		if why := m.whyPardoned(h, h.named); why != "" {
			m.pardon(h, why)
			pardoned = true
		}
	}
	return pardoned
}

// whyPardoned says what speaks for the server that gave an answer at the host, and is "" if nothing does.
func (m *Machine) whyPardoned(h *host, o role.Observation) string {
	switch {
	case copyOf(o) == m.accepted: // each of its answers shows again what it lacks, and the operator knew that
		return whyAccepted
	case o.SameServer(m.route.last):
		return "it is another address of the primary"
	case m.elected == nil && m.isFleetPrimary(o): // If this member still has a primary, the other one is about to give way.
		return fmt.Sprintf("member %s has elected it", m.seats.fleet.Member)
	case m.electedSinceWithdrawal(o):
		return "it was this member's primary after the last FORGET"
	case m.isWithdrawn(copyOf(o)) && m.wasStandbySinceWithdrawal(o):
		return "its address leads to a server that was promoted after the last FORGET"
	case m.elected == nil && m.shard().LastPrimaryFollows(m.server(h)):
		return "the last primary has become its standby"
	case m.sources.names(h):
		return "a cluster manager names it as the primary"
	case m.nameMovedTo(h):
		return "the primary's DNS name has moved to it"
	}
	return ""
}

// electedSinceWithdrawal reports whether another member's withdrawal of a server is out of date. A withdrawn server that is rebuilt
// and promoted again may get the same timeline, and a member that was away meanwhile cannot tell. The fleet must have been heard,
// since it may bring a later FORGET.
func (m *Machine) electedSinceWithdrawal(o role.Observation) bool {
	return !m.awaitsFleet && m.primary() == copyOf(o) && m.isWithdrawn(copyOf(o))
}

// noteLosers remembers the servers that are writable beside the primary, on its timeline. Under on_two_writers = refuse the primary
// has lost its seat by then, but it is still the one that has the commits.
func (m *Machine) noteLosers() {
	winner := m.elected
	if winner == nil {
		winner = m.lastPrimary()
	}
	if winner == nil || m.objection(winner) != "" || m.seats.bars(m.now, m.cfg.SeatTTL(), winner) {
		return
	}
	for _, h := range m.hosts {
		if h == winner || m.objection(h) != "" || !writableTogether(h, winner) {
			continue
		}
		m.barCopy(h, h.rec.Evidence(), fmt.Sprintf("it was writable at the same time as the primary %s, and lacks what was written there", winner.Host))
	}
}

// barCopy makes a loser of a server on the primary's timeline, unless it is one already or something speaks for it.
func (m *Machine) barCopy(h *host, o role.Observation, why string) {
	if m.barOf(copyOf(o)) == nil && m.whyPardoned(h, o) == "" {
		m.addLoser(known.Bar{Copy: copyOf(o), Why: why})
	}
}

// writableTogether reports whether two hosts are different servers on one timeline, each of which has answered as writable after the
// other had begun to. Evidence alone would not show that: the primary may have died just before its replacement came up.
func writableTogether(a, b *host) bool {
	first, second := a.rec.Evidence(), b.rec.Evidence()
	if first.Timeline == 0 || first.Timeline != second.Timeline || first.SameServer(second) {
		return false
	}
	return first.Asked.After(b.writableSince) && second.Asked.After(a.writableSince)
}

// noteWritable keeps since when the server at the host has been writable without a break. It is called before the answer becomes evidence.
func (m *Machine) noteWritable(h *host, o role.Observation) {
	before := h.rec.Evidence()
	unbroken := !before.Asked.IsZero() && before.Started.Equal(o.Started) && h.rec.Strength(m.now, m.cfg.TTL) != role.Demoted
	if !unbroken {
		h.writableSince = m.at(o.Answered)
	}
}

// lacksCommits takes in that a server lacks commits of the last primary from well before it left recovery.
func (m *Machine) lacksCommits(e LacksCommits) {
	o := e.Observation
	h := m.find(o.Host)
	isForeign := m.record.SystemID != 0 && o.SystemID != m.record.SystemID // FORGET clears the identifier until the hosts have answered
	isContender := h != nil && h != m.elected
	if !isContender || isForeign || m.isWithdrawn(copyOf(o)) {
		return
	}
	switch {
	case o.Timeline > m.contest.Served && o.Timeline >= m.bar():
		isWithdrawn := func(l known.Bar) bool { return l.Withdrawn && l.SystemID == o.SystemID && l.Timeline == o.Timeline }
		m.contest.LacksCommits(m.shard(), o, m.record.Bars.Find(isWithdrawn) != nil)
	case o.Timeline == m.contest.Served && o.Timeline == m.bar():
		m.barCopy(h, o, "it is a copy that lacks the primary's commits since "+e.Since.UTC().Format(time.DateTime)+" UTC")
	}
}

// SilentLosers are the barred servers of the list that have not answered lately. There are none while this member has no primary,
// because the others may then have chosen one of them.
func (m *Machine) SilentLosers() (silent []known.Bar) {
	if m.elected == nil {
		return nil
	}
	for _, loser := range m.record.Bars.Values() {
		h := m.find(loser.Host)
		if h == nil || h == m.elected || loser.SystemID != m.record.SystemID {
			continue
		}
		if m.now.Sub(h.rec.Last().Asked) > m.cfg.TTL {
			silent = append(silent, loser)
		}
	}
	return silent
}

// peerObjects takes in what another member has against a writable server. That member may know a history that this one has missed.
func (m *Machine) peerObjects(e PeerObjects) {
	h := m.find(e.Host)
	outdated := h != nil && !e.At.After(h.StandbyAt) // a host that is not listed may be once its name has been looked up
	// The other member cannot know what has become of a server that does not answer there. Whatever was seen here counts more.
	seenHere := h != nil && (h.named.SystemID != 0 || !h.StandbyAt.IsZero())
	knowsBetter := e.Remembered && (seenHere || e.Host == m.primary().Host)
	if outdated || knowsBetter || e.Host == m.last {
		return
	}
	switch e.Objection {
	case role.NoObjection, role.Contested, role.ContestedAndStale:
		if m.isWithdrawn(e.Copy) {
			e.Objection = role.NoObjection
		}
		m.contest.NoteReport(m.shard(), hold.Report{Member: e.Member, Host: e.Host, Timeline: e.Timeline, Objection: e.Objection, At: e.At})
	case role.LostConflict:
		m.adoptLoser(known.Bar{Copy: e.Copy, Why: fmt.Sprintf("member %s reports that it is a copy that lacks the primary's commits", e.Member)})
	case role.Withdrawn:
		if h == nil || !m.wasStandbySinceWithdrawal(h.named) {
			m.adoptLoser(known.Bar{Copy: e.Copy, Withdrawn: true, Why: whyWithdrawn})
		}
	}
}

func (m *Machine) adoptLoser(loser known.Bar) {
	if m.barOf(loser.Copy) == nil {
		m.addLoser(loser)
	}
}
