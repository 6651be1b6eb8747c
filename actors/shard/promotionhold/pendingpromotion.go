package promotionhold

import (
	"slices"
	"time"

	"fencepost/internal/role"
)

// oldPrimaryAnswerTimeout is how long the old primary has to answer after a promotion was seen. A monitor reports a probe as late after the
// same time.
const oldPrimaryAnswerTimeout = time.Second

// PendingPromotion is what is known about a promotion whose server has not been elected yet. The promotion is settled once a member elects
// the server or an operator accepts it. The zero value knows of no primary.
type PendingPromotion struct {
	// LastPrimaryTimeline is the timeline of the last primary. A floor above it means that a promotion is not settled.
	LastPrimaryTimeline uint32
	// Lossless lists the promoted servers that lack no synchronous commit. The election keeps it up to date.
	Lossless LosslessPromotions
	// settledTimeline is the timeline whose server this process has seen chosen. Until it is set, LastPrimaryTimeline may be only a guess
	// from the floor.
	settledTimeline uint32
	// timeline is the timeline that the server was promoted to, or 0 while every promotion is settled.
	timeline uint32
	// seenAt is when this process learnt of the promotion.
	seenAt time.Time
	// oldPrimary has answered as writable to a probe sent after seenAt, or rejects the monitor. It is "" until a host has done so.
	oldPrimary role.Host
	// stalePromotions are the promotions of servers that lack commits from well before their promotion.
	stalePromotions []stalePromotion
	// peerReports are the last reports of other members that hold the writes, one for each member and host.
	peerReports []PeerObjectionReport
	// isRestored is set if another process has seen the promotion before this one.
	isRestored bool
	// restoredCascadeSize is the largest number of standbys that replicated from one standby, according to a record from another process.
	restoredCascadeSize int
	// hostsAheadOfPromoted had more WAL than the promoted server after its promotion, so they did not replicate from that server.
	hostsAheadOfPromoted []role.Host
	// sendersWhenUndone is how many WAL senders the old primary must have before the promotion counts as undone. It is 0 if that is not known.
	sendersWhenUndone int
}

// FactsAbout gathers the facts that Decide needs about a server of the shard.
func (c *PendingPromotion) FactsAbout(sh *ShardSnapshot, s *Server) ServerFacts {
	f := ServerFacts{
		IsPromotionPending:    c.IsPending() && s.LastWritable.Timeline == c.timeline,
		PolicyIsHold:          sh.PolicyIsHold,
		LacksOldCommits:       c.ServerLacksOldCommits(s),
		OldPrimaryFollows:     c.oldPrimaryFollows(sh, s),
		StandbysFollow:        c.standbysFollow(sh, s),
		IsNamedByManagerOrDNS: s.IsNamedByManagerOrDNS,
		HoldingPeer:           c.holdingPeer(sh, s),
		AwaitedOldPrimary:     c.awaitedOldPrimary(sh),
		AwaitedPeer:           c.awaitedPeer(sh),
	}
	f.IsStaleAndContested = f.LacksOldCommits && c.stalePromotionTo(s.LastWritable.Timeline).contested
	f.PeerKnowsCascade = f.HoldingPeer != "" && s.LastSeenAsStandby.IsZero()
	if old := c.WritableOldPrimary(sh); old != nil {
		f.WritableOldPrimary = old.Host
	}
	return f
}

// IsPending reports whether a server has been promoted that no member has elected yet, and no operator has accepted.
func (c *PendingPromotion) IsPending() bool { return c.timeline != 0 }

// SeenAt is when this process learnt of the promotion, or zero. SettleOnTimeline clears it, but SettleOnPeerTimeline does not, so use IsPending to
// ask whether the promotion is settled.
func (c *PendingPromotion) SeenAt() time.Time { return c.seenAt }

// OldPrimarySeenWritable returns the old primary if it has answered as writable since the promotion, even if it has stopped since. Otherwise it returns
// "".
func (c *PendingPromotion) OldPrimarySeenWritable() role.Host { return c.oldPrimary }

// SettleOnTimeline settles the promotion in favour of a timeline, because this member has elected the timeline's server or an operator has
// accepted it. All other state is cleared.
func (c *PendingPromotion) SettleOnTimeline(timeline uint32) {
	*c = PendingPromotion{LastPrimaryTimeline: timeline, settledTimeline: timeline}
}

// SettleOnPeerTimeline settles the promotion to a timeline because another member sends writes to that timeline. Holding the writes on this member
// would save nothing. The other fields are kept, since they may be about a later promotion.
func (c *PendingPromotion) SettleOnPeerTimeline(timeline uint32) {
	c.LastPrimaryTimeline = timeline
	c.settledTimeline = timeline
}

