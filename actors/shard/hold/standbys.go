package hold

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

// oldPrimaryFollows reports whether the old primary streams from the promoted server. It has then given up whatever that one lacks.
func (c *Contest) oldPrimaryFollows(sh *Shard, promoted *Server) bool {
	old := sh.Servers.Find(c.lastPrimary(sh))
	return old != nil && sh.Servers.hasGoneOver(old, promoted, c.since)
}

// LastPrimaryFollows is the same for a barred server, which has no contest.
func (sh *Shard) LastPrimaryFollows(barred *Server) bool {
	old := sh.Servers.Find(sh.OwnPrimary.Host)
	if old == nil {
		return false
	}
	// Without positions, only its timeline tells that it does not stream from a standby of the history that the operator chose.
	showsSource := barred.Last.Flushed != 0 || old.Last.Timeline == barred.Last.Timeline
	return showsSource && sh.Servers.hasGoneOver(old, barred, old.Writable.Asked)
}

// hasGoneOver reports whether a server that was the primary until some time now streams from another.
func (l Servers) hasGoneOver(old, to *Server, primaryUntil time.Time) bool {
	// Its address may lead to another standby by now, such as one that has always replicated from the promoted server.
	return l.follows(old, to) && !slices.ContainsFunc(l, func(s *Server) bool {
		return s != old && s.Last.SameServer(old.Last) && s.standbySince.Before(primaryUntil)
	})
}

// lastPrimary is the host from which the promotion has taken the writes, or "". It need not have answered this process.
func (c *Contest) lastPrimary(sh *Shard) role.Host {
	for _, p := range []Primary{sh.OwnPrimary, sh.PeerPrimary} {
		if c.oldPrimary == "" && c.isReplaced(sh, p.Timeline) {
			return p.Host
		}
	}
	return c.oldPrimary
}

// standbysFollow reports whether most of the old primary's own standbys follow the promoted server. Standbys that replicate from
// another standby follow by themselves, so they are not counted.
func (c *Contest) standbysFollow(sh *Shard, promoted *Server) bool {
	var followers, others Servers
	mayBeCascaded := 0
	for _, s := range sh.Servers.standbys(sh.SystemID) {
		if !sh.Servers.follows(s, promoted) {
			others = append(others, s)
			continue
		}
		followers = append(followers, s)
		// The standby may have been given the address of an overtaker, so each of its addresses must be one.
		wasNotAhead := func(h *Server) bool {
			return (h == s || h.Last.SameServer(s.Last)) && !slices.Contains(c.overtakers, h.Host)
		}
		if slices.ContainsFunc(sh.Servers, wasNotAhead) {
			mayBeCascaded++
		}
	}
	moved := followers.branches() - min(c.cascadeOf(promoted), mayBeCascaded)
	return moved > others.branches()
}

// standbys are the servers of a cluster that were in recovery at their last answer. A server with several addresses is listed once.
func (l Servers) standbys(cluster uint64) (standbys Servers) {
	for _, h := range l {
		listed := slices.ContainsFunc(standbys, func(s *Server) bool { return s.Last.SameServer(h.Last) })
		if h.Last.Verdict == role.InRecovery && h.Last.SystemID == cluster && !listed {
			standbys = append(standbys, h)
		}
	}
	return standbys
}

// branches counts the standbys that do not replicate from another one of the list. At least one does not, whatever backups are running.
func (l Servers) branches() int {
	n := len(l)
	for _, s := range l {
		n -= s.cascade.size
	}
	return max(n, min(len(l), 1))
}

// cascadeOf is how many standbys may have replicated from a promoted server before its promotion.
func (c *Contest) cascadeOf(promoted *Server) int {
	if promoted.StandbyAt.IsZero() {
		return c.cascaded
	}
	return promoted.cascade.size
}

// largestCascade is the cascade that a later process must assume for a server that it finds promoted.
func (c *Contest) largestCascade(l Servers) int {
	largest := c.cascaded
	for _, h := range l {
		switch {
		case h.Last.Verdict.OutOfRecovery() && h.Last.Timeline == c.timeline:
			largest = max(largest, h.cascade.size)
		case h.Last.Verdict == role.InRecovery && c.timeline == 0:
			largest = max(largest, h.cascade.seen) // its size rises for a moment with each backup
		}
	}
	return largest
}

// follows reports whether a standby streams from the promoted server. One answer never shows that: a standby can get the new timeline
// from a WAL archive, and a WAL receiver that the old primary then turns away lives for a few milliseconds.
func (l Servers) follows(s, promoted *Server) bool {
	return l.followsWithin(s, promoted, shortLag) || l.followsWithin(s, promoted, longLag)
}

func (l Servers) followsWithin(s, promoted *Server, lag time.Duration) bool {
	var newest role.Observation
	for _, o := range slices.Backward(s.recent) {
		if !streams(o) {
			return false
		}
		if l.awaitsPositions(o, promoted) {
			continue
		}
		if !l.isOnlySource(promoted, o, lag) {
			return false
		}
		if newest.Asked.IsZero() {
			newest = o
			continue
		}
		isLongEnough := o.Timeline == promoted.Last.Timeline || newest.Asked.Sub(o.Asked) >= followsFor
		if isLongEnough && (lag == shortLag || newest.LSN > o.LSN) {
			return true
		}
	}
	return false
}

