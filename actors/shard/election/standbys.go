package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// Somebody must reconfigure the old primary's standbys to make them follow a promoted server, and nobody does that by accident. So a
// hold ends when most of them have gone over. A monitor without privileges sees a standby's new timeline only minutes later, so this
// file goes by WAL positions: a standby that streams is where its upstream server has just been.

const (
	// shortLag is how far a healthy standby is behind its upstream server. Within it, even two busy servers are seldom at one position.
	shortLag = 250 * time.Millisecond
	// longLag is the same for a standby on a slow link. Such a standby counts only while it advances.
	longLag = 4 * time.Second
	// followsFor is how long the positions must agree. A busy server passes the position of any standby that is stuck, but only once.
	followsFor = time.Second
	// youngestCascade is how long a standby without a WAL receiver must have had WAL senders before they count. A cluster manager may
	// point the other standbys at it just before its promotion is over.
	youngestCascade = time.Second
	// answersKeptFor leaves room for the slowest pace of the probes.
	answersKeptFor = longLag + followsFor + 2*time.Second
)

// standbysWentOverTo reports whether most of the old primary's own standbys follow the promoted server. Standbys that replicate from
// another standby follow by themselves, so they are not counted.
func (m *Machine) standbysWentOverTo(promoted *host) bool {
	var followers, others hosts
	mayBeCascaded := 0
	for _, s := range m.hosts.standbys(m.floor.SystemID) {
		if !m.follows(s, promoted, shortLag) && !m.follows(s, promoted, longLag) {
			others = append(others, s)
			continue
		}
		followers = append(followers, s)
		if !slices.Contains(m.contest.overtakers, s.Host) {
			mayBeCascaded++
		}
	}
	moved := followers.branches() - min(m.cascadeOf(promoted), mayBeCascaded)
	return moved > others.branches()
}

// standbys are the servers of a cluster that were in recovery at their last answer. A server with several addresses is listed once.
func (l hosts) standbys(cluster uint64) (standbys hosts) {
	for _, h := range l.members() {
		listed := slices.ContainsFunc(standbys, func(s *host) bool { return s.named.SameServer(h.named) })
		if h.named.Verdict == role.InRecovery && h.named.SystemID == cluster && !listed {
			standbys = append(standbys, h)
		}
	}
	return standbys
}

// branches counts the standbys that do not replicate from another one of the list. At least one does not, whatever backups are running.
func (l hosts) branches() int {
	n := len(l)
	for _, s := range l {
		n -= s.cascade.size
	}
	return max(n, min(len(l), 1))
}

// cascadeOf is how many standbys may have replicated from a promoted server before its promotion.
func (m *Machine) cascadeOf(promoted *host) int {
	if promoted.standbyAt.IsZero() {
		return m.contest.cascaded
	}
	return promoted.cascade.size
}

// largestCascade is the cascade that a later process must assume for a server that it finds promoted.
func (m *Machine) largestCascade() int {
	largest := m.contest.cascaded
	for _, h := range m.hosts {
		switch {
		case h.named.Verdict.OutOfRecovery() && h.named.Timeline == m.contest.timeline:
			largest = max(largest, h.cascade.size)
		case h.named.Verdict == role.InRecovery && m.contest.timeline == 0:
			largest = max(largest, h.cascade.seen) // its size rises for a moment with each backup
		}
	}
	return largest
}

// follows reports whether a standby streams from the promoted server. One answer never shows that: a standby can get the new timeline
// from a WAL archive, and a WAL receiver that the old primary then turns away lives for a few milliseconds.
func (m *Machine) follows(s, promoted *host, lag time.Duration) bool {
	var newest role.Observation
	for _, o := range slices.Backward(s.recent) {
		if !streams(o) {
			return false
		}
		if m.awaitsPositions(o, promoted) {
			continue
		}
		if !m.isOnlySource(promoted, o, lag) {
			return false
		}
		if newest.Asked.IsZero() {
			newest = o
			continue
		}
		isLongEnough := o.Timeline == promoted.named.Timeline || newest.Asked.Sub(o.Asked) >= followsFor
		if isLongEnough && (lag == shortLag || newest.LSN > o.LSN) {
			return true
		}
	}
	return false
}

func streams(o role.Observation) bool { return o.Receiver != 0 || o.HasWALReceiver() }

// mayFeed reports whether the host is a primary whose WAL the standby of an answer could receive.
func (h *host) mayFeed(standby role.Observation) bool {
	return h.named.Verdict.OutOfRecovery() && h.named.SystemID == standby.SystemID && h.named.Timeline >= standby.Timeline
}

