package promotionhold

import (
	"slices"

	"fencepost/internal/role"
)

// UndoneInFavourOf returns the old primary if the pending promotion has been undone, and otherwise nil. It is undone when every server that
// was seen on a later timeline streams from the old primary again. Nobody rebuilds a server by accident, and no member has written to it.
func (c *PendingPromotion) UndoneInFavourOf(sh *ShardSnapshot) *Server {
	old := c.WritableOldPrimary(sh)
	if !c.IsPending() || old == nil || !old.IsResponsive || !c.isReplacedPrimary(sh, old) {
		return nil
	}
	if old.LastObservation.PrimarySenders < c.sendersWhenUndone {
		return nil
	}
	floorIsExplained := false
	for _, s := range sh.Servers {
		if s.HighestTimeline <= old.LastWritable.Timeline {
			continue
		}
		if !c.wasRebuiltAsStandbyOf(sh, s, old) {
			return nil
		}
		floorIsExplained = floorIsExplained || s.HighestTimeline == sh.FloorTimeline
	}
	if !floorIsExplained { // The floor comes from a server that this member does not list.
		return nil
	}
	return old
}

// countSendersOfOldPrimary notes how many WAL senders the old primary has while a promoted server runs. A rebuild of that server adds one.
// None is added if its address merely moves to another standby, even to one that has just been restarted.
func (c *PendingPromotion) countSendersOfOldPrimary(sh *ShardSnapshot) {
	old := c.WritableOldPrimary(sh)
	isRunningPromoted := func(s *Server) bool { return s.IsResponsive && s.LastWritable.Timeline == c.timeline }
	if old == nil || !slices.ContainsFunc(sh.Servers, isRunningPromoted) {
		return
	}
	o := old.LastObservation
	hasCount := o.NoSenders || o.PrimarySenders > 0
	if hasCount && o.Asked.After(c.seenAt) { // An earlier answer still counts the promoted server's sender.
		c.sendersWhenUndone = o.PrimarySenders + 1
	}
}

// wasRebuiltAsStandbyOf reports whether s has been started since the promotion, and streams from the old primary. The start time tells it
// from a standby that has never left the old primary, and to which an address for readers has moved.
func (c *PendingPromotion) wasRebuiltAsStandbyOf(sh *ShardSnapshot, s, old *Server) bool {
	o := s.LastObservation
	if !o.Asked.After(c.seenAt) { // Another member has reported the promotion, and this answer may be older than that.
		return false
	}
	isOnOldTimeline := o.Verdict == role.InRecovery && o.Timeline == old.LastWritable.Timeline
	isRestarted := o.Started.After(c.seenAt) || !sh.FloorSeenAt.IsZero() && o.Started.After(sh.FloorSeenAt)
	return isOnOldTimeline && isRestarted && sh.Servers.streamsFrom(s, old)
}
