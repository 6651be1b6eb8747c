package connquota

import (
	"encoding/binary"
	"slices"

	"fencepost/internal/fairshare"
)

// allocation is the working state of one call of Rebalance. It describes the group, which is this member and the members that answer it.
type allocation struct {
	now               ProcessTime
	peerReports       []*ClaimReport
	ownIndex          int // this member's position in the group, so that all members break ties alike
	silentPeerReports []*ClaimReport
	groupDigest       uint64

	fleetLimit           int
	ownSlotCount         int // the group's part of the limit, as this member computes it
	groupSlots           int // the lowest ownSlotCount in the group
	equalShare           int
	quarterShare         int // a quarter of an equal share, and at least 1
	slotsForMissing      int // the rest of the limit, which is set aside for the members outside the group
	minTarget, maxTarget int // the bounds of this member's target
	// confirmedUpTo is the time up to which the whole group has acknowledged this member's claims.
	confirmedUpTo ProcessTime
}

// serverQuota is this member's quota of connections to one server.
type serverQuota struct {
	usableSlots    int         // how many connections this member may have
	claimedSlots   int         // usableSlots plus any increase that is not confirmed yet
	raisedAt       ProcessTime // when the unconfirmed increase was claimed
	overQuotaSince ProcessTime // since when this member has held more than usableSlots, or 0
	extraSlot      extraSlotGrant
}

func (l *Allocator) newAllocation(now ProcessTime, fleet FleetState) *allocation {
	g := &allocation{now: now, confirmedUpTo: now, fleetLimit: fleet.MaxServerConnections, maxTarget: fleet.MaxServerConnections}
	// Boot identifiers are random, so their sum will do as a digest.
	g.groupDigest = binary.BigEndian.Uint64(l.self[:])
	position, _ := l.searchPeer(l.self)
	for i, p := range l.peers {
		switch {
		case p.isInGroup(now):
			g.peerReports = append(g.peerReports, p.report)
			g.groupDigest += binary.BigEndian.Uint64(p.Boot[:])
			if p.ackedUpTo < l.reportVersion {
				g.confirmedUpTo = min(g.confirmedUpTo, p.ackedUpTo)
			}
			if i < position {
				g.ownIndex++
			}
		case !p.hasClaimExpired(now):
			g.silentPeerReports = append(g.silentPeerReports, p.report)
		}
	}

	size := 1 + len(l.peers) + fleet.UnknownMembers - fleet.ReplacedMembers
	g.ownSlotCount = fleet.MaxServerConnections * (1 + len(g.peerReports)) / size
	g.groupSlots = g.ownSlotCount
	for _, s := range g.peerReports {
		if s.GroupDigest == g.groupDigest {
			g.groupSlots = min(g.groupSlots, s.GroupSlots)
		}
	}
	g.equalShare = fleet.MaxServerConnections / size
	// quarterShare and slotsForMissing derive from groupSlots, so that all members agree on them even while their limits differ.
	members := 1 + len(g.peerReports)
	g.quarterShare = max(1, g.groupSlots/members/4)
	g.slotsForMissing = g.groupSlots * (size - members) / members
	if now >= startupWait || g.equalShare == 0 {
		g.minTarget = 1
	}

	// The members must agree on the group. Two members that cannot reach each other could both take the slots that a third leaves
	// unclaimed.
	isAgreed := !slices.ContainsFunc(g.peerReports, func(s *ClaimReport) bool { return s.GroupDigest != g.groupDigest })
	switch {
	case isAgreed:
		l.agreedAt = now
	case now-l.agreedAt < disagreementGrace:
		g.confirmedUpTo = 0
	default:
		g.maxTarget = g.equalShare
	}
	if fleet.IsJoining {
		g.maxTarget = 0
	}
	return g
}

// adjustQuota moves this member's quota at one server towards its target. It returns the new quota, and the claim to report to the other
// members.
func (g *allocation) adjustQuota(a serverQuota, server string, load ServerLoad) (serverQuota, ServerClaim) {
	// Until the caller has put a lower limit in force, the pools can still open as many connections as the old limit allowed.
	occupied := max(load.Held, min(a.usableSlots, g.fleetLimit))
	parts := make([]ServerClaim, 0, len(g.peerReports)+1)
	for _, s := range g.peerReports {
		part := s.ForServer(server)
		if g.reservesUnusedQuarterShare(part) {
			part.Reserved = 0
		}
		parts = append(parts, part)
	}
	own := ServerClaim{Demand: load.Demand, ListenDemand: load.ListenDemand}
	parts = slices.Insert(parts, g.ownIndex, own)
	targets := g.targetShares(parts)
	targets[g.ownIndex] = min(targets[g.ownIndex], g.maxTarget)
	a.extraSlot = g.nextExtraSlotGrant(a.extraSlot, load, targets[g.ownIndex], parts)
	if a.extraSlot.totalSlots > 0 {
		own.Reserved = a.extraSlot.totalSlots
		parts[g.ownIndex] = own
		targets = g.targetShares(parts)
		targets[g.ownIndex] = a.extraSlot.totalSlots
	}
	a.usableSlots = max(g.minTarget, min(a.usableSlots, targets[g.ownIndex]))
	a.claimedSlots = max(g.minTarget, min(a.claimedSlots, targets[g.ownIndex]))

	parts[g.ownIndex].Claim = a.claimedSlots
	unclaimed := g.unclaimedSlots(server, parts) + g.slotsBorrowedFromMissing(targets)
	switch {
	case unclaimed < 0:
		a.claimedSlots = a.usableSlots
	case g.confirmedUpTo >= a.raisedAt:
		a.usableSlots = a.claimedSlots
	}
	if a.claimedSlots == a.usableSlots {
		a.raisedAt = 0
		if rise := claimIncreases(unclaimed, parts, targets)[g.ownIndex]; rise > 0 {
			a.claimedSlots += rise
			a.raisedAt = g.now
		}
	}

	own.Claim = max(a.claimedSlots, occupied)
	switch {
	case load.Held <= a.usableSlots:
		a.overQuotaSince = 0
	case a.overQuotaSince == 0:
		a.overQuotaSince = g.now
	case g.now-a.overQuotaSince >= overQuotaGrace:
		own.Reserved = max(own.Reserved, load.Held)
	}
	return a, own
}

