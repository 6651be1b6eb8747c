package readiness

import "slices"

// ServiceOffer is what a member can serve at the moment. A member that sends its clients away, is suspended or is wholly paused serves nothing.
type ServiceOffer struct {
	Primaries []string // the shards to whose primary it writes
	Standbys  []string // the shards of which it has a standby for reads
	Closed    []string // the databases that it has paused or disabled

	// The remaining fields let another member judge this member's readiness.

	Lost []string // as in the member's latest RedirectDecision
	// IsUnfit is set if the member is stopping, or if one of its event loops gives no sign of life.
	IsUnfit bool
}

// unfitFlag represents IsUnfit in the rows of EncodeRows.
const unfitFlag = "unfit"

// IsReadyAmong reports whether a stopping member can count on the member that offers o. The offering member must not be stopping itself,
// nor have an event loop without a sign of life (IsUnfit). Its /readyz must also return 200, assuming that the given members accept logins.
func (o ServiceOffer) IsReadyAmong(members []Peer) bool {
	return !o.IsUnfit && !Decide(o, o.Lost, members).Unready
}

// covers reports whether o serves everything that the other offer serves.
func (o ServiceOffer) covers(other ServiceOffer) bool {
	return containsAll(o.Primaries, other.Primaries) && containsAll(o.Standbys, other.Standbys) && containsAll(other.Closed, o.Closed)
}

func containsAll(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// EncodeRows encodes the offer as the rows of an answer to another member.
func (o ServiceOffer) EncodeRows() [][]string {
	var flags []string
	if o.IsUnfit {
		flags = []string{unfitFlag}
	}
	return [][]string{o.Primaries, o.Standbys, o.Closed, o.Lost, flags}
}

// DecodeServiceOffer reads the rows that EncodeRows wrote. It ignores further rows, which a later version may add. An answer with too few
// rows offers nothing.
func DecodeServiceOffer(rows [][]string) ServiceOffer {
	if len(rows) < 5 {
		return ServiceOffer{}
	}
	return ServiceOffer{Primaries: rows[0], Standbys: rows[1], Closed: rows[2], Lost: rows[3], IsUnfit: slices.Contains(rows[4], unfitFlag)}
}
