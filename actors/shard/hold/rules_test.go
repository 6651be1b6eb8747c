package hold

import (
	"testing"

	"fencepost/internal/role"
)

func TestJudge(t *testing.T) {
	const none, contested, stale = role.NoObjection, role.Contested, role.ContestedAndStale
	for name, c := range map[string]struct {
		facts       Facts
		isHeld      bool
		shown, told role.Objection
	}{
		"follow":                          {facts: Facts{WritableOldPrimary: "a"}},
		"an ordinary failover":            {facts: Facts{HoldsAll: true, IsStale: true}},
		"the old primary follows":         {facts: Facts{IsStale: true, IsStaleAndContested: true, HoldingPeer: "m", OldPrimaryFollows: true}},
		"the standbys follow":             {facts: Facts{HoldsAll: true, WritableOldPrimary: "a", StandbysFollow: true}},
		"a manager names it":              {facts: Facts{IsStale: true, IsStaleAndContested: true, IsNamed: true}},
		"the old primary writes":          {Facts{HoldsAll: true, WritableOldPrimary: "a"}, true, contested, contested},
		"it is away beside a stale one":   {Facts{IsStale: true, IsStaleAndContested: true}, true, stale, stale},
		"it is being checked":             {Facts{HoldsAll: true, AwaitedOldPrimary: "a"}, true, none, none},
		"another member is checking it":   {Facts{AwaitedPeer: "m"}, true, none, none},
		"only another member sees it":     {Facts{HoldsAll: true, HoldingPeer: "m"}, true, contested, none},
		"that member knows the followers": {Facts{HoldsAll: true, WritableOldPrimary: "a", HoldingPeer: "m", StandbysFollow: true, PeerKnowsCascade: true}, true, contested, none},
	} {
		if v := Judge(c.facts); v != (Verdict{}) {
			t.Errorf("%s, once it is settled: %+v", name, v)
		}
		c.facts.IsUnsettled = true
		if v := Judge(c.facts); (v.Why != "") != c.isHeld || v.Shown != c.shown || v.Told != c.told {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
