package promotionhold

import (
	"testing"

	"fencepost/internal/role"
)

func TestJudge(t *testing.T) {
	const none, contested, stale = role.NoObjection, role.OldPrimaryStillWritable, role.ContestedAndLacksCommits
	for name, c := range map[string]struct {
		facts       ServerFacts
		isHeld      bool
		shown, told role.WriteRefusalReason
	}{
		"follow":                          {facts: ServerFacts{WritableOldPrimary: "a"}},
		"an ordinary failover":            {facts: ServerFacts{PolicyIsHold: true, LacksOldCommits: true}},
		"the old primary follows":         {facts: ServerFacts{LacksOldCommits: true, IsStaleAndContested: true, HoldingPeer: "m", OldPrimaryFollows: true}},
		"the standbys follow":             {facts: ServerFacts{PolicyIsHold: true, WritableOldPrimary: "a", StandbysFollow: true}},
		"a manager names it":              {facts: ServerFacts{LacksOldCommits: true, IsStaleAndContested: true, IsNamedByManagerOrDNS: true}},
		"the old primary writes":          {ServerFacts{PolicyIsHold: true, WritableOldPrimary: "a"}, true, contested, contested},
		"it is away beside a stale one":   {ServerFacts{LacksOldCommits: true, IsStaleAndContested: true}, true, stale, stale},
		"it is being checked":             {ServerFacts{PolicyIsHold: true, AwaitedOldPrimary: "a"}, true, none, none},
		"another member is checking it":   {ServerFacts{AwaitedPeer: "m"}, true, none, none},
		"only another member sees it":     {ServerFacts{PolicyIsHold: true, HoldingPeer: "m"}, true, contested, none},
		"that member knows the followers": {ServerFacts{PolicyIsHold: true, WritableOldPrimary: "a", HoldingPeer: "m", StandbysFollow: true, PeerKnowsCascade: true}, true, contested, none},
	} {
		if v := Decide(c.facts); v != (Verdict{}) {
			t.Errorf("%s, once it is settled: %+v", name, v)
		}
		c.facts.IsPromotionPending = true
		if v := Decide(c.facts); (v.Why != "") != c.isHeld || v.OperatorObjection != c.shown || v.FleetObjection != c.told {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
