package readiness

import "slices"

// Offer is what a member can serve at the moment. A member that sends its clients away, is suspended or is wholly paused serves nothing.
type Offer struct {
	Primaries []string // the shards to whose primary it writes
	Standbys  []string // the shards of which it has a standby for reads
	Closed    []string // the databases that it has paused or disabled

	// The remaining fields let another member judge this one's readiness. Versions up to 0.6 do not send them.

	Lost    []string // as in its latest Verdict
	IsStuck bool     // whether an event loop gives no sign of life
}

// stuckWord stands for IsStuck in an answer.
const stuckWord = "stuck"

// IsReadyBeside reports whether the /readyz of the member that makes this offer returns 200, if these members take logins.
func (o Offer) IsReadyBeside(members []Neighbour) bool {
	return !o.IsStuck && !Decide(o, o.Lost, members).Unready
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
	var faults []string
	if o.IsStuck {
		faults = []string{stuckWord}
	}
	return [][]string{o.Primaries, o.Standbys, o.Closed, o.Lost, faults}
}

// ReadOffer reads what Rows wrote. A later version may add rows. An answer with too few offers nothing.
func ReadOffer(rows [][]string) Offer {
	if len(rows) < 3 {
		return Offer{}
	}
	o := Offer{Primaries: rows[0], Standbys: rows[1], Closed: rows[2]}
	if len(rows) >= 5 {
		o.Lost = rows[3]
		o.IsStuck = slices.Contains(rows[4], stuckWord)
	}
	return o
}
