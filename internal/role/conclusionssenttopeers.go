package role

// SendingMemberConclusions accompanies each observation of a host that a fleet member sends to the other members. It holds the conclusions that the
// sender has drawn from its own history, which the receivers may lack.
type SendingMemberConclusions struct {
	Objection  WriteRefusalReason      // why the sender keeps writes from the observed host, if it does
	Confidence ClusterChoiceConfidence // how certain the sender is that it serves the right cluster
	Fork       DivergedWALRecord       // WAL of the observed host that is not in the primary's history
}

// WriteRefusalReason is the reason why a fleet member sends no writes to a server that answers as writable. The numeric values are part of the
// fleet's messages.
type WriteRefusalReason uint8

// The values of WriteRefusalReason.
const (
	NoObjection WriteRefusalReason = iota
	// OldPrimaryStillWritable means that the server was promoted, and the member sees that the old primary still takes writes.
	OldPrimaryStillWritable
	// ContestedAndLacksCommits means that OldPrimaryStillWritable applies, and that the promoted server also lacks commits from well before
	// its promotion.
	ContestedAndLacksCommits
	// DivergedCopy means that the server is a copy on the primary's timeline, and does not have the primary's commits.
	DivergedCopy
	// PromotionWithdrawn means that the server was promoted, and an operator went back to an earlier timeline with FORGET.
	PromotionWithdrawn
)

func (o WriteRefusalReason) String() string {
	return name(o, "none", "contested", "contested and stale", "lost conflict", "withdrawn")
}

// ClusterChoiceConfidence says how well founded a fleet member's choice of the shard's cluster is. A lower value is stronger. If two
// members serve different clusters, it is one of the facts that decide which member stops sending writes
// (cluster/evidence/yieldtopeercluster.go). The numeric values are part of the fleet's messages.
type ClusterChoiceConfidence uint8

// The values of ClusterChoiceConfidence, from the strongest to the weakest.
const (
	// SystemIDConfirmed means that the system identifier is in the settings, or that two servers have agreed on it.
	SystemIDConfirmed ClusterChoiceConfidence = iota
	// SystemIDUnconfirmed means that only one server has reported the system identifier.
	SystemIDUnconfirmed
	// MissedForget means that the member was away when FORGET was given, so its hosts may be those from before a cutover.
	MissedForget
	// YieldedToOtherCluster means that the member sends no writes to its own cluster, because another cluster has the better claim.
	YieldedToOtherCluster
)

func (s ClusterChoiceConfidence) String() string {
	return name(s, "confirmed", "unconfirmed", "missed FORGET", "stopped")
}
