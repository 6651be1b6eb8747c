package election

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// A promoted server is stale if it lacks commits from well before its promotion. Once such a promotion has been contested, the server
// is barred like any other copy: the old primary's absence does not elect it, because a restart looks the same as a death.

// stalePromotion names the server by its timeline, so that the bar holds at any address.
type stalePromotion struct {
	timeline uint32
	// since is when the server was first found stale. A server that was still a standby after that is another promotion.
	since time.Time
	// contested is set once any member has seen the old primary take writes after the promotion.
	contested bool
}

// staleOn returns the stale promotion to a timeline, or nil.
func (c *contest) staleOn(timeline uint32) *stalePromotion {
	for i := range c.stale {
		if c.stale[i].timeline == timeline {
			return &c.stale[i]
		}
	}
	return nil
}

// markStale notes that a promoted server was found stale at a time.
func (m *Machine) markStale(server Copy, at time.Time, contested bool) {
	c := &m.contest
	if c.staleOn(server.Timeline) == nil {
		c.stale = append(c.stale, stalePromotion{timeline: server.Timeline, since: at})
	}
	if contested {
		c.staleOn(server.Timeline).contested = true
	}
	if h := m.find(server.Host); h != nil && at.After(h.staleAt) {
		h.staleAt = at
	}
}

// promotedLacksCommits takes in that a promoted server lacks old commits of the last primary.
func (m *Machine) promotedLacksCommits(h *host, o role.Observation) {
	// After a restart of either side, the old primary's commits from the time of the hold look old too.
	wasJudged := m.contest.oldPrimary != "" && h.Host == m.floorHost && o.Timeline == m.floor.Timeline
	sawPromotion := h.standbyAt.After(m.contest.since) || !h.standbyAt.IsZero() && h.standbyRun.Equal(o.Started)
	if !h.votes() || wasJudged && !sawPromotion {
		return
	}
	// A withdrawn server may boot at a new address, as a pod does.
	mayBeWithdrawn := h.standbyAt.IsZero() && slices.ContainsFunc(m.losers, func(l Loser) bool {
		return l.Withdrawn && l.SystemID == o.SystemID && l.Timeline == o.Timeline
	})
	m.markStale(copyOf(o), m.now, mayBeWithdrawn)
}

// judgeUnseenPromotion is for a server that was promoted before this process started. Nothing shows how old the commits are that it
// lacks, so any of them makes it stale.
func (m *Machine) judgeUnseenPromotion() {
	old, promoted := m.contestedBy(), m.find(m.floorHost)
	if m.cfg.OnPromotion != Hold || m.contest.isRemembered || old == nil || promoted == nil {
		return
	}
	answer := promoted.named
	isUnseen := promoted.standbyAt.IsZero() && answer.Timeline == m.contest.timeline
	if isUnseen && answer.Ended != 0 && answer.Ended < old.named.Ended {
		m.markStale(copyOf(answer), m.now, true)
	}
}

// isStale reports whether the host's last writable answer is that of a stale server.
func (m *Machine) isStale(h *host) bool {
	stale := m.contest.staleOn(h.rec.Evidence().Timeline)
	if stale == nil {
		return false
	}
	isLaterPromotion := h.standbyAt.After(stale.since) && h.standbyAt.After(h.staleAt)
	return !isLaterPromotion
}

// isStaleAndContested reports whether the host stays held while the old primary is away.
func (m *Machine) isStaleAndContested(h *host) bool {
	return m.isStale(h) && m.contest.staleOn(h.rec.Evidence().Timeline).contested
}
