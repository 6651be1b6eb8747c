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

	limit         int
	ownPlaces     int // the group's part of the limit, as this member counts it
	places        int // the lowest such count in the group
	equalShare    int
	quarter       int // of an equal share, and at least 1
	missingShares int // the rest of the limit, which is set aside for the members outside the group
	least, most   int // the bounds of this member's target
	// confirmed is the time up to which the whole group knows the claims of this member.
	confirmed Stamp
}

// account is this member's state at one server.
type account struct {
	usable     int   // connections that it may have
	wanted     int   // the same, with a rise that is not confirmed yet
	raisedAt   Stamp // of that rise
	aboveSince Stamp // since when it has more than usable, or 0
	turn       turn
}

func (l *Ledger) group(now Stamp, fleet Fleet) *group {
	g := &group{now: now, confirmed: now, limit: fleet.Limit, most: fleet.Limit}
	// Boot identifiers are random, so their sum will do as a digest.
	g.digest = binary.BigEndian.Uint64(l.self[:])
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

	size := 1 + len(l.peers) + fleet.Unknown - fleet.Replaced
	g.ownPlaces = fleet.Limit * (1 + len(g.others)) / size
	g.places = g.ownPlaces
	for _, s := range g.others {
		if s.Group == g.digest {
			g.places = min(g.places, s.Places)
		}
	}
	g.equalShare = fleet.Limit / size
	// These go by the group's places, so that all members agree on them while their limits differ.
	members := 1 + len(g.others)
	g.quarter = max(1, g.places/members/4)
	g.missingShares = g.places * (size - members) / members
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
		part := s.At(server)
		if g.isUnusedQuarter(part, part.Kept) {
			part.Kept = 0
		}
		parts = append(parts, part)
	}
	own := Part{Demand: load.Demand, Listeners: load.Listeners}
	parts = slices.Insert(parts, g.rank, own)
	targets := g.targets(parts)
	targets[g.rank] = min(targets[g.rank], g.most)
	a.turn = g.nextTurn(a.turn, load, targets[g.rank], parts)
	if a.turn.size > 0 {
		own.Kept = a.turn.size
		parts[g.rank] = own
		targets = g.targets(parts)
		targets[g.rank] = a.turn.size
	}
	a.usable = max(g.least, min(a.usable, targets[g.rank]))
	a.wanted = max(g.least, min(a.wanted, targets[g.rank]))

	parts[g.rank].Claim = a.wanted
	unclaimed := g.unclaimed(server, parts) + g.borrowed(targets)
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

	own.Claim = max(a.wanted, occupied)
	if g.isUnusedQuarter(own, targets[g.rank]) {
		own.Kept = targets[g.rank]
	}
	switch {
	case load.Held <= a.usable:
		a.aboveSince = 0
	case a.aboveSince == 0:
		a.aboveSince = g.now
	case g.now-a.aboveSince >= closingTime:
		own.Kept = max(own.Kept, load.Held)
	}
	return a, own
}

// isUnusedQuarter reports whether a member has so many places only because each gets a quarter. It tells the others that it keeps them,
// for the sake of version 0.5, which would otherwise count on them and make no room for a turn. This version needs no telling.
func (g *group) isUnusedQuarter(part Part, places int) bool {
	return part.Demand < places && places <= g.quarter+part.Listeners
}

// targets returns what each member should have. A member that keeps more than it would get has that as its target, and the others divide
// the rest. What this member cannot close is not in its own part, so that it goes on closing connections.
func (g *group) targets(parts []Part) []int {
	kept := make([]int, len(parts))
	for {
		targets := g.divide(parts, kept)
		isSettled := true
		for i, part := range parts {
			if part.Kept > targets[i] {
				kept[i] = part.Kept
				isSettled = false
			}
		}
		if isSettled {
			return targets
		}
	}
}

// divide gives each member what it keeps, and divides the rest of the group's places by demand among those that keep nothing.
// What nobody wants is spread evenly, as room for a burst.
func (g *group) divide(parts []Part, kept []int) []int {
	targets := slices.Clone(kept)
	left := g.places - sum(kept)
	grant := func(places int, wish func(Part) int) {
		lacking := make([]int, len(parts))
		for i, part := range parts {
			if kept[i] == 0 {
				lacking[i] = wish(part) - targets[i]
			}
		}
		for i, n := range share.Divide(places, lacking) {
			targets[i] += n
			left -= n
		}
	}
	// A place that is lent to a long transaction does not come back in time, so even an idle member has a few.
	grant(left+g.missingShares, func(Part) int { return g.quarter })
	// Listeners cannot take turns, so they come first. Half of the places are held back, so that they cannot crowd out all queries.
	grant(left/2, func(p Part) int { return g.quarter + p.Listeners })
	grant(left, func(p Part) int { return p.Demand })
	for i := range targets {
		targets[i] += max(left, 0) / len(targets)
	}
	return targets
}

// borrowed is what the targets need of the missing members' shares. It is 0 unless clients keep nearly all of the group's places.
func (g *group) borrowed(targets []int) int {
	return min(max(sum(targets)-g.places, 0), g.missingShares)
}

func sum(numbers []int) (total int) {
	for _, n := range numbers {
		total += n
	}
	return total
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
