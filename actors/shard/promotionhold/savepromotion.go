package promotionhold

import (
	"cmp"

	"fencepost/actors/shard/shardstate"
)

// ToRecord returns what another process needs to know about the pending promotion. cascaded is how many standbys may follow a promoted
// server without being reconfigured, because they replicated from it before.
func (c *PendingPromotion) ToRecord(sh *ShardSnapshot) (p shardstate.UnelectedPromotion, cascaded int) {
	if c.timeline > 1 { // nobody is promoted to the first timeline
		stale := c.stalePromotionTo(c.timeline)
		p = shardstate.UnelectedPromotion{Timeline: c.timeline, OldTimeline: c.LastPrimaryTimeline, OldPrimary: c.oldPrimary, LacksOldCommits: stale != nil}
		p.Contested = p.LacksOldCommits && stale.contested
	}
	return p, c.largestCascade(sh.Servers)
}

// RestoreFromRecord merges into c what ToRecord has saved about a pending promotion. It may be called at any time after the shard has
// adopted the floor and the last primary from the same shardstate.Record. It only adds knowledge. It ignores a promotion that is settled,
// which means that a member has elected its server or an operator has accepted it.
func (c *PendingPromotion) RestoreFromRecord(sh *ShardSnapshot, p shardstate.UnelectedPromotion, cascaded int) {
	isOpen := sh.SystemID != 0 && p.Timeline > max(c.settledTimeline, sh.OwnPrimary.Timeline)
	if isOpen {
		if c.LastPrimaryTimeline >= p.Timeline {
			c.LastPrimaryTimeline = c.settledTimeline
		}
		c.LastPrimaryTimeline = max(c.LastPrimaryTimeline, p.OldTimeline)
		c.oldPrimary = cmp.Or(c.oldPrimary, p.OldPrimary)
		c.isRestored = c.isRestored || c.timeline != p.Timeline
		if p.LacksOldCommits {
			c.markStale(nil, p.Timeline, sh.Now, p.Contested || p.OldPrimary != "") // older versions stored OldPrimary, but not Contested
		}
	}
	if !isOpen && c.settledTimeline != 0 {
		return
	}
	c.restoredCascadeSize = max(c.restoredCascadeSize, cascaded)
	for _, s := range sh.Servers { // The record does not say whose cascade it is. The standbys' answers will.
		if s.LastSeenAsStandby.IsZero() {
			s.cascade.confirmed = c.restoredCascadeSize
		}
	}
}
