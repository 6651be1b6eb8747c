package evidence

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/role"
)

// Members that hear each other must not write to two clusters. This file decides which of them stops.

// choice is the cluster that another member serves, known from the last primary that it has reported.
type choice struct {
	observer Boot
	member   string
	primary  netip.AddrPort
	seen     role.Observation // of the primary
	tag      uint64           // see Seat
	standing role.Standing
	seq      uint64    // of the report that standing is from
	seatSeq  uint64    // of the report that primary is from
	vacant   bool      // the member has reported since that the host is no longer its primary
	seatedAt time.Time // when the member last reported that primary as its own
	heardAt  time.Time // when it last reported anything about the shard
	// yieldReason is set once this member has given way. It lasts while the other member is merely between two primaries, or each
	// failover there would let writes through to the wrong cluster here.
	yieldReason string
}

// keepChoice notes what an observation of another member says about that member's cluster. The host need not be listed here.
func (j *Judge) keepChoice(e PeerObserved) {
	r := e.Record
	if r.Kind != Observed || !r.At.After(j.ordered) {
		return
	}
	seated := r.Seat != 0 && r.Observation.SystemID != 0
	i := slices.IndexFunc(j.choices, func(c *choice) bool { return c.observer == r.Observer })
	if i < 0 && (!seated || len(j.choices) >= maxSeats) {
		return
	}
	if i < 0 {
		i = len(j.choices)
		j.choices = append(j.choices, &choice{observer: r.Observer})
	}
	c := j.choices[i]
	if r.At.After(c.heardAt) {
		c.heardAt = r.At
	}
	// Reports about different hosts are sent when those were asked, so only their numbers tell which standing is the latest.
	if r.Seq > c.seq {
		c.seq = r.Seq
		c.member = e.Member
		c.standing = r.Opinion.Standing
	}
	switch {
	case r.Seq < c.seatSeq: // packets that have waited in a socket are read in any order, and all look new
	case seated:
		c.seatSeq = r.Seq
		c.primary, c.seen, c.tag, c.seatedAt = r.Host, r.Observation, r.Seat, r.At
		c.vacant = false
	case !seated && r.Host == c.primary:
		c.vacant = true
	}
}

// expired reports whether a report of that time is too old for the election.
func (j *Judge) expired(at time.Time) bool {
	return j.now.Sub(at) >= cmp.Or(j.silence, seatFor)
}

// sits reports whether the member sends writes to its primary now.
func (j *Judge) sits(c *choice) bool { return !c.vacant && !j.expired(c.seatedAt) }

// settleChoices returns the seat of a member to whose cluster this member has to give way, and the zero Seat if there is none.
func (j *Judge) settleChoices() Seat {
	j.choices = slices.DeleteFunc(j.choices, func(c *choice) bool { return j.expired(c.heardAt) })
	if j.standing == role.MissedForget && slices.ContainsFunc(j.choices, j.vouches) {
		j.standing = role.Unconfirmed // until the election has said what it is
		j.emit(FleetAgrees{})
	}
	var winner *choice
	for _, c := range j.choices {
		switch {
		case !j.foreign(c.seen.SystemID), c.standing == role.Stopped:
			c.yieldReason = ""
		case j.sits(c):
			c.yieldReason = j.whyYield(c)
		}
		if c.yieldReason != "" && (winner == nil || c.heardAt.After(winner.heardAt)) {
			winner = c
		}
	}
	if winner == nil {
		return Seat{}
	}
	return Seat{Host: j.name(winner.primary), Timeline: winner.seen.Timeline, Tag: winner.tag, Started: winner.seen.Started,
		At: winner.heardAt, Member: winner.member, Cluster: winner.seen.SystemID, Reason: winner.yieldReason}
}

// vouches reports whether a member that has missed no FORGET serves this member's cluster.
func (j *Judge) vouches(c *choice) bool {
	return j.sits(c) && c.seen.SystemID == j.floor.SystemID && c.standing < role.MissedForget
}

// whyYield says why this member gives way to one that serves another cluster, and is "" if the other one has to. Both members compare
// the same facts, so one of them gives way.
func (j *Judge) whyYield(c *choice) string {
	missed, otherMissed := j.standing == role.MissedForget, c.standing == role.MissedForget
	switch {
	case missed && !otherMissed:
		return "this member was absent when FORGET was run, so its hosts may be those from before a cutover"
	case otherMissed && !missed:
		return ""
	case j.servers(c.seen.SystemID) > j.servers(j.floor.SystemID):
		return "more of this member's hosts belong to that cluster than to its own"
	case c.standing < j.standing:
		return "only one server has reported this member's system identifier"
	case c.standing > j.standing:
		return ""
	}
	ownIsEarlier := j.ownSeat != 0 && cmp.Or(cmp.Compare(j.ownSeat, c.tag), cmp.Compare(j.floor.SystemID, c.seen.SystemID)) < 0
	if ownIsEarlier {
		return ""
	}
	return "that member had its primary first"
}

// servers counts those whose last answer named a cluster. Two addresses of one server are one.
func (j *Judge) servers(id uint64) (n int) {
	for i, h := range j.hosts {
		if h.last.SystemID == id && !slices.ContainsFunc(j.hosts[:i], func(other *host) bool { return other.last.SameServer(h.last) }) {
			n++
		}
	}
	return n
}