// Update starts a pending promotion when the floor has risen above the last primary's timeline, and ends it when the floor is no longer
// above.
//
// While a promotion is pending, Update also records an old primary that answers as writable after the promotion was seen. It judges whether
// a server whose promotion this process did not witness is stale, which means that it lacks old commits (judgeUnseenPromotion). It marks a
// stale server's promotion as contested once any member sees the old primary take writes.
func (c *PendingPromotion) Update(sh *ShardSnapshot) {
	if sh.FloorTimeline <= c.LastPrimaryTimeline {
		c.timeline = 0
		return
	}
	if c.timeline != sh.FloorTimeline {
		isRecalled := c.isRestored && c.timeline == 0 && c.settledTimeline == 0
		c.timeline = sh.FloorTimeline
		c.seenAt = sh.Now
		c.hostsAheadOfPromoted = nil
		if !isRecalled && c.WritableOldPrimary(sh) == nil {
			c.oldPrimary = ""
		}
	}
	for _, s := range sh.Servers {
		answeredSince := c.isReplacedPrimary(sh, s) && s.LastWritable.Asked.After(c.seenAt) && !s.HasStoppedWriting
		if (answeredSince || c.isOldPrimaryThatCannotBeAsked(sh, s)) && c.WritableOldPrimary(sh) == nil {
			c.oldPrimary = s.Host
		}
	}
	c.countSendersOfOldPrimary(sh)
	c.judgeUnseenPromotion(sh)
	if stale := c.stalePromotionTo(c.timeline); stale != nil && !stale.contested {
		stale.contested = c.WritableOldPrimary(sh) != nil || slices.ContainsFunc(c.peerReports, sh.isCurrentReport)
	}
}

// isOldPrimaryThatCannotBeAsked reports whether s is the replaced primary, and rejects the monitor while its other clients write on.
func (c *PendingPromotion) isOldPrimaryThatCannotBeAsked(sh *ShardSnapshot, s *Server) bool {
	if !s.RejectsMonitor {
		return false
	}
	if s.LastObservation.Asked.IsZero() { // This process has been restarted, or has stood still.
		return s.Host == c.lastPrimary(sh)
	}
	return c.isReplacedPrimary(sh, s) && !s.HasStoppedWriting
}

// WasContested reports whether any member has seen the old primary take writes since a promotion that is not settled yet.
func (c *PendingPromotion) WasContested() bool {
	stale := c.stalePromotionTo(c.timeline)
	byPeer := slices.ContainsFunc(c.peerReports, func(r PeerObjectionReport) bool { return r.Timeline == c.timeline })
	isRecorded := c.oldPrimary != "" || stale != nil && stale.contested
	return c.IsPending() && (isRecorded || byPeer)
}

// isReplacedPrimary reports whether the host's last writable answer makes it the primary that the promotion replaces. A server that an
// earlier failover has left behind does not count, and neither does one that is banned from the election (shardstate.ElectionBan).
func (c *PendingPromotion) isReplacedPrimary(sh *ShardSnapshot, s *Server) bool {
	couldBeElected := s.RoleAllowsPrimary && !s.IsBanned && s.LastWritable.SystemID == sh.SystemID
	return couldBeElected && c.replacesTimeline(sh, s.LastWritable.Timeline)
}

// replacesTimeline reports whether the promotion would take the writes away from a primary on the given timeline.
func (c *PendingPromotion) replacesTimeline(sh *ShardSnapshot, timeline uint32) bool {
	return timeline != 0 && timeline >= c.LastPrimaryTimeline && timeline < sh.FloorTimeline
}

// WritableOldPrimary returns the old primary if it has answered since the promotion and still counts as accepting writes, and nil
// otherwise. It still counts after a single late answer, because sending writes to the promoted server by mistake cannot be undone.
func (c *PendingPromotion) WritableOldPrimary(sh *ShardSnapshot) *Server {
	old := sh.Servers.Find(c.oldPrimary)
	if old == nil || old.HasStoppedWriting || !sh.Now.Before(old.AnswerDeadline) {
		return nil
	}
	notAskedYet := old.LastWritable.Asked.IsZero() // after a restart or a standstill of this process
	if !notAskedYet && !c.isReplacedPrimary(sh, old) {
		return nil
	}
	return old
}

// awaitedOldPrimary returns the old primary while it still has time to answer after the promotion, and otherwise "". A server that was
// already down or late when the promotion was seen gets no time, so an ordinary failover does not wait.
func (c *PendingPromotion) awaitedOldPrimary(sh *ShardSnapshot) role.Host {
	if sh.Now.Sub(c.seenAt) >= oldPrimaryAnswerTimeout {
		return ""
	}
	for _, s := range sh.Servers {
		if c.isReplacedPrimary(sh, s) && s.IsResponsive {
			return s.Host
		}
	}
	return ""
}

// ForEachDeadline calls add with each time at which the decision whether the promoted server may be elected can change without any new
// event.
func (c *PendingPromotion) ForEachDeadline(sh *ShardSnapshot, add func(time.Time)) {
	if sh.PolicyIsHold || c.stalePromotionTo(sh.FloorTimeline) != nil || c.awaitedPeer(sh) != "" {
		add(c.seenAt.Add(oldPrimaryAnswerTimeout))
		for _, r := range c.peerReports {
			add(r.At.Add(PeerReportTTL))
		}
	}
	if old := sh.Servers.Find(c.oldPrimary); old != nil {
		add(old.AnswerDeadline)
	}
}
