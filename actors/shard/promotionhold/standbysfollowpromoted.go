package promotionhold

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// Somebody must reconfigure the old primary's standbys to make them follow a promoted server, and nobody does that by accident. So a hold
// ends when most of these standbys follow the promoted server. A monitor without privileges sees a standby's new timeline only minutes
// later, so this file compares WAL positions: a streaming standby is at a position that its upstream server has just passed.

const (
	// healthyStandbyLag is how far a healthy standby may be behind its upstream server. Within so short a time, even two busy servers are
	// seldom at the same WAL position.
	healthyStandbyLag = 250 * time.Millisecond
	// slowStandbyLag is how far a standby on a slow link may be behind its upstream server. Such a standby counts only while its position
	// advances.
	slowStandbyLag = 4 * time.Second
	// minFollowDuration is how long the positions of a standby and its upstream server must agree. A busy server passes the position of any
	// standby that is stuck, but only once.
	minFollowDuration = time.Second
	// minCascadeAge is how long a standby without a WAL receiver must have had WAL senders before they count as a cascade. A cluster
	// manager may point the other standbys at a standby just before its promotion is complete.
	minCascadeAge = time.Second
	// observationRetention is how long a host's recent observations are kept. It allows for the longest interval between probes.
	observationRetention = slowStandbyLag + minFollowDuration + 2*time.Second
)

// oldPrimaryFollows reports whether the old primary streams from the promoted server. The old primary has then given up any commits that
// the promoted server lacks.
func (c *PendingPromotion) oldPrimaryFollows(sh *ShardSnapshot, promoted *Server) bool {
	old := sh.Servers.Find(c.lastPrimary(sh))
	return old != nil && sh.Servers.becameStandbyOf(old, promoted, c.seenAt)
}

// LastPrimaryIsStandbyOf reports whether this member's last primary has become a standby of the given server, which is banned from being
// elected. That is a reason to lift the ban. It corresponds to oldPrimaryFollows, for a server that has no pending promotion.
func (sh *ShardSnapshot) LastPrimaryIsStandbyOf(barred *Server) bool {
	old := sh.Servers.Find(sh.OwnPrimary.Host)
	if old == nil {
		return false
	}
	// Without WAL positions, only the last primary's timeline shows that it does not stream from a standby on the history that the operator
	// chose.
	showsSource := barred.LastObservation.Flushed != 0 || old.LastObservation.Timeline == barred.LastObservation.Timeline
	return showsSource && sh.Servers.becameStandbyOf(old, barred, old.LastWritable.Asked)
}

// becameStandbyOf reports whether a former primary (the parameter old) streams from another server (the parameter to). It was the primary
// until primaryUntil.
func (l Servers) becameStandbyOf(old, to *Server, primaryUntil time.Time) bool {
	// The old primary's address may lead to a different standby by now, such as a standby that has always replicated from the promoted
	// server.
	return l.streamsFrom(old, to) && !slices.ContainsFunc(l, func(s *Server) bool {
		return s != old && s.LastObservation.SameServer(old.LastObservation) && s.standbySince.Before(primaryUntil)
	})
}

// lastPrimary returns the host that was the primary before the promotion, or "". That host need not have answered this process.
func (c *PendingPromotion) lastPrimary(sh *ShardSnapshot) role.Host {
	for _, p := range []ElectedPrimary{sh.OwnPrimary, sh.PeerPrimary} {
		if c.oldPrimary == "" && c.replacesTimeline(sh, p.Timeline) {
			return p.Host
		}
	}
	return c.oldPrimary
}

// standbysFollow reports whether most of the old primary's direct standbys follow the promoted server. Cascaded standbys, which replicate
// from another standby, follow without being reconfigured, so they are not counted.
func (c *PendingPromotion) standbysFollow(sh *ShardSnapshot, promoted *Server) bool {
	var followers, others Servers
	mayBeCascaded := 0
	for _, s := range sh.Servers.standbys(sh.SystemID) {
		if !sh.Servers.streamsFrom(s, promoted) {
			others = append(others, s)
			continue
		}
		followers = append(followers, s)
		// The standby may have been given the address of a host in hostsAheadOfPromoted. It is therefore known not to be cascaded only if
		// all its addresses are in that list.
		wasNotAhead := func(h *Server) bool {
			return (h == s || h.LastObservation.SameServer(s.LastObservation)) && !slices.Contains(c.hostsAheadOfPromoted, h.Host)
		}
		if slices.ContainsFunc(sh.Servers, wasNotAhead) {
			mayBeCascaded++
		}
	}
	moved := followers.countDirectStandbys() - min(c.cascadeSizeOf(promoted), mayBeCascaded)
	return moved > others.countDirectStandbys()
}

