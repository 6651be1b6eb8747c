package hold

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// A promoted server is stale if it lacks acknowledged commits from well before its promotion. Once that has been contested, the server
// is barred like any other copy: the old primary's absence does not elect it, because a restart looks the same as a death.

// Lossless lists the promoted servers that lack only commits which no synchronous standby has confirmed to the primary of a timeline.
type Lossless struct {
	Timeline uint32
	Hosts    []role.Host
}

// stalePromotion names the server by its timeline, so that the bar holds at any address.
type stalePromotion struct {
	timeline uint32
	// since is when the server was first found stale. A server that was still a standby after that is another promotion.
	since time.Time
	// contested is set once any member has seen the old primary take writes after the promotion.
	contested bool
}

// staleOn returns the stale promotion to a timeline, or nil.
func (c *Contest) staleOn(timeline uint32) *stalePromotion {
	for i := range c.stale {
		if c.stale[i].timeline == timeline {
			return &c.stale[i]
		}
	}
	return nil
}

// markStale notes that the server which was promoted to a timeline was found stale at a time. s is nil if its host is not known.
func (c *Contest) markStale(s *Server, timeline uint32, at time.Time, contested bool) {
	if c.staleOn(timeline) == nil {
		c.stale = append(c.stale, stalePromotion{timeline: timeline, since: at})
	}
	if contested {
		c.staleOn(timeline).contested = true
	}
	if s != nil && at.After(s.staleAt) {
		s.staleAt = at
	}
}

// LacksCommits takes the answer of a promoted server that lacks old commits of the last primary. isWithdrawnTimeline says that FORGET
// has rejected a promotion to its timeline.
func (c *Contest) LacksCommits(sh *Shard, o role.Observation, isWithdrawnTimeline bool) {
	s := sh.Servers.Find(o.Host)
	if s == nil || !s.Votes {
		return
	}
	// After a restart of either side, the old primary's commits from the time of the hold look old too.
	wasJudged := c.oldPrimary != "" && s.Host == sh.Promoted && o.Timeline == sh.OwnTimeline
	sawPromotion := s.StandbyAt.After(c.since) || !s.StandbyAt.IsZero() && s.standbyRun.Equal(o.Started)
	if wasJudged && !sawPromotion {
		return
	}
	mayBeWithdrawn := isWithdrawnTimeline && s.StandbyAt.IsZero() // it may have booted at a new address, as a pod does
	c.markStale(s, o.Timeline, sh.Now, mayBeWithdrawn)
}

// judgeUnseenPromotion is for a server that was promoted before this process started. Nothing shows how old the commits are that it
// lacks, so any that may have been acknowledged makes it stale.
func (c *Contest) judgeUnseenPromotion(sh *Shard) {
	if !sh.HoldsAll || c.isRemembered {
		return
	}
	old, promoted := c.WritableOldPrimary(sh), sh.Servers.Find(sh.Promoted)
	if old == nil || promoted == nil {
		return
	}
	isLossless := c.Lossless.Timeline == old.Last.Timeline && slices.Contains(c.Lossless.Hosts, promoted.Host)
	mayProveLossless := old.Last.Synchronous && sh.AwaitsHosts
	if isLossless || mayProveLossless {
		return
	}
	isUnseen := promoted.StandbyAt.IsZero() && promoted.Last.Timeline == c.timeline
	hasEndedFewer := promoted.Last.Ended != 0 && promoted.Last.Ended < old.Last.Ended
	if isUnseen && hasEndedFewer {
		c.markStale(promoted, c.timeline, sh.Now, true)
	}
}

// isStale reports whether the host's last writable answer is that of a stale server.
func (c *Contest) isStale(s *Server) bool {
	stale := c.staleOn(s.Writable.Timeline)
	if stale == nil {
		return false
	}
	isLaterPromotion := s.StandbyAt.After(stale.since) && s.StandbyAt.After(s.staleAt)
	return !isLaterPromotion
}
