package shardstate

import (
	"cmp"
	"slices"
	"time"
)

// Reconcile merges another record into the caller's own record. Before it calls Merge, it settles two questions that an order-independent
// merge cannot:
//
//   - Which cluster is meant? It is that of the own record, unless the other record has applied a later FORGET. If the preferred record
//     names no cluster, the remaining one decides.
//   - Has one record missed a FORGET, and seen its floor after that FORGET? What it has seen since is kept, as it is for a member that
//     receives the FORGET late.
func Reconcile(own, other Record) Record {
	cluster := cmp.Or(own.SystemID, other.SystemID)
	if other.HasLaterForget(own) {
		cluster = cmp.Or(other.SystemID, own.SystemID)
	}
	return Merge(applyMissedForget(own.RestrictToCluster(cluster), other), applyMissedForget(other.RestrictToCluster(cluster), own))
}

// HasLaterForget reports whether r has applied a FORGET that other has not. Two members give the same FORGET slightly different times, so
// the generation must be higher too.
func (r Record) HasLaterForget(other Record) bool {
	return r.ForgetAt.After(other.ForgetAt) && r.Generation > other.Generation
}

// RestrictToCluster returns the record with its ClusterState cleared, unless that state is about the given system identifier.
func (r Record) RestrictToCluster(cluster uint64) Record {
	if r.SystemID != cluster {
		r.ClusterState = ClusterState{}
	}
	return r
}

// applyMissedForget applies other's FORGET to r with ApplyLateForget, if r has missed that FORGET and has seen its floor since. Merge then
// keeps r's floor. The exception is a floor from a promotion that other has rejected with FORGET (floorWasWithdrawn).
func applyMissedForget(r, other Record) Record {
	outlasts := other.ForgetAt.After(r.ForgetAt) && r.Floor.Seen.After(other.ForgetAt)
	if !outlasts || floorWasWithdrawn(r, other) {
		return r
	}
	return r.ApplyLateForget(other.ForgetAt)
}

// floorWasWithdrawn reports whether r's floor comes from a promotion that other has withdrawn, without r knowing. FORGET withdraws a
// promotion by banning the promoted server from election. That server may still run, so seeing it after the FORGET proves nothing. It does
// not matter whether the ban has been lifted since.
func floorWasWithdrawn(r, other Record) bool {
	isOnFloor := func(c WritableServerID) bool { return c.SystemID == r.SystemID && c.Timeline == r.Floor.Timeline }
	if other.Generation > r.Generation && other.PromotedBeforeForget.Find(isOnFloor) != nil {
		return true // The next election by other's holder may withdraw that server.
	}
	return slices.ContainsFunc(other.Bans, func(e setEntry[ElectionBan]) bool {
		hasHeard := slices.ContainsFunc(r.Bans, func(own setEntry[ElectionBan]) bool {
			return own.Value.WritableServerID == e.Value.WritableServerID && (!own.Removed || own.Since.After(other.ForgetAt))
		})
		return e.Value.PromotionWithdrawn && isOnFloor(e.Value.WritableServerID) && !hasHeard
	})
}

// ApplyLateForget applies a FORGET that was given before the floor was last seen. The floor stays. Only the claims (other members' reports
// of a primary) from before the FORGET are removed. If SettledTimeline or Promotion rests on those claims, it is lowered or cleared too.
func (r Record) ApplyLateForget(forgetAt time.Time) Record {
	r.ForgetAt = later(r.ForgetAt, WallTime(forgetAt))
	highest := r.Floor.Timeline
	var claims []FloorClaim
	for _, c := range r.Claims {
		if c.SeenAt.After(forgetAt) {
			claims = append(claims, c)
			highest = max(highest, c.Timeline)
		}
	}
	r.Claims = claims
	r.SettledTimeline = min(r.SettledTimeline, highest)
	if r.Promotion.Timeline > highest {
		r.Promotion = UnelectedPromotion{}
	}
	return r
}

// ApplyForget applies a FORGET that clears the ClusterState. ForgetAt is set later than the previous FORGET and the floor's last sighting,
// even if the clock was set back.
func (r Record) ApplyForget(at time.Time) Record {
	r.ForgetAt = WallTimeAfter(at, later(r.ForgetAt, r.Floor.Seen))
	r.ClusterState = ClusterState{}
	return r
}
