package known

import (
	"cmp"
	"slices"
	"time"
)

// Learn is Merge as the holder of own needs it. It first answers two questions that Merge cannot answer in any order:
//
//   - Which cluster is meant? It is own's, unless other has obeyed a later FORGET.
//   - What has one of the two seen after a FORGET that it has missed? That stays, as it does for a member that hears the order late.
func Learn(own, other Record) Record {
	cluster := cmp.Or(own.SystemID, other.SystemID)
	if other.HasLaterForget(own) {
		cluster = cmp.Or(other.SystemID, own.SystemID)
	}
	return Merge(catchUp(own.Only(cluster), other), catchUp(other.Only(cluster), own))
}

// HasLaterForget reports whether r has obeyed a FORGET that other has not. Two members date the same order a moment apart, so the
// time alone does not show it.
func (r Record) HasLaterForget(other Record) bool {
	return r.ForgetAt.After(other.ForgetAt) && r.Generation > other.Generation
}

// Only returns the record without what it knows of another cluster than this one.
func (r Record) Only(cluster uint64) Record {
	if r.SystemID != cluster {
		r.Cluster = Cluster{}
	}
	return r
}

// catchUp dates r after the FORGET of other, if r has missed that and has seen its floor since.
func catchUp(r, other Record) Record {
	outlasts := other.ForgetAt.After(r.ForgetAt) && r.Floor.Seen.After(other.ForgetAt)
	if !outlasts || restsOnWithdrawn(r, other) {
		return r
	}
	return r.SeenAfter(other.ForgetAt)
}

// restsOnWithdrawn reports whether other has withdrawn a promotion to r's floor, and r has never heard of that. The rejected server
// may still run, so seeing it after the FORGET shows nothing. Neither does it matter whether the bar has been lifted since.
func restsOnWithdrawn(r, other Record) bool {
	isOnFloor := func(c Copy) bool { return c.SystemID == r.SystemID && c.Timeline == r.Floor.Timeline }
	if other.Generation > r.Generation && other.Forgotten.Find(isOnFloor) != nil {
		return true // Its next election may withdraw that server.
	}
	return slices.ContainsFunc(other.Bars, func(e entry[Bar]) bool {
		hasHeard := slices.ContainsFunc(r.Bars, func(own entry[Bar]) bool {
			return own.Value.Copy == e.Value.Copy && (!own.Removed || own.Since.After(other.ForgetAt))
		})
		return e.Value.Withdrawn && isOnFloor(e.Value.Copy) && !hasHeard
	})
}

// SeenAfter obeys a FORGET that was given before the floor was last seen. Only the claims from before it go, with what rests on them.
func (r Record) SeenAfter(forgetAt time.Time) Record {
	r.ForgetAt = later(r.ForgetAt, Stamp(forgetAt))
	highest := r.Floor.Timeline
	var claims []Claim
	for _, c := range r.Claims {
		if c.Seen.After(forgetAt) {
			claims = append(claims, c)
			highest = max(highest, c.Timeline)
		}
	}
	r.Claims = claims
	r.Settled = min(r.Settled, highest)
	if r.Promotion.Timeline > highest {
		r.Promotion = Promotion{}
	}
	return r
}

// Forget obeys a FORGET that clears the cluster. It is dated after all that it clears, whatever the clock has done.
func (r Record) Forget(at time.Time) Record {
	r.ForgetAt = StampAfter(at, later(r.ForgetAt, r.Floor.Seen))
	r.Cluster = Cluster{}
	return r
}
