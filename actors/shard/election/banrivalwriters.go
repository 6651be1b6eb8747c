package election

import (
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard/promotionhold"
	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A copy that was writable at the same time as the primary does not have the primary's commits. Timelines cannot show that: a clone has the
// primary's timeline, and a promoted copy that an operator has withdrawn has a higher one. So the election bans such servers, and does not
// elect one of them just because the primary is unreachable.

// WritableServerID names a server that is out of recovery.
type WritableServerID = shardstate.WritableServerID

func serverIDOf(o role.Observation) WritableServerID {
	return WritableServerID{Host: o.Host, SystemID: o.SystemID, Timeline: o.Timeline}
}

// isSameBannedPostmaster reports whether an observation comes from the banned server, at whatever address, and without a restart since that
// server was last seen.
func isSameBannedPostmaster(l shardstate.ElectionBan, o role.Observation) bool {
	return l.StartedMicros != 0 && l.StartedMicros == o.Started.UnixMicro() && l.SystemID == o.SystemID && l.Timeline == o.Timeline
}

// findBan returns the ban on a server, or nil.
func (m *Machine) findBan(server WritableServerID) *shardstate.ElectionBan {
	return m.record.Bans.Find(func(b shardstate.ElectionBan) bool { return b.WritableServerID == server })
}

// isWithdrawn reports whether an operator's FORGET has withdrawn the server's promotion. Such a server is banned from election, and does
// not raise the floor.
func (m *Machine) isWithdrawn(server WritableServerID) bool {
	ban := m.findBan(server)
	return ban != nil && ban.PromotionWithdrawn
}

// trackBannedServer updates the start time in a server's ban, and extends the ban to another address at which the server answers.
func (m *Machine) trackBannedServer(o role.Observation) {
	if !o.Verdict.OutOfRecovery() || o.Started.IsZero() {
		return
	}
	if here := m.findBan(serverIDOf(o)); here != nil {
		ban := *here
		ban.StartedMicros = o.Started.UnixMicro()
		m.record.Bans.Put(m.now, ban)
		return
	}
	elsewhere := m.record.Bans.Find(func(b shardstate.ElectionBan) bool { return isSameBannedPostmaster(b, o) })
	if elsewhere != nil && serverIDOf(o) != m.lastElectedID() {
		ban := *elsewhere
		ban.Host = o.Host
		m.addBan(ban)
	}
}

// addBan records a ban, which keeps its server from being elected.
func (m *Machine) addBan(ban shardstate.ElectionBan) {
	h := m.findHost(ban.Host)
	if h != nil && serverIDOf(h.lastIdentified) == ban.WritableServerID && !h.lastIdentified.Started.IsZero() {
		ban.StartedMicros = h.lastIdentified.Started.UnixMicro()
	}
	m.record.Bans.Put(m.now, ban)
	m.hosts.dropWithdrawnPromotions(ban)
	m.emit(Barred{ban.Host, ban.Why})
}

// dropWithdrawnPromotions acts on a ban that says that FORGET has withdrawn (annulled) a server's promotion. It drops the earlier
// observations of that server as promoted, so that they cannot raise the floor.
func (l shardHosts) dropWithdrawnPromotions(ban shardstate.ElectionBan) {
	if h := findHost(l, ban.Host); h != nil && ban.PromotionWithdrawn {
		h.promotions = slices.DeleteFunc(h.promotions, func(o role.Observation) bool { return serverIDOf(o) == ban.WritableServerID })
	}
}

// liftBan lets the server that gave the host's last answer be elected again. If FORGET had withdrawn (annulled) its promotion, that
// promotion counts again too. If the answer came from a server of another cluster, which has the host's address for a while, no ban is
// lifted.
func (m *Machine) liftBan(h *host, why string) {
	last := h.lastIdentified
	isServer := func(l shardstate.ElectionBan) bool {
		return l.Host == h.Host && l.SystemID == last.SystemID || isSameBannedPostmaster(l, last)
	}
	if m.record.Bans.Find(isServer) == nil {
		return
	}
	if m.isWithdrawn(serverIDOf(last)) && last.Verdict.OutOfRecovery() {
		h.recordPromotion(last)
	}
	m.record.Bans.Remove(m.now, isServer)
	m.emit(Pardoned{h.Host, why})
	isAnotherServer := h.Host != m.lastElectedID().Host && !last.SameServer(m.route.lastElected)
	if last.Verdict.OutOfRecovery() && isAnotherServer {
		m.replacement = pendingReplacement{unbanned: serverIDOf(last), primary: m.lastElectedID()}
	}
}

// pendingReplacement pairs a copy whose ban was lifted with the last primary, which the copy would replace if it were elected.
type pendingReplacement struct{ unbanned, primary WritableServerID }

// banReplacedPrimary bans the last primary if the newly elected server is a copy of it, on the same timeline, whose own ban was lifted.
// From then on the last primary lacks the commits that the copy takes. Without the ban nothing would show that when the last primary boots,
// since it may well have more WAL than the copy.
func (m *Machine) banReplacedPrimary(elected WritableServerID) {
	unbanned, primary := m.replacement.unbanned, m.replacement.primary
	m.replacement = pendingReplacement{}
	onSameTimeline := primary.SystemID == elected.SystemID && primary.Timeline == elected.Timeline
	if elected == unbanned && onSameTimeline {
		m.addBanIfAbsent(shardstate.ElectionBan{WritableServerID: primary, Why: fmt.Sprintf("it was replaced by the copy %s, and lacks what was written there", elected.Host)})
	}
}

// banStaleRivals bans the other standbys that were promoted to the elected host's timeline before that host was, and that lacked old
// commits. They are recorded only in the promotionhold.PendingPromotion, which ends with the election. From then on, only a ban keeps them from
// being elected.
func (m *Machine) banStaleRivals(elected *host) {
	if m.contest.ServerLacksOldCommits(m.holdServer(elected)) { // The other hosts may be earlier addresses of this very server.
		return
	}
	winner := elected.rec.Evidence()
	for _, h := range m.hosts {
		rival := h.rec.Evidence()
		isRival := h != elected && rival.Timeline == winner.Timeline && !rival.SameServer(winner)
		if isRival && m.contest.ServerLacksOldCommits(m.holdServer(h)) {
			m.banDivergedCopy(h, rival, fmt.Sprintf("it was promoted although it lacked old commits, and %s has become the primary instead", elected.Host))
		}
	}
}

// liftObsoleteBans lifts each ban for which reasonToLiftBan finds a reason. It reports whether it has lifted any, in which case the floor
// may have to rise.
func (m *Machine) liftObsoleteBans() (liftedAny bool) {
	for _, h := range m.hosts {
		if m.findBan(serverIDOf(h.lastIdentified)) == nil {
			continue
		}
		if why := m.reasonToLiftBan(h, h.lastIdentified); why != "" {
			m.liftBan(h, why)
			liftedAny = true
		}
	}
	return liftedAny
}

// reasonToLiftBan returns why the server that gave the observation at the host should not be banned, or "" if there is no such reason.
func (m *Machine) reasonToLiftBan(h *host, o role.Observation) string {
	switch {
	case serverIDOf(o) == m.accepted: // Each of its answers shows again that it lacks commits, but the operator knew that.
		return acceptedReason
	case o.SameServer(m.route.lastElected):
		return "it is another address of the primary"
	case m.elected == nil && m.isFleetPrimary(o): // If this member still has a primary, the other member is about to give way.
		return fmt.Sprintf("member %s has elected it", m.seats.fleet.Member)
	case m.electedSinceWithdrawal(o):
		return "it was this member's primary after the last FORGET"
	case m.isWithdrawn(serverIDOf(o)) && m.wasStandbySinceWithdrawal(o):
		return "its address leads to a server that was promoted after the last FORGET"
	case m.elected == nil && m.holdSnapshot().LastPrimaryIsStandbyOf(m.holdServer(h)):
		return "the last primary has become its standby"
	case m.sources.names(h):
		return "a cluster manager names it as the primary"
	case m.primaryNameMovedTo(h):
		return "the primary's DNS name has moved to it"
	}
	return ""
}

// electedSinceWithdrawal reports whether the observed server has been elected since FORGET withdrew (annulled) its promotion. Another
// member's report of that withdrawal is then out of date. This happens because a server that is rebuilt and promoted again may get the same
// timeline, and a member that was away meanwhile cannot tell the two promotions apart.
//
// The result is false until this member has had contact with the fleet, which may bring a later FORGET.
func (m *Machine) electedSinceWithdrawal(o role.Observation) bool {
	return !m.awaitsFleet && m.lastElectedID() == serverIDOf(o) && m.isWithdrawn(serverIDOf(o))
}

// banConcurrentWriters bans the servers that are writable at the same time as the primary, on its timeline. Under on_two_writers = refuse
// the primary is no longer elected by then, but it is still the server that has the commits.
func (m *Machine) banConcurrentWriters() {
	winner := m.elected
	if winner == nil {
		winner = m.lastPrimary()
	}
	if winner == nil || m.objection(winner) != "" || m.seats.bars(m.now, m.cfg.SeatTTL(), winner) {
		return
	}
	for _, h := range m.hosts {
		if h == winner || m.objection(h) != "" || !wereWritableConcurrently(h, winner) {
			continue
		}
		m.banDivergedCopy(h, h.rec.Evidence(), fmt.Sprintf("it was writable at the same time as the primary %s, and lacks what was written there", winner.Host))
	}
}

// banDivergedCopy bans a server on the primary's timeline, unless it is banned already or reasonToLiftBan finds a reason against the ban.
func (m *Machine) banDivergedCopy(h *host, o role.Observation, why string) {
	if m.findBan(serverIDOf(o)) == nil && m.reasonToLiftBan(h, o) == "" {
		m.addBan(shardstate.ElectionBan{WritableServerID: serverIDOf(o), Why: why})
	}
}

// wereWritableConcurrently reports whether two hosts are different servers on one timeline, each of which has answered as writable after
// the other had become writable. Valid evidence for both would not be enough to show that: the primary may have died just before its
// replacement came up.
func wereWritableConcurrently(a, b *host) bool {
	first, second := a.rec.Evidence(), b.rec.Evidence()
	if first.Timeline == 0 || first.Timeline != second.Timeline || first.SameServer(second) {
		return false
	}
	return first.Asked.After(b.writableSince) && second.Asked.After(a.writableSince)
}

// trackWritableSince maintains the time since which the server at the host has been writable without a break. It must be called before the
// observation is recorded as evidence.
func (m *Machine) trackWritableSince(h *host, o role.Observation) {
	before := h.rec.Evidence()
	unbroken := !before.Asked.IsZero() && before.Started.Equal(o.Started) && h.rec.Strength(m.now, m.cfg.TTL) != role.Demoted
	if !unbroken {
		h.writableSince = m.at(o.Answered)
	}
}

// handleLacksCommits handles the news that a server lacks commits which the last primary made well before that server left recovery.
func (m *Machine) handleLacksCommits(e LacksCommits) {
	o := e.Observation
	h := m.findHost(o.Host)
	isForeign := m.record.SystemID != 0 && o.SystemID != m.record.SystemID // FORGET clears the identifier until the hosts have answered.
	isContender := h != nil && h != m.elected
	if !isContender || isForeign || m.isWithdrawn(serverIDOf(o)) {
		return
	}
	switch {
	case o.Timeline > m.contest.LastPrimaryTimeline && o.Timeline >= m.effectiveFloor():
		isWithdrawn := func(l shardstate.ElectionBan) bool {
			return l.PromotionWithdrawn && l.SystemID == o.SystemID && l.Timeline == o.Timeline
		}
		m.contest.MarkStaleForMissingCommits(m.holdSnapshot(), o, m.record.Bans.Find(isWithdrawn) != nil)
	case o.Timeline == m.contest.LastPrimaryTimeline && o.Timeline == m.effectiveFloor():
		m.banDivergedCopy(h, o, "it is a copy that lacks the primary's commits since "+e.Since.UTC().Format(time.DateTime)+" UTC")
	}
}

// BansOfUnreachableServers returns the bans on those of the shard's hosts that have not answered lately. It returns none while this member
// has no primary, because the other members may then have elected one of those servers.
func (m *Machine) BansOfUnreachableServers() (silent []shardstate.ElectionBan) {
	if m.elected == nil {
		return nil
	}
	for _, ban := range m.record.Bans.Values() {
		h := m.findHost(ban.Host)
		if h == nil || h == m.elected || ban.SystemID != m.record.SystemID {
			continue
		}
		if m.now.Sub(h.rec.Last().Asked) > m.cfg.TTL {
			silent = append(silent, ban)
		}
	}
	return silent
}

// handlePeerObjection handles another member's objection to a writable server. That member may know of events that this member has missed.
func (m *Machine) handlePeerObjection(e PeerObjects) {
	h := m.findHost(e.Host)
	outdated := h != nil && !e.At.After(h.LastSeenAsStandby) // A host that is not listed yet may be listed once its name has been resolved.
	// The other member cannot know what has become of a server that does not answer it. Whatever this member has seen of that server counts
	// more.
	seenHere := h != nil && (h.lastIdentified.SystemID != 0 || !h.LastSeenAsStandby.IsZero())
	knowsBetter := e.Remembered && (seenHere || e.Host == m.lastElectedID().Host)
	if outdated || knowsBetter || e.Host == m.last {
		return
	}
	switch e.Objection {
	case role.NoObjection, role.OldPrimaryStillWritable, role.ContestedAndLacksCommits:
		if m.isWithdrawn(e.WritableServerID) {
			e.Objection = role.NoObjection
		}
		m.contest.RecordPeerReport(m.holdSnapshot(), promotionhold.PeerObjectionReport{Member: e.Member, Host: e.Host, Timeline: e.Timeline, Objection: e.Objection, At: e.At})
	case role.DivergedCopy:
		m.addBanIfAbsent(shardstate.ElectionBan{WritableServerID: e.WritableServerID, Why: fmt.Sprintf("member %s reports that it is a copy that lacks the primary's commits", e.Member)})
	case role.PromotionWithdrawn:
		if h == nil || !m.wasStandbySinceWithdrawal(h.lastIdentified) {
			m.addBanIfAbsent(shardstate.ElectionBan{WritableServerID: e.WritableServerID, PromotionWithdrawn: true, Why: withdrawnReason})
		}
	}
}

func (m *Machine) addBanIfAbsent(ban shardstate.ElectionBan) {
	if m.findBan(ban.WritableServerID) == nil {
		m.addBan(ban)
	}
}