// reservesUnusedQuarterShare reports whether a member has reserved connection slots only because every member is guaranteed a quarter of an
// equal share, and not because of its demand. Version 0.7 does that. Such slots must stay available for an extraSlotGrant.
func (g *allocation) reservesUnusedQuarterShare(part ServerClaim) bool {
	return part.Demand < part.Reserved && part.Reserved <= g.quarterShare+part.ListenDemand
}

// targetShares returns how many connection slots each member of the group should have, given each member's demand and reservation in parts.
// If a member has reserved more than it would get, its reservation is its target, and the other members divide the rest. This member's own
// entry in parts does not reserve the connections that it cannot close, so that it goes on closing connections.
func (g *allocation) targetShares(parts []ServerClaim) []int {
	kept := make([]int, len(parts))
	for {
		targets := g.divideByDemand(parts, kept)
		isSettled := true
		for i, part := range parts {
			if part.Reserved > targets[i] {
				kept[i] = part.Reserved
				isSettled = false
			}
		}
		if isSettled {
			return targets
		}
	}
}

// divideByDemand returns each member's target number of connection slots. A member with a reservation, as listed in the parameter kept,
// gets the slots that it has reserved. The others first get a quarter of an equal share each, if necessary from the slots set aside for
// members that do not answer. They then divide the rest of the group's slots by demand. Slots that nobody wants are spread evenly, as
// headroom for a burst.
func (g *allocation) divideByDemand(parts []ServerClaim, kept []int) []int {
	targets := slices.Clone(kept)
	left := g.groupSlots - sum(kept)
	grant := func(places int, wantedBy func(ServerClaim) int) {
		lacking := make([]int, len(parts))
		for i, part := range parts {
			if kept[i] == 0 {
				lacking[i] = wantedBy(part) - targets[i]
			}
		}
		for i, n := range fairshare.Divide(places, lacking) {
			targets[i] += n
			left -= n
		}
	}
	// A slot that is lent to a long transaction does not come back in time, so even an idle member gets a few slots.
	grant(left+g.slotsForMissing, func(ServerClaim) int { return g.quarterShare })
	// A listener cannot wait for its turn as a query can, so listeners come first. They get at most half of the remaining slots, so that
	// they cannot starve all queries.
	grant(left/2, func(p ServerClaim) int { return g.quarterShare + p.ListenDemand })
	grant(left, func(p ServerClaim) int { return p.Demand })
	for i := range targets {
		targets[i] += max(left, 0) / len(targets)
	}
	return targets
}

// slotsBorrowedFromMissing returns how many connection slots the targets take from those set aside for members that do not answer. It is 0
// unless clients hold on to nearly all slots of the members that do answer.
func (g *allocation) slotsBorrowedFromMissing(targets []int) int {
	return min(max(sum(targets)-g.groupSlots, 0), g.slotsForMissing)
}

func sum(numbers []int) (total int) {
	for _, n := range numbers {
		total += n
	}
	return total
}

// unclaimedSlots returns how many of the group's connection slots at a server nobody claims. For a member that has stopped answering, only
// the part of its claim above an equal share is subtracted. The result is negative if the claims add up to too much.
func (g *allocation) unclaimedSlots(server string, parts []ServerClaim) int {
	left := g.groupSlots
	for _, part := range parts {
		left -= part.Claim
	}
	for _, s := range g.silentPeerReports {
		left -= max(0, s.ForServer(server).Claim-g.equalShare)
	}
	return left
}

// claimIncreases divides the unclaimed slots among the members that are below their targets. If each member claimed all unclaimed slots,
// they would all have to withdraw their claims.
func claimIncreases(unclaimed int, parts []ServerClaim, targets []int) []int {
	lacking := make([]int, len(parts))
	for i, part := range parts {
		lacking[i] = targets[i] - part.Claim
	}
	return fairshare.Divide(unclaimed, lacking)
}
