package diagnosis

import (
	"slices"

	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
)

// This file has the table of rules, and runs them (docs/dev/decisions/0120-rules-of-the-diagnosis.md).

// kind names a rule and its findings in the table explains.
type kind string

// A rule reads the survey, and adds what it finds to its check. It never sees another rule's findings.
type rule struct {
	kind kind
	find func(*check)
}

// rules can run in any order. Theirs decides only which of two equally urgent findings is shown first.
var rules = []rule{
	{"silent part", findSilentParts},
	{"draining", findDraining},
	{"suspended", findSuspension},
	{"refused reload", findRefusedFiles},
	{"start obstacle", findStartObstacles},
	{"restart needed", findNeedForRestart},
	{"stalls", findStalls},

	{"cut off", inFleet(findCutOff)},
	{"missing members", inFleet(findMissingMembers)},
	{"other key", inFleet(findOtherKey)},
	{"other fleet name", inFleet(findOtherName)},
	{"twins", inFleet(findTwins)},
	{"unsteady member", inFleet(findAbsences)},
	{"crashes", inFleet(findCrashes)},
	{"different settings", inFleet(findDifferences)},

	{"lost commits", eachShard(findLostCommits)},
	{"wrong hosts", eachShard(findWrongHosts)},
	{"lost route", eachShard(findLostRoute)},
	{"no writes", eachShard(findNoWrites)},
	{"read-only primary", eachShard(findReadOnlyPrimary)},
	{"several writers", eachShard(findSeveralWriters)},
	{"silent primary", eachShard(findSilentPrimary)},
	{"doubted primary", eachShard(findDoubtedPrimary)},
	{"failover", eachShard(findFailover)},
	{"left behind", eachShard(findStandbyLeftBehind)},
	{"hint", eachShard(findHint)},
	{"far behind", eachHost(findFarBehind)},
	{"silent host", eachHost(findSilentHost)},
	{"repeated outages", eachShard(findOutages)},

	{"full pool", eachPool(findFullPool)},
	{"pause", findPauses},
	{"queue", eachPool(findQueue)},
	{"blocked statements", eachPool(findBlocked)},

	{"switchover", eachShard(findSwitchover)},
	{"standbys move", eachShard(findStandbysMove)},
	{"shutdown", inFleet(findShutdowns)},
	{"older version", inFleet(findOlderVersions)},
	{"slow drain", findSlowDrain},
	{"logged fault", findLoggedFaults},
	{"failure", findFailures},
	{"routine error", findRoutineErrors},
	{"start", findStart},
	{"old DNS answer", inFleet(findOldDNSAnswer)},
	{"stopped members", inFleet(findStoppedMembers)},
}

// check is one run of one rule. All but found is read from the survey once, and is shared by the rules, which must not change it.
type check struct {
	*survey.Survey
	others []member
	// shards are those whose actors have answered.
	shards []shardDiagnosis
	// full has the holders of each full pool, and blocked those that wait on the server.
	full, blocked map[lane.PoolKey]*Crowd

	found findings
}

// checkMember returns the findings of this member, the most urgent first.
func checkMember(s *survey.Survey, others []member, rules []rule) findings {
	blank := check{Survey: s, others: others, shards: readShards(s), full: fullPools(s), blocked: blockedClients(s)}
	var all findings
	for _, r := range rules {
		c := blank
		r.find(&c)
		for _, f := range c.found {
			f.kind = r.kind
		}
		all = append(all, c.found...)
	}
	shown := withoutSymptoms(all)
	shown.sort()
	return withoutRepeats(shown)
}

// maxOfAKind bounds the findings of one rule about one shard, and the symptoms that one finding quotes.
const maxOfAKind = 5

// withoutRepeats keeps the first few findings of each kind, and the first of those that blame this member for the same failed logins.
func withoutRepeats(sorted findings) findings {
	type topic struct {
		shard, host, localCause string
		kind                    kind
	}
	told := map[topic]int{}
	return slices.DeleteFunc(sorted, func(f *Finding) bool {
		t, most := topic{shard: f.Shard, kind: f.kind}, maxOfAKind
		if f.localCause != "" {
			t, most = topic{shard: f.Shard, host: f.login.Host, localCause: f.localCause}, 1
		}
		told[t]++
		return told[t] > most
	})
}

// add begins a finding, to which the rule adds facts and steps.
func (c *check) add(urgency Urgency, subject Subject, shard, headline string) *Finding {
	return c.found.add(urgency, subject, shard, headline)
}

func inFleet(find func(*check)) func(*check) {
	return func(c *check) {
		if c.Fleet != nil {
			find(c)
		}
	}
}

func eachPool(find func(*check, *survey.Pool)) func(*check) {
	return func(c *check) {
		for _, p := range c.Pools {
			if p.Spec != nil {
				find(c, p)
			}
		}
	}
}
