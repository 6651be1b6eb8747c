package role

// Opinion is what a member of a fleet tells the others together with an observation of a host: what it has concluded from
// its own history, which the others may lack. The zero value is what members of older versions say.
type Opinion struct {
	Objection Objection // to the observed host
	Standing  Standing  // of the member itself
	Fork      Fork      // of the observed host
}

// Objection is why a member keeps writes from a server that answers as writable. The numbers are part of the fleet's messages.
type Objection uint8

// The objections.
const (
	NoObjection Objection = iota
	// Contested means that the server was promoted, and the member sees that the old primary still takes writes.
	Contested
	// ContestedAndStale is Contested for a server that also lacks commits from well before its promotion.
	ContestedAndStale
	// LostConflict means that the server is a copy on the primary's timeline, and does not have the primary's commits.
	LostConflict
	// Withdrawn means that the server was promoted, and an operator went back to an earlier timeline with FORGET.
	Withdrawn
)

func (o Objection) String() string {
	return name(o, "none", "contested", "contested and stale", "lost conflict", "withdrawn")
}

// Standing is how well founded a member's choice of the shard's cluster is. Where two members serve different clusters, the
// one with the higher number stops writing. The numbers are part of the fleet's messages.
type Standing uint8

// The standings.
const (
	// Confirmed means that the system identifier is in the settings, or that two servers have agreed on it.
	Confirmed Standing = iota
	// Unconfirmed means that only one server has shown the identifier.
	Unconfirmed
	// MissedForget means that the member was away when FORGET was given, so its hosts may be those from before a cutover.
	MissedForget
	// Stopped means that the member keeps writes from its own cluster because another one has the better claim.
	Stopped
)

func (s Standing) String() string {
	return name(s, "confirmed", "unconfirmed", "missed FORGET", "stopped")
}
