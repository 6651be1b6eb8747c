package promotionhold

import "fencepost/internal/role"

// ServerFacts are all the inputs of Decide for one writable server. A field that names a host or a member is "" if there is none.
type ServerFacts struct {
	// IsPromotionPending is set if the server was promoted to the latest timeline, and no member or operator has chosen it yet.
	IsPromotionPending bool
	// PolicyIsHold is set under on_promotion = "hold".
	PolicyIsHold bool
	// LacksOldCommits is set if the server lacks acknowledged commits from well before its promotion.
	LacksOldCommits bool
	// IsStaleAndContested is set if LacksOldCommits is set, and any member has seen the old primary take writes since the promotion.
	IsStaleAndContested bool

	// OldPrimaryFollows is set if the old primary has become a standby, and streams from the server.
	OldPrimaryFollows bool
	// StandbysFollow is set if most of the old primary's own standbys stream from the server.
	StandbysFollow bool
	// PeerKnowsCascade is set if HoldingPeer may know better which standbys already replicated from the server before its promotion,
	// because this member never saw the server as a standby.
	PeerKnowsCascade bool
	// IsNamedByManagerOrDNS is set if a cluster manager names the server, or the old primary's DNS name has moved to it.
	IsNamedByManagerOrDNS bool

	// WritableOldPrimary has answered as writable since the promotion, and has neither stopped nor fallen silent.
	WritableOldPrimary role.Host
	// HoldingPeer is another member that holds the writes.
	HoldingPeer string
	// AwaitedOldPrimary is the old primary, if it is responsive and its time to answer after the promotion has not run out.
	AwaitedOldPrimary role.Host
	// AwaitedPeer is a member that reaches the old primary while this member does not, and that still has time to object.
	AwaitedPeer string
}

// Verdict says why a writable server must not be elected primary for now, so that it gets no writes. The zero value means that the server
// may be elected.
type Verdict struct {
	// Why is a sentence about the server that begins with "it".
	Why string
	// OperatorObjection is the kind of hold that the operator sees. It is NoObjection for a short wait, because most short waits end in an
	// ordinary failover.
	OperatorObjection role.WriteRefusalReason
	// FleetObjection is the objection that is reported to the other members.
	FleetObjection role.WriteRefusalReason
}

// rule is a row of the table in the function rules. A rule without a reason lets the server be elected.
type rule struct {
	applies   bool
	objection role.WriteRefusalReason
	reason    string
}

const stillWritableText = " is still writable by direct connections"

// rules lists the rules in the order of docs/two-primaries.md. The first one that applies decides.
func rules(f ServerFacts) []rule {
	mayBeStale := f.LacksOldCommits || f.AwaitedPeer != ""
	oldPrimaryWrites := f.WritableOldPrimary != ""
	old := "the old primary " + string(f.WritableOldPrimary)
	return []rule{
		// With "follow", a server is held only if it is out of date, or while another member is awaited that may know it to be.
		{applies: !f.PolicyIsHold && !mayBeStale},

		// Somebody else has chosen the server.
		{applies: f.OldPrimaryFollows && !oldPrimaryWrites},
		{applies: f.StandbysFollow && !f.PeerKnowsCascade},
		{applies: f.IsNamedByManagerOrDNS},
		{applies: !f.IsPromotionPending},

		// A server that is out of date stays held, whatever becomes of the old primary.
		{f.IsStaleAndContested && oldPrimaryWrites, role.ContestedAndLacksCommits, old + stillWritableText},
		{f.IsStaleAndContested, role.ContestedAndLacksCommits, "the old primary may only be restarting"},

		// Any other server is held while the old primary takes writes, or until it is known whether the old primary does.
		{oldPrimaryWrites, role.OldPrimaryStillWritable, old + stillWritableText},
		{f.HoldingPeer != "", role.OldPrimaryStillWritable, "member " + f.HoldingPeer + " sees that the old primary" + stillWritableText},
		{f.AwaitedOldPrimary != "", role.NoObjection, "the old primary " + string(f.AwaitedOldPrimary) + " is being checked"},
		{f.AwaitedPeer != "", role.NoObjection, "member " + f.AwaitedPeer + " is checking the old primary"},
	}
}

// Decide returns the verdict of the first rule that applies. If no rule applies, the server may be elected.
func Decide(f ServerFacts) Verdict {
	decisive := firstMatchingRule(f)
	if decisive.reason == "" {
		return Verdict{}
	}
	subject := "it was promoted"
	if f.LacksOldCommits {
		subject = "it lacks commits from well before its promotion"
	}
	// The other members are sent what this member would decide without their holds. Two members could otherwise keep each other holding for
	// ever.
	f.HoldingPeer = ""
	f.PeerKnowsCascade = false
	return Verdict{Why: subject + ", and " + decisive.reason, OperatorObjection: decisive.objection, FleetObjection: firstMatchingRule(f).objection}
}

func firstMatchingRule(f ServerFacts) rule {
	for _, r := range rules(f) {
		if r.applies {
			return r
		}
	}
	return rule{}
}
