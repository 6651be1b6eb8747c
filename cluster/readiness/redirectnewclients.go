// Package readiness decides whether a member that has lost a primary sends its new clients to other members. It is pure.
//
// A LocalLossDetector finds the primaries that this member has lacked for some seconds while other members had them. The member then asks
// each other member for its ServiceOffer, and Decide compares those offers with the member's own. See docs/dev/decisions/0105-readiness.md.
package readiness

import (
	"fmt"
	"slices"
)

// Peer is another member, with what it can serve.
type Peer struct {
	Name string
	ServiceOffer
}

// ShardRedirect is a shard whose primary this member has lost, with the members that still write to that primary. Writers is never empty.
type ShardRedirect struct {
	Shard   string
	Writers []Peer
}

func (d ShardRedirect) String() string {
	return fmt.Sprintf("this member has lost the primary of shard %s, which %s still uses", d.Shard, d.Writers[0].Name)
}

// RedirectDecision says which clients should go to another member. It is immutable, and its zero value sends nobody away.
type RedirectDecision struct {
	// Lost lists the shards whose primary this member has lost while other members use it, even if none of those members accepts logins.
	Lost    []string
	Detours []ShardRedirect
	// Unready is true if one of the Writers in Detours also serves everything that this member serves.
	Unready bool
	// IsIsolated is true if this member writes to no primary because it may be cut off from its fleet. It cannot ask who serves more.
	IsIsolated bool
}

// Decide returns the RedirectDecision of one member. The parameter own is that member's offer, and lost lists the shards whose primaries it
// has lost.
//
// A member becomes unready only in favour of a member that offers strictly more. A chain of such members has no cycle, so it ends at a
// member that stays ready.
func Decide(own ServiceOffer, lost []string, peers []Peer) (v RedirectDecision) {
	for _, shard := range lost {
		if slices.Contains(own.Primaries, shard) { // The primary came back while the other members were being asked.
			continue
		}
		v.Lost = append(v.Lost, shard)
		redirect := ShardRedirect{Shard: shard}
		for _, n := range peers {
			if slices.Contains(n.Primaries, shard) {
				redirect.Writers = append(redirect.Writers, n)
				v.Unready = v.Unready || n.covers(own)
			}
		}
		if len(redirect.Writers) > 0 {
			v.Detours = append(v.Detours, redirect)
		}
	}
	return v
}

// AlternativeMemberFor names a member for a login that needs the primary of a shard, or returns "" if the login should stay here.
func (v RedirectDecision) AlternativeMemberFor(shard, database string) string {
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

// RedirectReasons returns a sentence for each ShardRedirect of the decision.
func (v RedirectDecision) RedirectReasons() (reasons []string) {
	for _, d := range v.Detours {
		reasons = append(reasons, d.String())
	}
	return reasons
}
