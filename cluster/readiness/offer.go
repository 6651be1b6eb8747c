package readiness

import "slices"

// Offer is what a member can serve at the moment. A member that sends its clients away, is suspended or is wholly paused serves nothing.
type Offer struct {
	Primaries []string // the shards to whose primary it writes
	Standbys  []string // the shards of which it has a standby for reads
	Closed    []string // the databases that it has paused or disabled

	// The remaining fields let another member judge this one's readiness. Versions up to 0.6 do not send them.

	Lost []string // as in its latest Verdict
	// IsUnfit is set if the member is stopping, or if one of its event loops gives no sign of life.
	IsUnfit bool
}

// unfitWord stands for IsUnfit in an answer.
const unfitWord = "unfit"

// IsReadyBeside reports whether a stopping member can count on the one that makes this offer. That is so if the latter stays, and its
// /readyz returns 200 while these members take logins.
func (o Offer) IsReadyBeside(members []Neighbour) bool {
	return !o.IsUnfit && !Decide(o, o.Lost, members).Unready
}

// covers reports whether o serves everything that other does.
func (o Offer) covers(other Offer) bool {
	return includes(o.Primaries, other.Primaries) && includes(o.Standbys, other.Standbys) && includes(other.Closed, o.Closed)
}

func includes(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// Rows is the offer as an answer to another member.
func (o Offer) Rows() [][]string {
	var flags []string
	if o.IsUnfit {
		flags = []string{unfitWord}
	}
	return [][]string{o.Primaries, o.Standbys, o.Closed, o.Lost, flags}
}

// ReadOffer reads what Rows wrote. A later version may add rows. An answer with too few offers nothing.
func ReadOffer(rows [][]string) Offer {
	if len(rows) < 3 {
		return Offer{}
	}
	o := Offer{Primaries: rows[0], Standbys: rows[1], Closed: rows[2]}
	if len(rows) >= 5 {
		o.Lost = rows[3]
		o.IsUnfit = slices.Contains(rows[4], unfitWord)
	}
	return o
}
