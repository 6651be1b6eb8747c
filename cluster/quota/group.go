package quota

import (
	"encoding/binary"
	"slices"

	"fencepost/internal/share"
)

// group is this member and those that answer it, during one Step.
type group struct {
	now    Stamp
	others []*Statement
	rank   int // of this member among them, so that all members break ties alike
	silent []*Statement
	digest uint64

	limit       int
	places      int // the group's part of the limit
	equalShare  int
	least, most int // the bounds of this member's target
	// confirmed is the time up to which the whole group knows the claims of this member.
	confirmed Stamp
}

// account is this member's state at one server.
type account struct {
	usable   int   // connections that it may have
	wanted   int   // the same, with a rise that is not confirmed yet
	raisedAt Stamp // of that rise
}

func (l *Ledger) group(now Stamp, fleet Fleet) *group {
	g := &group{now: now, confirmed: now, limit: fleet.Limit, most: fleet.Limit}
	// Boot identifiers are random, so their sum will do as a digest.
	g.digest = uint64(fleet.Limit) + binary.BigEndian.Uint64(l.self[:])
	position, _ := l.search(l.self)
	for i, p := range l.peers {
		switch {
		case p.isInGroup(now):
			g.others = append(g.others, p.statement)
			g.digest += binary.BigEndian.Uint64(p.Boot[:])
			if p.confirmed < l.statedAt {
				g.confirmed = min(g.confirmed, p.confirmed)
			}
			if i < position {
				g.rank++
			}
		case !p.isReleased(now):
			g.silent = append(g.silent, p.statement)
		}
	}

	size := 1 + len(l.peers) + fleet.Unknown
	g.places = fleet.Limit * (1 + len(g.others)) / size
	g.equalShare = fleet.Limit / size
	if now >= startTime || g.equalShare == 0 {
		g.least = 1
	}

	// Two members that do not hear each other could both take what a third one leaves unclaimed.
	isAgreed := !slices.ContainsFunc(g.others, func(s *Statement) bool { return s.Group != g.digest })
	switch {
	case isAgreed:
		l.agreedAt = now
	case now-l.agreedAt < agreementTime:
		g.confirmed = 0
	default:
		g.most = g.equalShare
	}
	if fleet.IsJoining {
		g.most = 0
	}
	return g
}

// settle moves an account towards its target, and returns it with what the others are to be told.
func (g *group) settle(a account, server string, load Load) (account, Part) {
	// Until the caller has put a lower limit in force, the pools can still open what the old one allowed.
	occupied := max(load.Held, min(a.usable, g.limit))
	parts := make([]Part, 0, len(g.others)+1)
	for _, s := range g.others {
		parts = append(parts, s.At(server))
	}
	parts = slices.Insert(parts, g.rank, Part{Demand: load.Demand})
	targets := g.targets(parts)
	targets[g.rank] = min(targets[g.rank], g.most)
	a.usable = max(g.least, min(a.usable, targets[g.rank]))
	a.wanted = max(g.least, min(a.wanted, targets[g.rank]))

	parts[g.rank].Claim = a.wanted
	unclaimed := g.unclaimed(server, parts)
	switch {
	case unclaimed < 0:
		a.wanted = a.usable
	case g.confirmed >= a.raisedAt:
		a.usable = a.wanted
	}
	if a.wanted == a.usable {
		a.raisedAt = 0
		if rise := rises(unclaimed, parts, targets)[g.rank]; rise > 0 {
			a.wanted += rise
			a.raisedAt = g.now
		}
	}
	return a, Part{Demand: load.Demand, Claim: max(a.wanted, occupied)}
}

// targets divides the group's places by demand. What nobody wants is spread evenly, as room for a burst.
func (g *group) targets(parts []Part) []int {
	demands := make([]int, len(parts))
	for i, part := range parts {
		demands[i] = max(part.Demand, 1)
	}
	targets := share.Divide(g.places, demands)
	spare := g.places
	for _, target := range targets {
		spare -= target
	}
	for i := range targets {
		targets[i] += spare / len(targets)
	}
	return targets
}

// unclaimed is negative if the claims add up to too much.
func (g *group) unclaimed(server string, parts []Part) int {
	left := g.places
	for _, part := range parts {
		left -= part.Claim
	}
	for _, s := range g.silent {
		left -= max(0, s.At(server).Claim-g.equalShare)
	}
	return left
}

// rises divides what is unclaimed among the members below their targets. If each took all of it, they would all have to take it back.
func rises(unclaimed int, parts []Part, targets []int) []int {
	lacking := make([]int, len(parts))
	for i, part := range parts {
		lacking[i] = targets[i] - part.Claim
	}
	return share.Divide(unclaimed, lacking)
}
