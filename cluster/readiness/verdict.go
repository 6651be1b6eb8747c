// Package readiness decides whether a member that has lost a primary sends its new clients to other members. It is pure.
//
// A Watch finds the primaries that this member has lacked for some seconds while others had them. The member then asks the others for
// their Offer, and Decide compares those with its own. See docs/dev/decisions/0105-readiness.md.
package readiness

import (
	"fmt"
	"slices"
)

// Neighbour is another member, with what it can serve.
type Neighbour struct {
	Name string
	Offer
}

// Detour is a shard whose primary this member has lost, with the members that write to it. There is at least one.
type Detour struct {
	Shard   string
	Writers []Neighbour
}

func (d Detour) String() string {
	return fmt.Sprintf("this member has lost the primary of shard %s, which %s still uses", d.Shard, d.Writers[0].Name)
}

// Verdict says which clients should go to another member. It is immutable, and its zero value sends nobody away.
type Verdict struct {
	// Lost has the shards whose primary this member has lost while others use it, even if none of those takes logins.
	Lost    []string
	Detours []Detour
	// Unready is set if one of the detours' writers also serves everything that this member does.
	Unready bool
}

// Decide returns the verdict of a member that has lost the primaries of some shards.
//
// A member yields only to one that offers strictly more. Such a chain has no circle, so it ends at a member that stays ready.
func Decide(own Offer, lost []string, neighbours []Neighbour) (v Verdict) {
	for _, shard := range lost {
		if slices.Contains(own.Primaries, shard) { // It has come back while the others were asked.
			continue
		}
		v.Lost = append(v.Lost, shard)
		detour := Detour{Shard: shard}
		for _, n := range neighbours {
			if slices.Contains(n.Primaries, shard) {
				detour.Writers = append(detour.Writers, n)
				v.Unready = v.Unready || n.covers(own)
			}
		}
		if len(detour.Writers) > 0 {
			v.Detours = append(v.Detours, detour)
		}
	}
	return v
}

// Instead names a member for a login that needs the primary of a shard, or returns "" if the login should stay here.
func (v Verdict) Instead(shard, database string) string {
	for _, d := range v.Detours {
		if d.Shard != shard {
			continue
		}
		for _, n := range d.Writers {
			if !slices.Contains(n.Closed, database) {
				return n.Name
			}
		}
	}
	return ""
}

// Reasons has a sentence for each detour.
func (v Verdict) Reasons() (reasons []string) {
	for _, d := range v.Detours {
		reasons = append(reasons, d.String())
	}
	return reasons
}
