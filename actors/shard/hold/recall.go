package hold

import (
	"cmp"

	"fencepost/actors/shard/known"
)

// Unsettled is what another process needs to know of the contest, and how many standbys may follow a promoted server by themselves.
func (c *Contest) Unsettled(sh *Shard) (p known.Promotion, cascaded int) {
	if c.timeline > 1 { // nobody is promoted to the first timeline
		stale := c.staleOn(c.timeline)
		p = known.Promotion{Timeline: c.timeline, Served: c.Served, OldPrimary: c.oldPrimary, Stale: stale != nil}
		p.Contested = p.Stale && stale.contested
	}
	return p, c.largestCascade(sh.Servers)
}

// Recall takes what Unsettled gave, at any time after the shard has the floor and the last primary that belong to it. It only adds
// knowledge, and ignores a promotion that is settled.
func (c *Contest) Recall(sh *Shard, p known.Promotion, cascaded int) {
	isOpen := sh.SystemID != 0 && p.Timeline > max(c.settled, sh.OwnPrimary.Timeline)
	if isOpen {
		if c.Served >= p.Timeline {
			c.Served = c.settled
		}
		c.Served = max(c.Served, p.Served)
		c.oldPrimary = cmp.Or(c.oldPrimary, p.OldPrimary)
		c.isRemembered = c.isRemembered || c.timeline != p.Timeline
		if p.Stale {
			c.markStale(nil, p.Timeline, sh.Now, p.Contested || p.OldPrimary != "") // older versions kept only the latter
		}
	}
	if !isOpen && c.settled != 0 {
		return
	}
	c.cascaded = max(c.cascaded, cascaded)
	for _, s := range sh.Servers { // Nothing says whose cascade it is. The answers of the standbys will.
		if s.StandbyAt.IsZero() {
			s.cascade.seen = c.cascaded
		}
	}
}
