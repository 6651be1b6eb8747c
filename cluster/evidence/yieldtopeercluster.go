package evidence

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Members that are in contact must not write to two different PostgreSQL clusters for one shard. This file decides which member stops
// writing.

// peerCluster is the cluster that another member serves, known from the last primary that it has reported.
type peerCluster struct {
	observer           Boot
	member             string
	primary            netip.AddrPort
	primaryObservation role.Observation // of the primary
	electionTag        uint64           // see Seat.Tag
	confidence         role.ClusterChoiceConfidence
	confidenceSeq      uint64    // the Seq of the report that confidence comes from
	primarySeq         uint64    // the Seq of the report that primary comes from
	hasDroppedPrimary  bool      // the member has reported since that the host is no longer its primary
	primaryReportedAt  time.Time // when the member last reported that primary as its own
	lastReportAt       time.Time // when it last reported anything about the shard
	// yieldReason is set once this member has yielded to the other member's cluster. It stays set while the other member is merely between
	// two primaries. Otherwise each failover in that cluster would let this member write to the wrong cluster.
	yieldReason string
	// wasYieldedTo is set once yieldReason has been set.
	wasYieldedTo bool
}

// recordPeerCluster notes what another member's observation shows about the cluster that it serves. The observed host need not be one of
// this member's hosts.
func (j *Judge) recordPeerCluster(e PeerObserved) {
	r := e.Record
	if r.Kind != Observed || !r.At.After(j.ordered) {
		return
	}
	seated := r.Seat != 0 && r.Observation.SystemID != 0
	i := slices.IndexFunc(j.choices, func(c *peerCluster) bool { return c.observer == r.Observer })
	if i < 0 && (!seated || len(j.choices) >= maxSeats) {
		return
	}
	if i < 0 {
		i = len(j.choices)
		j.choices = append(j.choices, &peerCluster{observer: r.Observer})
	}
	c := j.choices[i]
	if r.At.After(c.lastReportAt) {
		c.lastReportAt = r.At
	}
	// The reports about different hosts are sent at different times, so only Seq shows which confidence is the latest.
	if r.Seq > c.confidenceSeq {
		c.confidenceSeq = r.Seq
		c.member = e.Member
		c.confidence = r.Opinion.Confidence
	}
	switch {
	case r.Seq < c.primarySeq: // Packets that have waited in a socket are read in any order, and all look new.
	case seated:
		c.primarySeq = r.Seq
		c.primary = r.Host
		c.primaryObservation = r.Observation
		c.electionTag = r.Seat
		c.primaryReportedAt = r.At
		c.hasDroppedPrimary = false
	case !seated && r.Host == c.primary:
		c.hasDroppedPrimary = true
	}
}

// isReportExpired reports whether a report made at the given time is too old for the election.
func (j *Judge) isReportExpired(at time.Time) bool {
	return j.now.Sub(at) >= cmp.Or(j.silence, seatFor)
}

// peerHasActivePrimary reports whether the other member currently sends writes to c.primary.
func (j *Judge) peerHasActivePrimary(c *peerCluster) bool {
	return !c.hasDroppedPrimary && !j.isReportExpired(c.primaryReportedAt)
}

// resolveClusterConflict decides whether this member must yield, which means stop writing, because another member serves another PostgreSQL
// cluster for the shard. If so, it returns a Seat that describes that member's primary. Otherwise it returns the zero Seat.
//
// It first emits FleetAgrees if this member was away during an operator's FORGET, but a member that has missed none serves the same
// cluster.
func (j *Judge) resolveClusterConflict() Seat {
	j.choices = slices.DeleteFunc(j.choices, func(c *peerCluster) bool { return j.isReportExpired(c.lastReportAt) })
	if j.standing == role.MissedForget && slices.ContainsFunc(j.choices, j.peerConfirmsOurCluster) {
		j.standing = role.SystemIDUnconfirmed // until the election reports the actual confidence
		j.emit(FleetAgrees{})
	}
	var winner *peerCluster
	for _, c := range j.choices {
		switch {
		case !j.foreign(c.primaryObservation.SystemID), c.confidence == role.YieldedToOtherCluster:
			c.yieldReason = ""
		case j.peerHasActivePrimary(c):
			c.yieldReason = j.reasonToYieldTo(c)
			c.wasYieldedTo = c.wasYieldedTo || c.yieldReason != ""
		}
		if c.yieldReason != "" && (winner == nil || c.lastReportAt.After(winner.lastReportAt)) {
			winner = c
		}
	}
	if winner == nil {
		return Seat{}
	}
	return Seat{Host: j.name(winner.primary), Timeline: winner.primaryObservation.Timeline, Tag: winner.electionTag, Started: winner.primaryObservation.Started,
		At: winner.lastReportAt, Member: winner.member, Cluster: winner.primaryObservation.SystemID, Reason: winner.yieldReason}
}

// settleYield emits YieldOver if this member yields to nobody, and that is not just because the others are silent. It runs after settleSeat,
// so that the election has dropped the other cluster's seat by then.
func (j *Judge) settleYield() {
	showsNoReason := func(c *peerCluster) bool {
		hasStoppedToo := c.wasYieldedTo && c.confidence == role.YieldedToOtherCluster
		return hasStoppedToo || j.peerHasActivePrimary(c) && c.confidence < role.MissedForget
	}
	if j.yielded && j.seat.Cluster == 0 && slices.ContainsFunc(j.choices, showsNoReason) {
		j.yielded = false
		j.emit(YieldOver{})
	}
}

// peerConfirmsOurCluster reports whether the other member writes to the same PostgreSQL cluster as this member, and has not been away
// during an operator's FORGET command.
func (j *Judge) peerConfirmsOurCluster(c *peerCluster) bool {
	return j.peerHasActivePrimary(c) && c.primaryObservation.SystemID == j.floor.SystemID && c.confidence < role.MissedForget
}

// reasonToYieldTo returns why this member must stop writing in favour of a member that serves another PostgreSQL cluster, or "" if the
// other member must stop. Both members apply the same rules, so at least one of them stops.
func (j *Judge) reasonToYieldTo(c *peerCluster) string {
	missed, otherMissed := j.standing == role.MissedForget, c.confidence == role.MissedForget
	switch {
	case missed && !otherMissed:
		return "this member was absent when FORGET was run, so its hosts may be those from before a cutover"
	case otherMissed && !missed:
		return ""
	case j.countServersInCluster(c.primaryObservation.SystemID) > j.countServersInCluster(j.floor.SystemID):
		return "more of this member's hosts belong to that cluster than to its own"
	case c.confidence < j.standing:
		return "only one server has reported this member's system identifier"
	case c.confidence > j.standing:
		return ""
	}
	ownIsEarlier := j.ownSeat != 0 && cmp.Or(cmp.Compare(j.ownSeat, c.electionTag), cmp.Compare(j.floor.SystemID, c.primaryObservation.SystemID)) < 0
	if ownIsEarlier {
		return ""
	}
	return "that member had its primary first"
}

// countServersInCluster counts the servers whose last answer had the system identifier id. A server with two addresses counts once.
func (j *Judge) countServersInCluster(id uint64) (n int) {
	for i, h := range j.hosts {
		if h.last.SystemID == id && !slices.ContainsFunc(j.hosts[:i], func(other *host) bool { return other.last.SameServer(h.last) }) {
			n++
		}
	}
	return n
}
