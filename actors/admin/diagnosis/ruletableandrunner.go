package diagnosis

import (
	"slices"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
)

// This file has the table of rules, and runs them (docs/dev/decisions/0120-rules-of-the-diagnosis.md).

// ruleName identifies a rule, and thereby its findings, in causeSymptomLinks.
type ruleName string

// A rule reads the snapshot, and adds its findings to its own ruleRun. It never sees another rule's findings.
type rule struct {
	name ruleName
	find func(*ruleRun)
}

// rules lists all rules. They can run in any order. The order here only breaks ties between findings of equal urgency and equal
// affectedClients.
var rules = []rule{
	{"silent part", findUnresponsiveActors},
	{"draining", findDraining},
	{"suspended", findSuspension},
	{"refused reload", findRejectedConfigFiles},
	{"start obstacle", findSettingsThatBlockRestart},
	{"restart needed", findNeedForRestart},
	{"stalls", findProcessStalls},

	{"cut off", onlyWithFleet(findCutOff)},
	{"missing members", onlyWithFleet(findMissingMembers)},
	{"other key", onlyWithFleet(findSecretKeyMismatch)},
	{"other fleet name", onlyWithFleet(findFleetNameMismatch)},
	{"too old", onlyWithFleet(findTooOldMembers)},
	{"twins", onlyWithFleet(findDuplicateMemberIDs)},
	{"unsteady member", onlyWithFleet(findFlappingMembers)},
	{"crashes", onlyWithFleet(findRepeatedCrashes)},
	{"different settings", onlyWithFleet(findSettingDifferences)},

	{"lost commits", eachShard(findLostCommits)},
	{"wrong hosts", eachShard(findWrongHosts)},
	{"lost route", eachShard(findPrimaryUnreachableOnlyHere)},
	{"no writes", eachShard(findNoWrites)},
	{"read-only primary", eachShard(findReadOnlyPrimary)},
	{"several writers", eachShard(findSeveralWriters)},
	{"silent primary", eachShard(findUnresponsivePrimary)},
	{"doubted primary", eachShard(findDoubtedPrimary)},
	{"failover", eachShard(findFailover)},
	{"left behind", eachShard(findStandbyLeftBehind)},
	{"hint", eachShard(findOperatorHint)},
	{"far behind", eachHost(findFarBehind)},
	{"silent host", eachHost(findUnresponsiveHost)},
	{"repeated outages", eachShard(findFlappingPrimary)},

	{"full pool", eachPool(findFullPool)},
	{"pause", findPauses},
	{"queue", eachPool(findOtherQueueCauses)},
	{"blocked statements", eachPool(findBlockedStatements)},

	{"switchover", eachShard(findSwitchover)},
	{"standbys move", eachShard(findStandbyNotYetFollowing)},
	{"shutdown", onlyWithFleet(findShutdowns)},
	{"slow drain", findSlowDrain},
	{"logged fault", findLoggedFaults},
	{"failure", findFailureErrors},
	{"routine error", findRoutineErrors},
	{"start", findStartupInProgress},
	{"old DNS answer", onlyWithFleet(findOldDNSAnswer)},
	{"stopped members", onlyWithFleet(findStoppedMembers)},
}

// ruleRun is one run of one rule. All fields except found are derived from the snapshot once and shared by all rules, which must not change
// them.
type ruleRun struct {
	*introspect.Snapshot
	otherMembers []memberReport
	// shards are the shards whose actors have answered.
	shards []shardDiagnosis
	// saturatedPools has the analysis of each full pool. blockedPools has the holders whose statements are blocked on the server, by pool.
	saturatedPools, blockedPools map[lane.PoolKey]*SaturatedPool

	found findings
}

// runRules returns the findings of this member, the most urgent first.
func runRules(s *introspect.Snapshot, others []memberReport, rules []rule) findings {
	blank := ruleRun{Snapshot: s, otherMembers: others, shards: readShards(s), saturatedPools: saturatedPoolsByKey(s), blockedPools: blockedHoldersByPool(s)}
	var all findings
	for _, r := range rules {
		c := blank
		r.find(&c)
		for _, f := range c.found {
			f.ruleName = r.name
		}
		all = append(all, c.found...)
	}
	shown := withoutSymptoms(all)
	shown.sort()
	return withoutRepeats(shown)
}

// maxFindingsPerRule bounds the number of findings of one rule about one shard. It also bounds the number of symptoms that one finding
// quotes.
const maxFindingsPerRule = 5

// withoutRepeats keeps the first maxFindingsPerRule findings of each rule about each shard. Of the findings that blame the same local cause
// for failed logins to the same host, it keeps only the first.
func withoutRepeats(sorted findings) findings {
	type topic struct {
		shard, host, localCause string
		kind                    ruleName
	}
	counts := map[topic]int{}
	return slices.DeleteFunc(sorted, func(f *Finding) bool {
		t, most := topic{shard: f.Shard, kind: f.ruleName}, maxFindingsPerRule
		if f.localCause != "" {
			t, most = topic{shard: f.Shard, host: f.failedLogin.Host, localCause: f.localCause}, 1
		}
		counts[t]++
		return counts[t] > most
	})
}

// addFinding begins a finding, to which the rule adds facts and steps.
func (c *ruleRun) addFinding(urgency Urgency, subject PageSection, shard, headline string) *Finding {
	return c.found.add(urgency, subject, shard, headline)
}

func onlyWithFleet(find func(*ruleRun)) func(*ruleRun) {
	return func(c *ruleRun) {
		if c.Fleet != nil {
			find(c)
		}
	}
}

func eachPool(find func(*ruleRun, *introspect.PoolStatus)) func(*ruleRun) {
	return func(c *ruleRun) {
		for _, p := range c.Pools {
			if p.Spec != nil {
				find(c, p)
			}
		}
	}
}
