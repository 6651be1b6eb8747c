package readiness

import "slices"

// Offer is what a member can serve at the moment. A member that is leaving, suspended or wholly paused offers nothing.
type Offer struct {
	Primaries []string // the shards to whose primary it writes
	Standbys  []string // the shards of which it has a standby for reads
	Closed    []string // the databases that it has paused or disabled
}

// covers reports whether o serves everything that other does.
func (o Offer) covers(other Offer) bool {
	return includes(o.Primaries, other.Primaries) && includes(o.Standbys, other.Standbys) && includes(other.Closed, o.Closed)
}

func includes(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}

// Rows is the offer as an answer to another member.
func (o Offer) Rows() [][]string { return [][]string{o.Primaries, o.Standbys, o.Closed} }

// ReadOffer reads what Rows wrote. A later version may add rows. An answer with too few offers nothing.
func ReadOffer(rows [][]string) Offer {
	if len(rows) < 3 {
		return Offer{}
	}
	return Offer{Primaries: rows[0], Standbys: rows[1], Closed: rows[2]}
}