// standbys are the servers of a cluster that were in recovery at their last answer. A server with several addresses is listed once.
func (l Servers) standbys(cluster uint64) (standbys Servers) {
	for _, h := range l {
		listed := slices.ContainsFunc(standbys, func(s *Server) bool { return s.LastObservation.SameServer(h.LastObservation) })
		if h.LastObservation.Verdict == role.InRecovery && h.LastObservation.SystemID == cluster && !listed {
			standbys = append(standbys, h)
		}
	}
	return standbys
}

// countDirectStandbys counts the standbys that do not replicate from another standby of the list. The result is at least 1 for a list that
// is not empty, even if running backups inflate the numbers of WAL senders.
func (l Servers) countDirectStandbys() int {
	n := len(l)
	for _, s := range l {
		n -= s.cascade.possible
	}
	return max(n, min(len(l), 1))
}

// cascadeSizeOf is how many standbys may have replicated from a promoted server before its promotion.
func (c *PendingPromotion) cascadeSizeOf(promoted *Server) int {
	if promoted.LastSeenAsStandby.IsZero() {
		return c.restoredCascadeSize
	}
	return promoted.cascade.possible
}

// largestCascade returns how many standbys may have replicated from the promoted server before its promotion. If no promotion is pending,
// it returns the most that are known to replicate from any one standby. A Fencepost process that starts later, and finds a server already
// promoted, must assume this number.
func (c *PendingPromotion) largestCascade(l Servers) int {
	largest := c.restoredCascadeSize
	for _, h := range l {
		switch {
		case h.LastObservation.Verdict.OutOfRecovery() && h.LastObservation.Timeline == c.timeline:
			largest = max(largest, h.cascade.possible)
		case h.LastObservation.Verdict == role.InRecovery && c.timeline == 0:
			largest = max(largest, h.cascade.confirmed) // cascade.possible rises briefly with each backup
		}
	}
	return largest
}

// streamsFrom reports whether the standby s streams from the promoted server. A single answer never proves that. A standby can get the new
// timeline from a WAL archive, and a WAL receiver that the old primary then rejects still lives for a few milliseconds.
func (l Servers) streamsFrom(s, promoted *Server) bool {
	return l.streamsFromWithinLag(s, promoted, healthyStandbyLag) || l.streamsFromWithinLag(s, promoted, slowStandbyLag)
}

func (l Servers) streamsFromWithinLag(s, promoted *Server, lag time.Duration) bool {
	var newest role.Observation
	for _, o := range slices.Backward(s.recentObservations) {
		if !isStreaming(o) {
			return false
		}
		if l.awaitsPositions(o, promoted) {
			continue
		}
		if !l.isOnlyPossibleUpstream(promoted, o, lag) {
			return false
		}
		if newest.Asked.IsZero() {
			newest = o
			continue
		}
		isLongEnough := o.Timeline == promoted.LastObservation.Timeline || newest.Asked.Sub(o.Asked) >= minFollowDuration
		if isLongEnough && (lag == healthyStandbyLag || newest.LSN > o.LSN) {
			return true
		}
	}
	return false
}

func isStreaming(o role.Observation) bool { return o.Receiver != 0 || o.HasWALReceiver() }

// couldBeUpstreamOf reports whether the host is a primary whose WAL the observed standby could receive.
func (h *Server) couldBeUpstreamOf(standby role.Observation) bool {
	return h.LastObservation.Verdict.OutOfRecovery() && h.LastObservation.SystemID == standby.SystemID && h.LastObservation.Timeline >= standby.Timeline
}

// awaitsPositions reports whether a standby's answer cannot be judged yet, because a possible upstream primary has not reported its WAL
// position since that answer.
func (l Servers) awaitsPositions(standby role.Observation, promoted *Server) bool {
	return slices.ContainsFunc(l, func(h *Server) bool {
		willAnswer := h == promoted || h.IsResponsive
		isEarlier := h.LastObservation.Flushed != 0 && h.LastObservation.Asked.Before(standby.Answered)
		return h.couldBeUpstreamOf(standby) && willAnswer && isEarlier
	})
}

// isOnlyPossibleUpstream reports whether the promoted server is the only primary that has WAL senders and was at the observed standby's WAL
// position.
func (l Servers) isOnlyPossibleUpstream(promoted *Server, standby role.Observation, lag time.Duration) bool {
	isSource := func(h *Server) bool {
		return h.couldBeUpstreamOf(standby) && !h.LastObservation.NoSenders && h.wasAtPositionOf(standby, lag)
	}
	isOtherSource := func(h *Server) bool {
		return h != promoted && !h.LastObservation.SameServer(promoted.LastObservation) && isSource(h)
	}
	return isSource(promoted) && !slices.ContainsFunc(l, isOtherSource)
}