func streams(o role.Observation) bool { return o.Receiver != 0 || o.HasWALReceiver() }

// mayFeed reports whether the host is a primary whose WAL the standby of an answer could receive.
func (h *Server) mayFeed(standby role.Observation) bool {
	return h.Last.Verdict.OutOfRecovery() && h.Last.SystemID == standby.SystemID && h.Last.Timeline >= standby.Timeline
}

// awaitsPositions reports whether a standby's answer cannot be judged yet, because a primary has still to say where it was by then.
func (l Servers) awaitsPositions(standby role.Observation, promoted *Server) bool {
	return slices.ContainsFunc(l, func(h *Server) bool {
		willAnswer := h == promoted || h.IsResponsive
		isEarlier := h.Last.Flushed != 0 && h.Last.Asked.Before(standby.Answered)
		return h.mayFeed(standby) && willAnswer && isEarlier
	})
}

// isOnlySource reports whether the promoted server, and no other primary, has WAL senders and was at the position of a standby's answer.
func (l Servers) isOnlySource(promoted *Server, standby role.Observation, lag time.Duration) bool {
	isSource := func(h *Server) bool { return h.mayFeed(standby) && !h.Last.NoSenders && h.wasAt(standby, lag) }
	isOtherSource := func(h *Server) bool { return h != promoted && !h.Last.SameServer(promoted.Last) && isSource(h) }
	return isSource(promoted) && !slices.ContainsFunc(l, isOtherSource)
}

// wasAt reports whether a primary had flushed up to a standby's position at most lag before that answer, or does not say.
func (h *Server) wasAt(standby role.Observation, lag time.Duration) bool {
	before, after := h.Last.Flushed, h.Last.Flushed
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

// NotePosition keeps the host's last answer while a promotion is unsettled, or writes wait.
func (c *Contest) NotePosition(sh *Shard, h *Server) {
	if c.timeline == 0 && !sh.IsHeld {
		h.recent = nil
		return
	}
	last := h.Last
	h.recent = slices.DeleteFunc(h.recent, func(o role.Observation) bool {
		return o.Verdict != last.Verdict || !o.Started.Equal(last.Started) || last.Asked.Sub(o.Asked) > answersKeptFor
	})
	h.recent = append(h.recent, last)
	if last.Verdict.OutOfRecovery() && last.Timeline == c.timeline && h.Host == sh.Promoted {
		c.noteOvertakers(sh.Servers, last)
	}
}

// noteOvertakers remembers the servers that had more WAL than the promoted one has in a later answer.
func (c *Contest) noteOvertakers(l Servers, promoted role.Observation) {
	hadMore := func(o role.Observation) bool { return !o.Answered.After(promoted.Asked) && o.LSN > promoted.LSN }
	for _, h := range l {
		if slices.ContainsFunc(h.recent, hadMore) && !slices.Contains(c.overtakers, h.Host) {
			c.overtakers = append(c.overtakers, h.Host)
		}
	}
}

// NoteStandby takes an answer in recovery, before that becomes the host's last one.
func (l Servers) NoteStandby(h *Server, o role.Observation) {
	if h.Last.Verdict.OutOfRecovery() {
		h.cascade = cascade{}
	}
	if o.Receiver != h.Last.Receiver || !o.Started.Equal(h.Last.Started) {
		h.receiverSince = o.Answered
	}
	if o.Senders != h.Last.Senders {
		h.cascade.changedAt = o.Answered
	}
	if o.Senders == 0 {
		h.cascade.emptyAt = o.Asked
	}
	others := slices.DeleteFunc(slices.Clone(l), func(s *Server) bool {
		return s == h || s.Last.SameServer(o) || s.Last.Verdict.OutOfRecovery()
	})
	areSendersNew := o.Senders > 0 && o.Asked.Sub(h.cascade.emptyAt) < youngestCascade
	mayBePromoting := !streams(o)
	if !areSendersNew || !mayBePromoting {
		h.cascade.count(o.Senders, others)
	}
	if !o.Started.Equal(h.standbyRun) {
		h.standbySince = o.Asked
	}
	h.StandbyAt = o.Asked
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
func (c *cascade) count(senders int, others Servers) {
	var mayBeAttached, mayReturn, unknown int
	for _, s := range others {
		isOlderThanSenders := s.Last.Receiver != 0 && s.receiverSince.Before(c.emptyAt)
		switch {
		case s.Last.Asked.IsZero(), !s.Last.Asked.After(c.changedAt):
			unknown++
			mayReturn++
		case !streams(s.Last):
			mayReturn++
		case !isOlderThanSenders:
			mayBeAttached++
		}
	}
	attached := min(senders, mayBeAttached)
	c.seen = max(attached, min(c.seen, attached+mayReturn))
	c.size = max(c.seen, min(senders, mayBeAttached+unknown))
}
