package connquota

import (
	"cmp"
	"time"
)

const (
	// If a long transaction takes the extra slot, the next grant waits for a backoff, which doubles each time. Without the backoff, a queue
	// of reporting queries or of clients that wait for a lock would take the slots of all other members, and never give one back.
	minExtraSlotBackoff = time.Second
	maxExtraSlotBackoff = time.Minute
	// usefulExtraSlotTime is longer than it takes to get a slot and to find that it is held for long. So a grant that lasts longer has
	// served short transactions.
	usefulExtraSlotTime = 5 * time.Second
)

// extraSlotGrant allows a member one more server connection (slot). It is for a member whose clients wait while all the slots allotted to
// it are held for long. Grants that follow each other closely form a series, with a backoff between them. The zero value means that no
// series is under way.
type extraSlotGrant struct {
	totalSlots                int         // how many connections the member may have, or 0 during a backoff
	firstTotalSlots           int         // the totalSlots of the first grant of the series
	since                     ProcessTime // when the grant or the backoff began
	backoff                   time.Duration
	wasTakenByLongTransaction bool // The last grant ended because a long transaction took the extra slot.
}

// nextExtraSlotGrant begins, continues or ends the grant of one more server connection to this member. t is the grant's present state, and
// the result is its next one.
func (g *allocation) nextExtraSlotGrant(t extraSlotGrant, load ServerLoad, target int, parts []ServerClaim) extraSlotGrant {
	isAllHeld := load.LongHeld >= max(target, 1)
	// The series goes on while the member is above its target, because the transactions that have just begun may be long ones too.
	isRelieved := !isAllHeld && load.Held <= target
	if isRelieved || load.Demand <= load.LongHeld {
		return extraSlotGrant{}
	}
	size := load.LongHeld + 1
	isFirst := t.firstTotalSlots == 0 || size <= t.firstTotalSlots
	isDue := isAllHeld && size <= g.maxSlotsWithGrant(size, isFirst, parts)
	lasted := g.now - t.since
	// If all remaining long holds are older than the last grant, the transaction that took the extra slot has ended. The backoff is then
	// reset. Otherwise statements of a few seconds would block the short transactions beside them for longer and longer.
	hasComeBack := t.wasTakenByLongTransaction && size == t.firstTotalSlots && load.ShortestLongHold > lasted+usefulExtraSlotTime
	switch {
	case t.totalSlots == 0 && isDue && hasComeBack:
		return extraSlotGrant{totalSlots: size, firstTotalSlots: size, since: g.now}
	case t.totalSlots == 0 && isDue && lasted >= t.backoff:
		return extraSlotGrant{totalSlots: size, firstTotalSlots: cmp.Or(t.firstTotalSlots, size), since: g.now, backoff: t.backoff}
	case t.totalSlots == 0:
		return t
	case isDue && size <= t.totalSlots:
		t.totalSlots = size
		return t
	case lasted >= usefulExtraSlotTime:
		return g.nextExtraSlotGrant(extraSlotGrant{}, load, target, parts)
	}
	pause := min(max(2*t.backoff, minExtraSlotBackoff), maxExtraSlotBackoff)
	return extraSlotGrant{firstTotalSlots: t.firstTotalSlots, since: g.now, backoff: pause, wasTakenByLongTransaction: size > t.totalSlots}
}

// maxSlotsWithGrant returns how many server connections this member can have if the other members give up all that they can spare. Only the
// first of several closely following grants (isFirst) may use the share of a missing member, because that member may be using its share
// too.
func (g *allocation) maxSlotsWithGrant(size int, isFirst bool, parts []ServerClaim) int {
	available := g.groupSlots
	if isFirst {
		available += g.slotsForMissing
	}
	// A member that has lent its equal share to long transactions must not starve while another member has two slots for short
	// transactions.
	spared := g.quarterShare
	if isFirst && size <= g.equalShare {
		spared = 1
	}
	for i, part := range parts {
		if i == g.ownIndex {
			continue
		}
		// A grant that is requested but not yet claimed does not count. Otherwise two members that request one at the same time would both
		// give up.
		kept := min(part.Reserved, max(part.Claim, g.quarterShare))
		available -= max(kept, spared)
	}
	if !isFirst {
		available = min(available, g.maxTarget)
	}
	return max(available, g.quarterShare)
}
