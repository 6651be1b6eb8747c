package hold

import "fencepost/internal/role"

// Facts are all that decides about one writable server. A host or a member is "" if there is none.
type Facts struct {
	// IsUnsettled is set if the server was promoted to the latest timeline, and no member or operator has chosen it yet.
	IsUnsettled bool
	// HoldsAll is set under on_promotion = "hold".
	HoldsAll bool
	// IsStale is set if the server lacks acknowledged commits from well before its promotion.
	IsStale bool
	// IsStaleAndContested is set if any member has also seen the old primary take writes since.
	IsStaleAndContested bool

	// OldPrimaryFollows is set if the old primary has become a standby, and streams from the server.
	OldPrimaryFollows bool
	// StandbysFollow is set if most of the old primary's own standbys stream from the server.
	StandbysFollow bool
	// PeerKnowsCascade is set if HoldingPeer may know better which of them merely cascade, because this member never saw it as a standby.
	PeerKnowsCascade bool
	// IsNamed is set if a cluster manager names the server, or the old primary's DNS name has moved to it.
	IsNamed bool

	// WritableOldPrimary has answered as writable since the promotion, and has neither stopped nor fallen silent.
	WritableOldPrimary role.Host
	// HoldingPeer is another member that holds the writes.
	HoldingPeer string
	// AwaitedOldPrimary has not answered since the promotion, and still has time to.
	AwaitedOldPrimary role.Host
	// AwaitedPeer reaches the old primary while this member does not, and still has time to object.
	AwaitedPeer string
}

// Verdict says why a server is held. The zero value means that it may be elected.
type Verdict struct {
	// Why is a sentence about the server that begins with "it".
	Why string
	// Shown is the kind of hold that the operator sees. A short wait has none, because most of them end in an ordinary failover.
	Shown role.Objection
	// Told is what the other members hear.
	Told role.Objection
}

// rule is a row of the table. One without a reason lets the server be elected.
type rule struct {
	applies bool
	shown   role.Objection
	reason  string
}

const stillWritable = " is still writable by direct connections"

// rules lists the rules in the order of docs/two-primaries.md. The first one that applies decides.
func rules(f Facts) []rule {
	mayBeStale := f.IsStale || f.AwaitedPeer != ""
	oldPrimaryWrites := f.WritableOldPrimary != ""
	old := "the old primary " + string(f.WritableOldPrimary)
	return []rule{
		// With "follow", only a server that is out of date is held.
		{applies: !f.HoldsAll && !mayBeStale},

		// Somebody else has chosen the server.
		{applies: f.OldPrimaryFollows && !oldPrimaryWrites},
		{applies: f.StandbysFollow && !f.PeerKnowsCascade},
		{applies: f.IsNamed},
		{applies: !f.IsUnsettled},

		// A server that is out of date stays held, whatever becomes of the old primary.
		{f.IsStaleAndContested && oldPrimaryWrites, role.ContestedAndStale, old + stillWritable},
		{f.IsStaleAndContested, role.ContestedAndStale, "the old primary may only be restarting"},

		// Any other is held while the old primary takes writes, or until it is known whether it does.
		{oldPrimaryWrites, role.Contested, old + stillWritable},
		{f.HoldingPeer != "", role.Contested, "member " + f.HoldingPeer + " sees that the old primary" + stillWritable},
		{f.AwaitedOldPrimary != "", role.NoObjection, "the old primary " + string(f.AwaitedOldPrimary) + " is being checked"},
		{f.AwaitedPeer != "", role.NoObjection, "member " + f.AwaitedPeer + " is checking the old primary"},
	}
}

// Judge applies the rules. A server to which none applies may be elected.
func Judge(f Facts) Verdict {
	decisive := firstRule(f)
	if decisive.reason == "" {
		return Verdict{}
	}
	subject := "it was promoted"
	if f.IsStale {
		subject = "it lacks commits from well before its promotion"
	}
	// The others hear what this member would decide without their holds. Two members could otherwise keep each other holding for ever.
	f.HoldingPeer = ""
	f.PeerKnowsCascade = false
	return Verdict{Why: subject + ", and " + decisive.reason, Shown: decisive.shown, Told: firstRule(f).shown}
}

func firstRule(f Facts) rule {
	for _, r := range rules(f) {
		if r.applies {
			return r
		}
	}
	return rule{}
}
