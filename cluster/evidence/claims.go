package evidence

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// claim is the latest report, whoever made it, that a host was on a timeline of a cluster.
type claim struct {
	FloorClaim
	adopted bool   // for good: nothing but forget takes a claim back
	refused string // the reason that was given last
}

// keepClaim keeps a claim; settleClaims judges it.
func (j *Judge) keepClaim(e FloorClaim) {
	r := e.Record
	forgotten := !e.Kept && !r.At.After(j.ordered) // a kept claim has outlasted that order, whatever the clock has done since
	if r.Kind != Claimed || forgotten {
		return
	}
	j.takeOver(r.Floor.Generation)
	for _, c := range j.claims {
		if k := c.Record; k.Host == r.Host && k.Floor.SystemID == r.Floor.SystemID && k.Floor.Timeline == r.Floor.Timeline {
			if r.At.After(k.At) { // a FORGET may have been given between the two
				c.FloorClaim = e
			}
			return
		}
	}
	if len(j.claims) >= MaxClaims {
		least := slices.Index(j.claims, slices.MinFunc(j.claims, j.rank))
		j.claims = slices.Delete(j.claims, least, least+1)
	}
	j.claims = append(j.claims, &claim{FloorClaim: e, adopted: e.Kept})
}

// forget obeys an order, once: evidence from before the order is void, later evidence stays.
func (j *Judge) forget(e ForgetOrdered) {
	if e.Order == j.order {
		return
	}
	j.order = e.Order
	j.voidBefore(e.At)
	j.emit(Forget{e.Generation, e.At})
}

// voidBefore drops what the others have said before a FORGET.
func (j *Judge) voidBefore(at time.Time) {
	j.raised = nil
	if at.After(j.ordered) {
		j.ordered = at
	}
	j.claims = slices.DeleteFunc(j.claims, func(c *claim) bool { return !c.Record.At.After(at) })
	j.choices = slices.DeleteFunc(j.choices, func(c *peerCluster) bool { return !c.primaryReportedAt.After(at) })
}

// settleClaims adopts what can be judged now, and says which claim makes the floor, if that is new. It runs after every event: the
// identifier may have become known since a claim arrived, or the hosts may have changed.
func (j *Judge) settleClaims() {
	if j.floor.SystemID == 0 || len(j.claims) == 0 {
		return
	}
	for _, c := range j.claims {
		j.adopt(c)
	}
	if top := slices.MaxFunc(j.claims, j.rank); top != j.raised && j.timeline(top) != 0 {
		j.raised = top
		r, name := top.Record, j.name(top.Record.Host)
		j.emit(Floor{name, r.Floor, fmt.Sprintf("member %s saw %s on timeline %d", top.Member, name, r.Floor.Timeline)})
	}
}

func (j *Judge) adopt(c *claim) {
	switch r := c.Record; {
	case r.Floor.SystemID != j.floor.SystemID:
		j.refuse(c, fmt.Sprintf("it is about the cluster %d, not %d", r.Floor.SystemID, j.floor.SystemID))
	case c.adopted:
	case slices.Contains(j.replicas, r.Host):
		if r.Floor.Timeline > j.floor.Timeline {
			j.refuse(c, fmt.Sprintf("it is on timeline %d, and has the role replica at this member: give all members the same settings", r.Floor.Timeline))
		}
	default:
		c.adopted = true
		if h := j.find(r.Host); h != nil && r.Floor.Timeline > j.floor.Timeline {
			j.probe(h, fmt.Sprintf("member %s saw it on timeline %d", c.Member, r.Floor.Timeline))
		}
	}
}

func (j *Judge) refuse(c *claim, why string) {
	if c.refused != why {
		c.refused = why
		j.emit(Refused{j.name(c.Record.Host), c.Member, why})
	}
}

// timeline is what a claim makes the floor; 0 if it does not count.
func (j *Judge) timeline(c *claim) uint32 {
	if !c.adopted || c.Record.Floor.SystemID != j.floor.SystemID {
		return 0
	}
	return c.Record.Floor.Timeline
}

// rank orders claims by their weight. On one timeline a host that is not in the list weighs more: the operator has to hear of it.
func (j *Judge) rank(a, b *claim) int {
	unlisted := func(c *claim) int {
		if j.find(c.Record.Host) == nil {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(j.timeline(a), j.timeline(b)), cmp.Compare(a.Record.Floor.Timeline, b.Record.Floor.Timeline), unlisted(a)-unlisted(b))
}

// Adopted are the claims that count, the highest timelines first, at most so many: they must be known again after a restart.
func (j *Judge) Adopted(most int) (kept []FloorClaim) {
	for _, c := range slices.SortedStableFunc(slices.Values(j.claims), func(a, b *claim) int { return j.rank(b, a) }) {
		if j.timeline(c) != 0 && len(kept) < most {
			kept = append(kept, c.FloorClaim)
		}
	}
	return kept
}

// Unjudged returns the claims that wait for the shard to learn its system identifier. It returns nil once the identifier is known.
func (j *Judge) Unjudged() (waiting []FloorClaim) {
	if j.floor.SystemID != 0 {
		return nil
	}
	for _, c := range j.claims {
		waiting = append(waiting, c.FloorClaim)
	}
	return waiting
}
