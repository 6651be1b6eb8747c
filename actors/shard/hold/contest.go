package hold

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// probeTimeout is how long the old primary has to answer after a promotion was seen. A monitor calls a probe late after the same time.
const probeTimeout = time.Second

// Contest is what is known about a promotion whose server has not been elected yet. The zero value knows of no primary.
type Contest struct {
	// Served is the timeline of the last primary. A higher one means that a promotion is not settled.
	Served uint32
	// Lossless is kept up to date by the election.
	Lossless Lossless
	// settled is the timeline whose server this process has seen chosen. Before that, Served may be a mere guess from the floor.
	settled uint32
	// timeline is that of the promotion, and 0 while every promotion is settled.
	timeline uint32
	// since is when this process learnt of the promotion.
	since time.Time
	// oldPrimary has answered as writable to a probe sent after since. It is "" until a host has.
	oldPrimary role.Host
	// stale are the promotions of servers that lack commits from well before.
	stale []stalePromotion
	// peers are the last reports of other members that hold the writes, one for each member and host.
	peers []Report
	// isRemembered is set if another process has seen the promotion before this one.
	isRemembered bool
	// cascaded is the size of the largest cascade that the other process knew.
	cascaded int
	// overtakers had more WAL than the promoted server after its promotion, so they did not replicate from it.
	overtakers []role.Host
}

// Facts gathers what decides about a server of the shard.
func (c *Contest) Facts(sh *Shard, s *Server) Facts {
	f := Facts{
		IsUnsettled:       c.IsOpen() && s.Writable.Timeline == c.timeline,
		HoldsAll:          sh.HoldsAll,
		IsStale:           c.isStale(s),
		OldPrimaryFollows: c.oldPrimaryFollows(sh, s),
		StandbysFollow:    c.standbysFollow(sh, s),
		IsNamed:           s.IsNamed,
		HoldingPeer:       c.holdingPeer(sh, s),
		AwaitedOldPrimary: c.awaitedOldPrimary(sh),
		AwaitedPeer:       c.awaitedPeer(sh),
	}
	f.IsStaleAndContested = f.IsStale && c.staleOn(s.Writable.Timeline).contested
	f.PeerKnowsCascade = f.HoldingPeer != "" && s.StandbyAt.IsZero()
	if old := c.WritableOldPrimary(sh); old != nil {
		f.WritableOldPrimary = old.Host
	}
	return f
}

// IsOpen reports whether a promotion is unsettled.
func (c *Contest) IsOpen() bool { return c.timeline != 0 }

// Since is when this process learnt of the promotion.
func (c *Contest) Since() time.Time { return c.since }

// OldPrimary is the host that has answered as writable since the promotion, whatever it does now, or "".
func (c *Contest) OldPrimary() role.Host { return c.oldPrimary }

// Settle ends the contest in favour of a timeline, because this member has elected its server or an operator has accepted it.
func (c *Contest) Settle(timeline uint32) { *c = Contest{Served: timeline, settled: timeline} }

// Concede ends the contest because another member sends writes to a timeline. Holding them here would save nothing. The rest is kept,
// since it may be about a later promotion.
func (c *Contest) Concede(timeline uint32) {
	c.Served = timeline
	c.settled = timeline
}

// Watch opens the contest when the shard's timeline has risen, and notes an old primary that answers after that.
func (c *Contest) Watch(sh *Shard) {
	if sh.Timeline <= c.Served {
		c.timeline = 0
		return
	}
	if c.timeline != sh.Timeline {
		isRecalled := c.isRemembered && c.timeline == 0 && c.settled == 0
		c.timeline = sh.Timeline
		c.since = sh.Now
		c.overtakers = nil
		if !isRecalled && c.WritableOldPrimary(sh) == nil {
			c.oldPrimary = ""
		}
	}
	for _, s := range sh.Servers {
		answeredSince := c.wasPrimary(sh, s) && s.Writable.Asked.After(c.since) && !s.HasStopped
		if answeredSince && c.WritableOldPrimary(sh) == nil {
			c.oldPrimary = s.Host
		}
	}
	c.judgeUnseenPromotion(sh)
	if stale := c.staleOn(c.timeline); stale != nil && !stale.contested {
		stale.contested = c.WritableOldPrimary(sh) != nil || slices.ContainsFunc(c.peers, sh.isCurrent)
	}
}

// WasContested reports whether any member has seen the old primary take writes since a promotion that is not settled yet.
func (c *Contest) WasContested() bool {
	stale := c.staleOn(c.timeline)
	byPeer := slices.ContainsFunc(c.peers, func(r Report) bool { return r.Timeline == c.timeline })
	isRecorded := c.oldPrimary != "" || stale != nil && stale.contested
	return c.IsOpen() && (isRecorded || byPeer)
}

// wasPrimary reports whether the host's last writable answer makes it the primary that the promotion replaces. A server that an
// earlier failover has left behind is not that, and neither is a copy that has lost a conflict.
func (c *Contest) wasPrimary(sh *Shard, s *Server) bool {
	couldBeElected := s.Votes && !s.IsBarred && s.Writable.SystemID == sh.SystemID
	return couldBeElected && c.isReplaced(sh, s.Writable.Timeline)
}

// isReplaced reports whether the promotion takes the writes from a timeline.
func (c *Contest) isReplaced(sh *Shard, timeline uint32) bool {
	return timeline != 0 && timeline >= c.Served && timeline < sh.Timeline
}

// WritableOldPrimary returns the old primary if it has answered since the promotion and still counts as taking writes, and nil otherwise.
// One late answer does not end that, because following a copy by mistake cannot be undone.
func (c *Contest) WritableOldPrimary(sh *Shard) *Server {
	old := sh.Servers.Find(c.oldPrimary)
	if old == nil || old.HasStopped || !sh.Now.Before(old.SilentAt) {
		return nil
	}
	notAskedYet := old.Writable.Asked.IsZero() // after a restart or a standstill of this process
	if !notAskedYet && !c.wasPrimary(sh, old) {
		return nil
	}
	return old
}

// awaitedOldPrimary is Facts.AwaitedOldPrimary. A server that was already down or late when the promotion was seen gets no time, so an
// ordinary failover does not wait.
func (c *Contest) awaitedOldPrimary(sh *Shard) role.Host {
	if sh.Now.Sub(c.since) >= probeTimeout {
		return ""
	}
	for _, s := range sh.Servers {
		if c.wasPrimary(sh, s) && s.IsResponsive {
			return s.Host
		}
	}
	return ""
}

// Deadlines passes the times at which a verdict can change although nothing happens.
func (c *Contest) Deadlines(sh *Shard, add func(time.Time)) {
	if sh.HoldsAll || c.staleOn(sh.Timeline) != nil || c.awaitedPeer(sh) != "" {
		add(c.since.Add(probeTimeout))
		for _, r := range c.peers {
			add(r.At.Add(ReportTTL))
		}
	}
	if old := sh.Servers.Find(c.oldPrimary); old != nil {
		add(old.SilentAt)
	}
}