// wasAtPositionOf reports whether the primary h passed the observed standby's WAL position at most lag before the standby's answer. It also
// returns true if h does not report its flush position.
func (h *Server) wasAtPositionOf(standby role.Observation, lag time.Duration) bool {
	before, after := h.LastObservation.Flushed, h.LastObservation.Flushed
	for _, o := range slices.Backward(h.recentObservations) {
		if !o.Asked.Before(standby.Answered) {
			after = o.Flushed
		}
		before = o.Flushed
		if standby.Asked.Sub(o.Answered) >= lag {
			break
		}
	}
	return after == 0 || before <= standby.LSN && standby.LSN <= after
}

// RecordWALPosition adds the host's last probe result to its recent observations, whose WAL positions show which server a standby streams
// from. They are kept only while a promotion is pending or the election holds back writes. A result of the promoted server also updates
// hostsAheadOfPromoted.
func (c *PendingPromotion) RecordWALPosition(sh *ShardSnapshot, h *Server) {
	if c.timeline == 0 && !sh.WritesAreHeld {
		h.recentObservations = nil
		return
	}
	last := h.LastObservation
	h.recentObservations = slices.DeleteFunc(h.recentObservations, func(o role.Observation) bool {
		return o.Verdict != last.Verdict || !o.Started.Equal(last.Started) || last.Asked.Sub(o.Asked) > observationRetention
	})
	h.recentObservations = append(h.recentObservations, last)
	if last.Verdict.OutOfRecovery() && last.Timeline == c.timeline && h.Host == sh.PromotedHost {
		c.recordHostsAhead(sh.Servers, last)
	}
}

// recordHostsAhead takes a probe result of the promoted server. It adds to hostsAheadOfPromoted each host whose recentObservations show
// a higher WAL position from before that probe was sent.
func (c *PendingPromotion) recordHostsAhead(l Servers, promoted role.Observation) {
	hadMore := func(o role.Observation) bool { return !o.Answered.After(promoted.Asked) && o.LSN > promoted.LSN }
	for _, h := range l {
		if slices.ContainsFunc(h.recentObservations, hadMore) && !slices.Contains(c.hostsAheadOfPromoted, h.Host) {
			c.hostsAheadOfPromoted = append(c.hostsAheadOfPromoted, h.Host)
		}
	}
}

// UpdateStandbyAndCascadeHistory takes a probe result o that shows h in recovery. It updates since when h has been a standby, and the estimate of
// how many standbys replicate from h. It must be called before o becomes the host's LastObservation.
func (l Servers) UpdateStandbyAndCascadeHistory(h *Server, o role.Observation) {
	if h.LastObservation.Verdict.OutOfRecovery() {
		h.cascade = cascadeEstimate{}
	}
	if o.Receiver != h.LastObservation.Receiver || !o.Started.Equal(h.LastObservation.Started) {
		h.receiverSince = o.Answered
	}
	if o.Senders != h.LastObservation.Senders {
		h.cascade.changedAt = o.Answered
	}
	if o.Senders == 0 {
		h.cascade.emptyAt = o.Asked
	}
	others := slices.DeleteFunc(slices.Clone(l), func(s *Server) bool {
		return s == h || s.LastObservation.SameServer(o) || s.LastObservation.Verdict.OutOfRecovery()
	})
	areSendersNew := o.Senders > 0 && o.Asked.Sub(h.cascade.emptyAt) < minCascadeAge
	mayBePromoting := !isStreaming(o)
	if !areSendersNew || !mayBePromoting {
		h.cascade.update(o.Senders, others)
	}
	if !o.Started.Equal(h.standbyStartTime) {
		h.standbySince = o.Asked
	}
	h.LastSeenAsStandby = o.Asked
	h.standbyStartTime = o.Started
}

// cascadeEstimate estimates, from a standby's WAL senders, how many other standbys replicate from it. A backup uses WAL senders too, and a
// role without privileges cannot see whom they serve.
type cascadeEstimate struct {
	possible  int       // how many of the listed standbys may replicate from it
	confirmed int       // of these, how many were seen to stream while it had a sender for them
	changedAt time.Time // when the number of its senders last changed
	emptyAt   time.Time // when it last had none
}

// update recomputes the estimate from the current number of WAL senders, and from what the other listed standbys have shown since that
// number changed.
func (c *cascadeEstimate) update(senders int, others Servers) {
	var mayBeAttached, mayReturn, unknown int
	for _, s := range others {
		isOlderThanSenders := s.LastObservation.Receiver != 0 && s.receiverSince.Before(c.emptyAt)
		switch {
		case s.LastObservation.Asked.IsZero(), !s.LastObservation.Asked.After(c.changedAt):
			unknown++
			mayReturn++
		case !isStreaming(s.LastObservation):
			mayReturn++
		case !isOlderThanSenders:
			mayBeAttached++
		}
	}
	attached := min(senders, mayBeAttached)
	c.confirmed = max(attached, min(c.confirmed, attached+mayReturn))
	c.possible = max(c.confirmed, min(senders, mayBeAttached+unknown))
}