// awaitsPositions reports whether a standby's answer cannot be judged yet, because a primary has still to say where it was by then.
func (m *Machine) awaitsPositions(standby role.Observation, promoted *host) bool {
	return slices.ContainsFunc(m.hosts, func(h *host) bool {
		willAnswer := h == promoted || m.isResponsive(h)
		return h.mayFeed(standby) && willAnswer && h.named.Flushed != 0 && h.named.Asked.Before(standby.Answered)
	})
}

// isOnlySource reports whether the promoted server, and no other primary, has WAL senders and was at the position of a standby's answer.
func (m *Machine) isOnlySource(promoted *host, standby role.Observation, lag time.Duration) bool {
	isSource := func(h *host) bool { return h.mayFeed(standby) && !h.named.NoSenders && h.wasAt(standby, lag) }
	isOtherSource := func(h *host) bool { return h != promoted && !h.named.SameServer(promoted.named) && isSource(h) }
	return isSource(promoted) && !slices.ContainsFunc(m.hosts, isOtherSource)
}

// wasAt reports whether a primary had flushed up to a standby's position at most lag before that answer, or does not say.
func (h *host) wasAt(standby role.Observation, lag time.Duration) bool {
	before, after := h.named.Flushed, h.named.Flushed
	for _, o := range slices.Backward(h.recent) {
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

// notePosition keeps the host's last answer while a promotion is unsettled.
func (m *Machine) notePosition(h *host) {
	if m.contest.timeline == 0 {
		h.recent = nil
		return
	}
	last := h.named
	h.recent = slices.DeleteFunc(h.recent, func(o role.Observation) bool {
		return o.Verdict != last.Verdict || !o.Started.Equal(last.Started) || last.Asked.Sub(o.Asked) > answersKeptFor
	})
	h.recent = append(h.recent, last)
	if last.Verdict.OutOfRecovery() && last.Timeline == m.contest.timeline && h.Host == m.floorHost {
		m.noteOvertakers(last)
	}
}

// noteOvertakers remembers the servers that had more WAL than the promoted one has in a later answer.
func (m *Machine) noteOvertakers(promoted role.Observation) {
	hadMore := func(o role.Observation) bool { return !o.Answered.After(promoted.Asked) && o.LSN > promoted.LSN }
	for _, h := range m.hosts {
		if slices.ContainsFunc(h.recent, hadMore) && !slices.Contains(m.contest.overtakers, h.Host) {
			m.contest.overtakers = append(m.contest.overtakers, h.Host)
		}
	}
}

// noteStandby takes an answer in recovery, before that becomes the host's last one.
func (m *Machine) noteStandby(h *host, o role.Observation) {
	if h.named.Verdict.OutOfRecovery() {
		h.cascade = cascade{}
	}
	if o.Receiver != h.named.Receiver || !o.Started.Equal(h.named.Started) {
		h.receiverSince = o.Answered
	}
	if o.Senders != h.named.Senders {
		h.cascade.changedAt = o.Answered
	}
	if o.Senders == 0 {
		h.cascade.emptyAt = o.Asked
	}
	others := slices.DeleteFunc(m.hosts.members(), func(s *host) bool {
		return s == h || s.named.SameServer(o) || s.named.Verdict.OutOfRecovery()
	})
	areSendersNew := o.Senders > 0 && o.Asked.Sub(h.cascade.emptyAt) < youngestCascade
	mayBePromoting := !streams(o)
	if !areSendersNew || !mayBePromoting {
		h.cascade.count(o.Senders, others)
	}
	h.standbyAt = o.Asked
	h.standbyRun = o.Started
}

// cascade is what is known of the WAL senders of a standby. A backup has them too, and no role without privileges can tell whose they are.
type cascade struct {
	size      int       // how many of the listed standbys may replicate from it
	seen      int       // of these, how many were seen to stream while it had a sender for them
	changedAt time.Time // when the number of its senders last changed
	emptyAt   time.Time // when it last had none
}

// count sets the size from the present number of senders, and from what the other listed standbys have shown since that changed.
func (c *cascade) count(senders int, others hosts) {
	var mayBeAttached, mayReturn, unknown int
	for _, s := range others {
		isOlderThanSenders := s.named.Receiver != 0 && s.receiverSince.Before(c.emptyAt)
		switch {
		case s.named.Asked.IsZero(), !s.named.Asked.After(c.changedAt):
			unknown++
			mayReturn++
		case !streams(s.named):
			mayReturn++
		case !isOlderThanSenders:
			mayBeAttached++
		}
	}
	attached := min(senders, mayBeAttached)
	c.seen = max(attached, min(c.seen, attached+mayReturn))
	c.size = max(c.seen, min(senders, mayBeAttached+unknown))
}
