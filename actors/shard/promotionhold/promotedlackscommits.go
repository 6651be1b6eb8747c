package promotionhold

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// A promoted server is stale if it lacks acknowledged commits from well before its promotion. The promotion is contested once any member
// has seen the old primary take writes after it. A stale and contested server is kept from the election like any other outdated copy. Even
// the old primary's absence does not get it elected, because a restart of the old primary looks the same as its death.

// LosslessPromotions lists the promoted servers that lack no synchronous commit of the old primary, which ran on Timeline. A commit counts
// if a synchronous standby can have confirmed it to that primary.
type LosslessPromotions struct {
	Timeline uint32
	Hosts    []role.Host
}

// stalePromotion is the promotion of a stale server, one that lacks acknowledged commits from well before its promotion. It identifies the
// server by its timeline, so that the server is kept from the election at any address.
type stalePromotion struct {
	timeline uint32
	// since is when the server was first found stale. If a host was seen as a standby after both that time and its own staleAt, its
	// promotion is a different one.
	since time.Time
	// contested is set once any member has seen the old primary take writes after the promotion.
	contested bool
}

// stalePromotionTo returns the record that the server promoted to timeline is stale (lacks old commits), or nil if there is none.
func (c *PendingPromotion) stalePromotionTo(timeline uint32) *stalePromotion {
	for i := range c.stalePromotions {
		if c.stalePromotions[i].timeline == timeline {
			return &c.stalePromotions[i]
		}
	}
	return nil
}

// markStale records that the server promoted to timeline was found, at the time at, to lack old commits. s is nil if the server's host is
// not known. contested says that the old primary counts as having taken writes after the promotion.
func (c *PendingPromotion) markStale(s *Server, timeline uint32, at time.Time, contested bool) {
	if c.stalePromotionTo(timeline) == nil {
		c.stalePromotions = append(c.stalePromotions, stalePromotion{timeline: timeline, since: at})
	}
	if contested {
		c.stalePromotionTo(timeline).contested = true
	}
	if s != nil && at.After(s.staleAt) {
		s.staleAt = at
	}
}

// MarkStaleForMissingCommits marks a promoted server as stale, because its answer o shows that it lacks old commits of the last primary. It marks
// nothing if the host's role rules it out as a primary. Nor does it if the old primary may have made those commits after the promotion,
// while the promoted server was kept from the election. The parameter isWithdrawnTimeline says that FORGET has rejected a promotion to the
// server's timeline.
func (c *PendingPromotion) MarkStaleForMissingCommits(sh *ShardSnapshot, o role.Observation, isWithdrawnTimeline bool) {
	s := sh.Servers.Find(o.Host)
	if s == nil || !s.RoleAllowsPrimary {
		return
	}
	// After a restart of Fencepost or of the promoted server, the commits that the old primary made during the hold also look old. They
	// must not make the server stale.
	wasJudged := c.oldPrimary != "" && s.Host == sh.PromotedHost && o.Timeline == sh.OwnFloorTimeline
	sawPromotion := s.LastSeenAsStandby.After(c.seenAt) || !s.LastSeenAsStandby.IsZero() && s.standbyStartTime.Equal(o.Started)
	if wasJudged && !sawPromotion {
		return
	}
	mayBeWithdrawn := isWithdrawnTimeline && s.LastSeenAsStandby.IsZero() // it may have booted at a new address, as a pod does
	c.markStale(s, o.Timeline, sh.Now, mayBeWithdrawn)
}

// judgeUnseenPromotion decides whether a server that was promoted before this process started is stale, which means that it lacks commits
// from well before its promotion. Nothing shows how old its missing commits are, so any missing commit that may have been acknowledged
// makes it stale.
//
// It applies only under on_promotion = "hold", and only while the old primary takes writes. It skips a promotion that was restored from
// another process's record.
func (c *PendingPromotion) judgeUnseenPromotion(sh *ShardSnapshot) {
	if !sh.PolicyIsHold || c.isRestored {
		return
	}
	old, promoted := c.WritableOldPrimary(sh), sh.Servers.Find(sh.PromotedHost)
	if old == nil || promoted == nil {
		return
	}
	isLossless := c.Lossless.Timeline == old.LastObservation.Timeline && slices.Contains(c.Lossless.Hosts, promoted.Host)
	mayProveLossless := old.LastObservation.Synchronous && sh.AwaitsHosts
	if isLossless || mayProveLossless {
		return
	}
	isUnseen := promoted.LastSeenAsStandby.IsZero() && promoted.LastObservation.Timeline == c.timeline
	hasEndedFewer := promoted.LastObservation.Ended != 0 && promoted.LastObservation.Ended < old.LastObservation.Ended
	if isUnseen && hasEndedFewer {
		c.markStale(promoted, c.timeline, sh.Now, true)
	}
}

// ServerLacksOldCommits reports whether the host's last writable answer came from a stale server, which lacks commits from well before its promotion.
func (c *PendingPromotion) ServerLacksOldCommits(s *Server) bool {
	stale := c.stalePromotionTo(s.LastWritable.Timeline)
	if stale == nil {
		return false
	}
	isLaterPromotion := s.LastSeenAsStandby.After(stale.since) && s.LastSeenAsStandby.After(s.staleAt)
	return !isLaterPromotion
}
