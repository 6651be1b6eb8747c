package quota

import (
	"cmp"
	"time"
)

const (
	// A long transaction that takes the place of a turn is followed by a pause, which doubles each time. Without it, a queue of reports
	// or of clients that wait for a lock would take the places of all other members, and never give one back.
	shortestPause = time.Second
	longestPause  = time.Minute
	// usefulTime is more than it takes to get a place and to find it held for long. A turn that lasts longer has served short transactions.
	usefulTime = 5 * time.Second
)

// turn gives one more place to a member whose clients wait, while its target is all held for long. Turns that follow each other closely
// form a series. The zero value is no series.
type turn struct {
	size      int   // the connections that the member may have, or 0 during a pause
	firstSize int   // the size of the first turn of the series
	since     Stamp // when the turn or the pause began
	pause     time.Duration
	wasTaken  bool // The last turn ended because a long transaction took its place.
}

// nextTurn begins, continues or ends a turn.
func (g *group) nextTurn(t turn, load Load, target int, parts []Part) turn {
	isAllHeld := load.LongHeld >= max(target, 1)
	// The series goes on while the member is above its target, because the transactions that have just begun may be long ones too.
	isRelieved := !isAllHeld && load.Held <= target
	if isRelieved || load.Demand <= load.LongHeld {
		return turn{}
	}
	size := load.LongHeld + 1
	isFirst := t.firstSize == 0 || size <= t.firstSize
	isDue := isAllHeld && size <= g.roomForTurn(size, isFirst, parts)
	lasted := g.now - t.since
	// If all that are left are older than the turn, the transaction that took its place has ended. The pauses then start afresh, or
	// statements of a few seconds would stop the short transactions beside them for longer and longer.
	hasComeBack := t.wasTaken && size == t.firstSize && load.LongHeldFor > lasted+usefulTime
	switch {
	case t.size == 0 && isDue && hasComeBack:
		return turn{size: size, firstSize: size, since: g.now}
	case t.size == 0 && isDue && lasted >= t.pause:
		return turn{size: size, firstSize: cmp.Or(t.firstSize, size), since: g.now, pause: t.pause}
	case t.size == 0:
		return t
	case isDue && size <= t.size:
		t.size = size
		return t
	case lasted >= usefulTime:
		return g.nextTurn(turn{}, load, target, parts)
	}
	pause := min(max(2*t.pause, shortestPause), longestPause)
	return turn{firstSize: t.firstSize, since: g.now, pause: pause, wasTaken: size > t.size}
}

// roomForTurn is how many connections this member can have if the others give up what they can spare.
// Only the first turn of a series may use the share of a missing member, which may be using it too.
func (g *group) roomForTurn(size int, isFirst bool, parts []Part) int {
	room := g.places
	if isFirst {
		room += g.missingShares
	}
	// A member that has lent its equal share to long transactions must not starve while another has two places for short ones.
	spared := g.quarter
	if isFirst && size <= g.equalShare {
		spared = 1
	}
	for i, part := range parts {
		if i == g.rank {
			continue
		}
		// A turn that is only asked for does not count, or two members that ask at once would both give up.
		kept := min(part.Kept, max(part.Claim, g.quarter))
		room -= max(kept, spared)
	}
	if !isFirst {
		room = min(room, g.most)
	}
	return max(room, g.quarter)
}
